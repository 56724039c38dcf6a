package kafka

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// acceptance is an intended difference.
type acceptance struct {
	row   string // of docs/compatibility.md or docs/internals/protocol.md
	match func(x *sent, d difference) bool
}

func (a *acceptance) covers(x *sent, d difference) bool { return a.match(x, d) }

// accepted are the intended differences.
var accepted = []acceptance{
	{"APIs that are not served", func(_ *sent, d difference) bool { return strings.HasSuffix(d.place(), "ApiVersions.ApiKeys") }},
	{"transactions with an epoch each", func(_ *sent, d difference) bool {
		return strings.Contains(d.place(), "ApiVersions.") && strings.Contains(d.place(), "Features")
	}},
	{"Documentation of configuration keys", func(_ *sent, d difference) bool {
		return strings.HasSuffix(d.place(), ".Documentation") && d.candidate != "null"
	}},
	{"The keys of a broker", func(_ *sent, d difference) bool {
		return d.place() == "DescribeConfigs.Resources.Configs" && strings.HasSuffix(d.reference, `only here []"`) &&
			strings.HasSuffix(d.candidate, `only here [\"cordoned.log.dirs\"]"`)
	}},
	{"What is wrong with a refused batch", func(x *sent, d difference) bool {
		return x.step.key == keyProduce && d.reference == "null" && strings.HasSuffix(d.place(), ".ErrorMessage")
	}},
	{"Which of CORRUPT_MESSAGE and INVALID_RECORD", func(x *sent, d difference) bool {
		refused := func(code string) bool { return code == "2" || code == "87" || code == "-1" }
		switch {
		case x.step.key != keyProduce:
			return false
		case strings.HasSuffix(d.place(), ".LogStartOffset"):
			return d.reference == "-1" || d.candidate == "-1"
		}
		failed := d.reference == "-1" && (d.candidate == "76" || d.candidate == "21" || d.candidate == "17") // over the codec, before it looks at the acks and the topic
		return strings.HasSuffix(d.place(), ".ErrorCode") && refused(d.reference) && (refused(d.candidate) || failed) || strings.HasSuffix(d.place(), ".ErrorRecords")
	}},
	{"Fetch 0 to 2 with less room than a batch needs", func(x *sent, d difference) bool {
		return x.step.key == int16(kmsg.Fetch) && x.step.version <= 2 && strings.HasSuffix(d.place(), ".RecordBatches") && d.reference == "null"
	}},
	{"Aborted transactions where no records fit", func(_ *sent, d difference) bool {
		return d.place() == "Fetch.Topics.Partitions.AbortedTransactions" && (d.reference == "[]" && d.candidate == "null" || d.reference == "null" && d.candidate == "[]")
	}},
	{"Topics that were deleted while a fetch session holds them", func(x *sent, d difference) bool {
		return d.place() == "Fetch.Topics.Partitions.ErrorCode" && (d.reference == "3" || d.reference == "103") && d.candidate == "100"
	}},
	{"The default of group.coordinator.rebalance.protocols", func(_ *sent, d difference) bool {
		return strings.HasPrefix(d.place(), "DescribeConfigs.") && d.reference == `"classic"` && d.candidate == `"classic,consumer"`
	}},
	{"The state in a refused AlterPartition", func(x *sent, d difference) bool {
		response, ok := x.outcomes[0].response.(*kmsg.AlterPartitionResponse)
		return ok && !strings.HasSuffix(d.place(), ".ErrorCode") && slices.ContainsFunc(response.Topics, func(topic kmsg.AlterPartitionResponseTopic) bool {
			return slices.ContainsFunc(topic.Partitions, func(p kmsg.AlterPartitionResponseTopicPartition) bool {
				return p.ErrorCode == kerr.InvalidUpdateVersion.Code
			})
		})
	}},
	{"A cancelled reassignment deletes no replica while the partition has no leader", func(x *sent, d difference) bool {
		switch response := x.outcomes[1].response.(type) {
		case *kmsg.MetadataResponse:
			isKept := func(topic kmsg.MetadataResponseTopic) bool {
				return topic.Topic != nil && *topic.Topic == stuck && slices.ContainsFunc(topic.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
					return p.Partition == 0 && fmt.Sprint(p.Replicas) == d.candidate
				})
			}
			return strings.HasSuffix(d.place(), "Replicas") && slices.ContainsFunc(response.Topics, isKept) &&
				slices.Contains([]string{"[3]|[3 1]", "null|[1]"}, d.reference+"|"+d.candidate)
		case *kmsg.ListPartitionReassignmentsResponse:
			return d.reference == "null" && len(response.Topics) == 1 && response.Topics[0].Topic == stuck
		case *kmsg.AlterPartitionAssignmentsResponse: // cancelled a second time
			return len(response.Topics) == 1 && response.Topics[0].Topic == stuck &&
				(d.reference == fmt.Sprint(kerr.NoReassignmentInProgress.Code) && d.candidate == "0" || d.candidate == "null")
		}
		return d.place() == "DescribeLogDirs.Dirs.Topics" && strings.Contains(d.reference, "only here []") &&
			strings.Contains(d.candidate, `only here [\"`+stuck+`\"]`)
	}},
	{"A connection that stays idle after AddOffsetsToTxn is closed", func(x *sent, _ difference) bool {
		return x.follows == kmsg.AddOffsetsToTxn.Int16() && x.outcomes[1].kind == closed
	}},
	{"Texts of error messages", func(_ *sent, d difference) bool {
		return strings.HasSuffix(d.place(), ".ErrorMessage") && d.reference != "null" && d.candidate != "null"
	}},
}
