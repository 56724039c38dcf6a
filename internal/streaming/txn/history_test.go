package txn

import (
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/txn/lifecycle"
)

// story writes the records of one transactional id to a history.
type story struct {
	*history
	t        *testing.T
	producer lifecycle.Producer
	offset   cluster.Offset
	nowMs    int64
}

func (s *story) write(status lifecycle.Status, topic string, renewed bool, receipts lifecycle.Receipts) {
	value := kmsg.NewTxnMetadataValue()
	value.ProducerID, value.ProducerEpoch, value.State, value.LastUpdateTimestamp = s.producer.ID, s.producer.Epoch, kmsg.TransactionState(status), s.nowMs
	if topic != "" {
		value.Topics = []kmsg.TxnMetadataValueTopic{{Topic: topic, Partitions: []int32{0}}}
	}
	if renewed {
		value.Version, value.ClientTransactionVersion = 1, 2
	}
	builder := record.NewBuilder(record.DefaultOptions())
	builder.Append(s.nowMs, nil, value.AppendTo(nil), record.Header{Key: lifecycle.ReceiptsHeader, Value: receipts})
	batch, err := builder.Build()
	must.NoError(s.t, err)
	batch.SetBaseOffset(s.offset)
	s.offset++
	for r, err := range batch.Records(1 << 10) {
		must.NoError(s.t, err)
		must.NoError(s.t, s.Replay(batch, &r))
	}
}

// end takes a word like commit, abort@12 or commit-elsewhere. The number is the marker's offset, if there is a receipt.
func (s *story) end(word string) {
	prepare, complete, topic, marker := lifecycle.PrepareAbort, lifecycle.CompleteAbort, "t", lifecycle.Place{LeaderEpoch: 1}
	if strings.HasPrefix(word, "commit") {
		prepare, complete = lifecycle.PrepareCommit, lifecycle.CompleteCommit
	}
	if strings.Contains(word, "-elsewhere") {
		topic, marker.Stream = "other", 1
	}
	if strings.Contains(word, "-truncated") {
		marker.LeaderEpoch = 0
	}
	renewed := strings.Contains(word, "-renewed")
	if renewed {
		s.producer.Epoch++
	}
	var receipts lifecycle.Receipts
	if _, at, found := strings.Cut(word, "@"); found {
		offset, err := strconv.Atoi(at)
		must.NoError(s.t, err)
		marker.Offset = cluster.Offset(offset)
		receipts = receipts.With(marker)
	}
	s.write(prepare, topic, renewed, nil)
	s.write(complete, "", renewed, receipts)
}

// The open transaction begins at offset 10 of t-0, in the producer's first epoch.
func TestOutcomeOfAnOpenTransaction(t *testing.T) {
	for want, stories := range map[lifecycle.Outcome][]string{
		lifecycle.Committed: {
			"init commit@12", "init abort@9 commit@12 abort@14", "init commit@12 init init abort-elsewhere@20", "init commit@12 expiry",
			"init commit-renewed init", "init gap commit@12", "init abort-truncated@11 commit@12",
		},
		lifecycle.Aborted: {"init commit@9 abort@12 commit@14", "init gap commit@9 abort@12 init"},
		lifecycle.Unrecorded: {
			"expiry", "init", "gap init", "init commit@9", "init commit@9 gap stranger", "init commit-elsewhere@12 init", "init abort",
			"init init commit", "init commit-truncated@12", "init commit commit@9", "init commit day", "gap stranger day expiry",
		},
		lifecycle.Unknown: {
			"init commit", "init commit init", "init commit abort@14", "init gap init", "init gap abort@14", "gap stranger expiry",
			"init commit@9 damage", "init damage stranger", "init gap stranger expiry",
		},
	} {
		for _, words := range stories {
			open := lifecycle.Open{ProducerID: 7, Topic: "t", First: lifecycle.Place{LeaderEpoch: 1, Offset: 10}, NotBeforeMs: 100}
			s := story{history: newHistory([]lifecycle.Open{open}, map[int64][]int{7: {0}}), t: t, producer: lifecycle.Producer{ID: 7, Epoch: -1}}
			if !strings.Contains(words, "day") { // the records before that word are much older than the transaction
				s.nowMs = open.NotBeforeMs
			}
			for word := range strings.FieldsSeq(words) {
				switch word {
				case "init":
					s.producer.Epoch++
					s.write(lifecycle.Empty, "", false, nil)
				case "stranger":
					s.producer.ID++
					s.write(lifecycle.Empty, "", false, nil)
				case "gap":
					s.offset++
				case "damage":
					s.Lost()
				case "day", "expiry":
				default:
					s.end(word)
				}
			}
			must.NoError(t, s.Finish())
			if got := s.searches[0].Outcome(!strings.Contains(words, "expiry")); got != want {
				t.Errorf("%s: outcome %d, want %d", words, got, want)
			}
		}
	}
}
