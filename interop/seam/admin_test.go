package seam

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
)

func TestAdministrationUnderApacheController(t *testing.T) {
	longtest.Require(t)
	administer(t, cast{ensemble: ours, members: 1, brokers: []kind{apache, ours, ours}, replicas: 2})
}

func TestAdministrationUnderOurController(t *testing.T) {
	longtest.Require(t)
	administer(t, cast{ensemble: ours, members: 1, brokers: []kind{ours, apache, apache}, replicas: 2})
}

// administer moves every partition under load from broker to broker, changes configurations
// through brokers of each kind, reads from followers, deletes records and adds partitions.
// Broker 1 is the controller.
func administer(t *testing.T, cast cast) {
	cast.properties = map[string]string{"replica.selector.class": rackSelector}
	s := setUp(t, cast)
	s.setRacks(t)
	s.open(t, 1)
	s.begin(t, 2)
	for range 2 {
		s.rotate(t)
		s.settle(t)
	}
	for _, node := range s.Brokers {
		retention := fmt.Sprint(86400000 + node.ID)
		s.alter(t, node.ID, kmsg.ConfigResourceTypeTopic, topic, "retention.ms", retention)
		s.expectConfig(t, kmsg.ConfigResourceTypeTopic, topic, "retention.ms", retention)
		size := fmt.Sprint(1000000 + node.ID)
		s.alter(t, node.ID, kmsg.ConfigResourceTypeBroker, "", "message.max.bytes", size)
		s.expectConfig(t, kmsg.ConfigResourceTypeTopic, topic, "max.message.bytes", size)
	}
	s.shareQuotas(t)
	s.sameDescription(t)
	s.finish(t)
	s.readInRacks(t)
	s.javaReadsInRack(t, 3)
	s.deleteRecords(t)
	s.grow(t)
	s.deleteTopic(t)
}

// rotate moves each replica to the next broker, in a circle.
func (s *stage) rotate(t *testing.T) {
	t.Helper()
	var wanted kadm.AlterPartitionAssignmentsReq
	target := map[int32][]int32{}
	for _, partition := range s.metadata(t).Partitions {
		for _, id := range partition.Replicas {
			target[partition.Partition] = append(target[partition.Partition], id%int32(len(s.Brokers))+1)
		}
		wanted.Assign(topic, partition.Partition, target[partition.Partition])
	}
	if answers, err := s.admin.AlterPartitionAssignments(harness.Limited(t), wanted); err != nil || answers.Error() != nil {
		t.Fatal(err, answers.Error())
	}
	harness.Until(t, "the reassignment", func() error {
		going, err := s.admin.ListPartitionReassignments(harness.Limited(t), nil)
		if err != nil || len(going) > 0 {
			return fmt.Errorf("going on: %v, %w", going, err)
		}
		metadata, err := s.admin.Metadata(harness.Limited(t), topic)
		if err != nil {
			return err
		}
		for _, partition := range metadata.Topics[topic].Partitions {
			if !slices.Equal(partition.Replicas, target[partition.Partition]) {
				return fmt.Errorf("partition %d has %v, wanted %v", partition.Partition, partition.Replicas, target[partition.Partition])
			}
		}
		return nil
	})
}

// alter changes a configuration through one broker.
func (s *stage) alter(t *testing.T, through int, kind kmsg.ConfigResourceType, name, key, value string) {
	t.Helper()
	request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value}},
	}}}
	answer := s.ask(t, through, request).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		t.Fatalf("set %s=%s of %q through broker %d (%s): %v", key, value, name, through, s.kinds[through], err)
	}
}

// expectConfig waits until every broker reports the same value of a setting.
func (s *stage) expectConfig(t *testing.T, kind kmsg.ConfigResourceType, name, key, value string) {
	t.Helper()
	harness.Until(t, key+"="+value, func() error {
		for _, node := range s.Brokers {
			request := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name, ConfigNames: []string{key}}}}
			answer := s.ask(t, node.ID, request).(*kmsg.DescribeConfigsResponse).Resources[0]
			if len(answer.Configs) != 1 || answer.Configs[0].Value == nil || *answer.Configs[0].Value != value {
				return fmt.Errorf("broker %d (%s) answers %v with error code %d", node.ID, s.kinds[node.ID], answer.Configs, answer.ErrorCode)
			}
		}
		return nil
	})
}

// shareQuotas sets a quota through each broker, and removes it again. All brokers apply it.
func (s *stage) shareQuotas(t *testing.T) {
	t.Helper()
	for _, node := range s.Brokers {
		id := fmt.Sprintf("throttled through %d", node.ID)
		for _, limited := range []bool{true, false} {
			request := kmsg.NewPtrAlterClientQuotasRequest()
			entry := kmsg.NewAlterClientQuotasRequestEntry()
			entry.Entity = []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: &id}}
			entry.Ops = []kmsg.AlterClientQuotasRequestEntryOp{{Key: "request_percentage", Remove: !limited}}
			request.Entries = append(request.Entries, entry)
			if answer := s.ask(t, node.ID, request).(*kmsg.AlterClientQuotasResponse).Entries[0]; answer.ErrorCode != 0 {
				t.Fatalf("quota through broker %d (%s): %v", node.ID, s.kinds[node.ID], kerr.ErrorForCode(answer.ErrorCode))
			}
			harness.Until(t, "the quota of "+id, func() error {
				for _, other := range s.Brokers {
					paused := s.ask(t, other.ID, kmsg.NewPtrMetadataRequest(), kgo.ClientID(id)).(*kmsg.MetadataResponse).ThrottleMillis
					if limited != (paused > 0) {
						return fmt.Errorf("broker %d (%s) lets the client pause for %d ms", other.ID, s.kinds[other.ID], paused)
					}
				}
				return nil
			})
		}
	}
}

// ask sends a request to one broker.
func (s *stage) ask(t *testing.T, broker int, request kmsg.Request, options ...kgo.Opt) kmsg.Response {
	t.Helper()
	client := harness.Client(t, append(options, kgo.SeedBrokers(s.broker(broker).Addr))...)
	defer client.Close()
	response, err := client.Broker(broker).RetriableRequest(harness.Limited(t), request)
	if err != nil {
		t.Fatalf("%s to broker %d (%s): %v", kmsg.NameForKey(request.Key()), broker, s.kinds[broker], err)
	}
	return response
}

// grow adds partitions and waits until every broker knows them and all are in sync.
func (s *stage) grow(t *testing.T) {
	t.Helper()
	const more = partitions + 6
	if answers, err := s.admin.UpdatePartitions(harness.Limited(t), more, topic); err != nil || answers.Error() != nil {
		t.Fatal(err, answers.Error())
	}
	harness.Until(t, "the new partitions", func() error {
		for _, node := range s.Brokers {
			request := kmsg.NewPtrMetadataRequest()
			name := topic
			request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
			known := s.ask(t, node.ID, request).(*kmsg.MetadataResponse).Topics[0]
			if len(known.Partitions) != more {
				return fmt.Errorf("broker %d (%s) knows %d", node.ID, s.kinds[node.ID], len(known.Partitions))
			}
			for _, p := range known.Partitions {
				if p.ErrorCode != 0 || len(p.ISR) != len(p.Replicas) {
					return fmt.Errorf("broker %d (%s): partition %d is in sync on %v of %v, error code %d", node.ID, s.kinds[node.ID], p.Partition, p.ISR, p.Replicas, p.ErrorCode)
				}
			}
		}
		return nil
	})
}
