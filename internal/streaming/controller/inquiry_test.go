package controller

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/inquiry"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// returned registers a new process of understudy.
func (w *world) returned(id cluster.BrokerID) { w.registerOurs(cluster.Broker{ID: id}) }

func (w *world) registerOurs(broker cluster.Broker) {
	broker.Ours = true
	broker.Endpoints = []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: "h", Port: 9000 + int32(broker.ID)}}
	w.create(registry.BrokerPath(broker.ID), registry.EncodeBroker(&broker, 0))
}

// logEnd is a broker's answer, as in inquiry.Log.
type logEnd struct {
	epoch                      cluster.LeaderEpoch
	start, offset, damagedTo   cluster.Offset
	lost, ownFolder, cleanStop bool
	tail                       cluster.LogTail
}

// epochBegin is a broker's answer, as in inquiry.EpochBegin.
type epochBegin struct {
	epoch, before cluster.LeaderEpoch
	start         cluster.Offset
}

const longWait = inquiry.LongWait

// tellLogEnds answers the requests for the log ends of "t"-0, and for where epochs began. It
// returns the brokers that were asked.
func (w *world) tellLogEnds(ends map[cluster.BrokerID]logEnd, begins map[cluster.BrokerID]epochBegin) (asked []cluster.BrokerID) {
	sends := w.sends
	w.sends = nil
	for _, send := range sends {
		request, ok := send.Request.(*kmsg.ListOffsetsRequest)
		end, known := ends[send.To]
		if !ok {
			continue
		}
		if !asksEpochBegins(request) {
			asked = append(asked, send.To)
		}
		if !known {
			continue
		}
		w.step(answerEvent(send.To, w.epochOf(send.To), request, logAnswer(send.To, request, end, begins)))
	}
	slices.Sort(asked)
	return asked
}

func logAnswer(id cluster.BrokerID, request *kmsg.ListOffsetsRequest, end logEnd, begins map[cluster.BrokerID]epochBegin) kmsg.Response {
	response := request.ResponseKind().(*kmsg.ListOffsetsResponse)
	topic := kmsg.NewListOffsetsResponseTopic()
	topic.Topic = "t"
	answer := kmsg.NewListOffsetsResponseTopicPartition()
	switch begin, noted := begins[id]; {
	case !asksEpochBegins(request):
		answer.LeaderEpoch, answer.Offset, answer.Timestamp = int32(end.epoch), int64(end.offset), int64(end.damagedTo)
		answer.UnknownTags.Set(cluster.LogTailTag, end.tail.Encode())
		answer.UnknownTags.Set(cluster.LogStartTag, cluster.EncodeLogStart(end.start))
		if end.cleanStop {
			answer.UnknownTags.Set(cluster.CleanStopTag, nil)
		}
		if end.ownFolder {
			answer.UnknownTags.Set(cluster.OwnFolderTag, nil)
		}
		if end.lost {
			answer.ErrorCode = kerr.OffsetNotAvailable.Code
		}
	case noted:
		answer.LeaderEpoch, answer.Offset, answer.Timestamp = int32(begin.epoch), int64(begin.start), int64(begin.before)
	case id == 2: // this version does not know the question
		answer.ErrorCode = kerr.UnsupportedVersion.Code
	}
	topic.Partitions = append(topic.Partitions, answer)
	response.Topics = append(response.Topics, topic)
	return response
}

// waitForAnswers lets time pass in which no broker answers.
func (w *world) waitForAnswers(d time.Duration) {
	w.now = w.now.Add(d)
	w.step(inquiryTicked{})
	w.tellLogEnds(nil, nil)
}

// newStoppedWorld has a partition in leader epoch 4 whose three brokers are down, and broker 9 for a controller.
func newStoppedWorld(t *testing.T, isr []cluster.BrokerID) *world {
	t.Helper()
	w := newWorld(t)
	w.register(9)
	w.addTopic("t", ids(1, 2, 3))
	tp, state := cluster.TopicPartition{Topic: "t"}, cluster.PartitionState{Leader: isr[0], LeaderEpoch: 4, ISR: isr}
	w.create(registry.PartitionsPath("t"), nil)
	w.create(registry.PartitionPath(tp), nil)
	w.create(registry.StatePath(tp), registry.EncodePartitionState(&state))
	return w
}

// All in-sync replicas of a partition have restarted.
func TestRestarts(t *testing.T) {
	type ends = map[cluster.BrokerID]logEnd
	type begins = map[cluster.BrokerID]epochBegin
	const none = cluster.NoBroker
	at := func(epoch cluster.LeaderEpoch, offset cluster.Offset) logEnd {
		return logEnd{epoch: epoch, offset: offset}
	}
	began := func(epoch, before cluster.LeaderEpoch, start cluster.Offset) epochBegin {
		return epochBegin{epoch: epoch, before: before, start: start}
	}
	short := func(epoch cluster.LeaderEpoch, offset cluster.Offset) logEnd {
		return logEnd{epoch: epoch, offset: offset, lost: true}
	}
	damaged := func(epoch cluster.LeaderEpoch, offset, to cluster.Offset) logEnd {
		return logEnd{epoch: epoch, offset: offset, lost: true, damagedTo: to}
	}
	from := func(start, offset cluster.Offset) logEnd { return logEnd{epoch: 4, start: start, offset: offset} }
	// knowing adds how far a log is committed, and pairs of an epoch and its start.
	knowing := func(end logEnd, committed cluster.Offset, epochs ...int) logEnd {
		end.tail.Committed = committed
		for pair := range slices.Chunk(epochs, 2) {
			end.tail.Epochs = append(end.tail.Epochs, cluster.EpochStart{Epoch: cluster.LeaderEpoch(pair[0]), Start: cluster.Offset(pair[1])})
		}
		return end
	}
	tests := []struct {
		name       string
		isr        []cluster.BrokerID // when the last member stopped
		back       []cluster.BrokerID
		apache     []cluster.BrokerID // are back, too
		minISR     string
		aboveFloor bool // minISR was set after the ISR was written
		ends       ends
		begins     begins
		leader     cluster.BrokerID // elected immediately
		later      cluster.BrokerID // elected when the controller stops waiting
		isrThen    []cluster.BrokerID
		unclean    bool
		stuck      bool
		long       bool // the controller waits longer
	}{
		{name: "no member is back", isr: ids(1), back: ids(2, 3), ends: ends{2: at(4, 80), 3: at(4, 80)}, leader: none, later: none},
		{name: "Apache's is not asked", isr: ids(1), apache: ids(1), leader: 1, later: 1, isrThen: ids(1)},
		{name: "it is the furthest", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: at(4, 90), 2: at(4, 80), 3: at(4, 70)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "no log has had a record, and another replica has led", isr: ids(2), back: ids(1, 2, 3),
			ends: ends{1: at(3, 0), 2: at(-1, 0), 3: at(-1, 0)}, leader: 1, later: 1, isrThen: ids(1, 2, 3)},
		{name: "the same while one is away", isr: ids(1), back: ids(1, 2),
			ends: ends{1: at(-1, 0), 2: at(3, 0)}, leader: none, later: 2, isrThen: ids(2, 1)},
		{name: "it is alone, and not known to lack anything", isr: ids(1), back: ids(1),
			ends: ends{1: at(4, 90)}, leader: none, later: 1, isrThen: ids(1)},
		{name: "it is alone, and has lost records", isr: ids(1), back: ids(1),
			ends: ends{1: short(4, 60)}, leader: none, later: 1, isrThen: ids(1)},
		{name: "it is alone, has lost records, and that is accepted", isr: ids(1), back: ids(1),
			ends: ends{1: short(4, 60)}, leader: none, later: 1, isrThen: ids(1), unclean: true},
		{name: "it has lost records that it may have committed alone", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: short(-1, 0), 2: at(4, 80), 3: at(4, 80)}, leader: none, later: none, stuck: true},
		{name: "it has lost records that it may have committed alone, and that is accepted", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: short(-1, 0), 2: at(4, 70), 3: at(4, 80)}, leader: none, later: 3, isrThen: ids(3), unclean: true},
		{name: "two have lost records that two had", isr: ids(1), back: ids(1, 2, 3), minISR: "2",
			ends: ends{1: short(-1, 0), 2: short(4, 60), 3: at(4, 70)}, leader: none, later: none, stuck: true},
		{name: "one left before the others lost power", isr: ids(2, 3), back: ids(1, 2, 3), minISR: "2",
			ends: ends{1: at(4, 40), 2: short(4, 60), 3: short(4, 55)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "it left with more than the others have kept", isr: ids(2, 3), back: ids(1, 2, 3), minISR: "2",
			ends: ends{1: at(4, 70), 2: short(4, 60), 3: short(4, 55)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "it is still away", isr: ids(2, 3), back: ids(2, 3), minISR: "2",
			ends: ends{2: short(4, 60), 3: short(4, 55)}, leader: none, later: 2, isrThen: ids(2)},
		{name: "it is away, and both members are whole", isr: ids(2, 3), back: ids(2, 3), minISR: "2",
			ends: ends{2: at(4, 60), 3: at(4, 55)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "it is away, and one member is whole", isr: ids(2, 3), back: ids(2, 3), minISR: "2",
			ends: ends{2: at(4, 60), 3: short(4, 55)}, leader: none, later: 2, isrThen: ids(2)},
		{name: "one member has lost power, and the other its disk", isr: ids(2, 3), back: ids(1, 2, 3), minISR: "2",
			ends: ends{1: at(4, 40), 2: short(4, 60), 3: short(-1, 0)}, leader: none, later: 2, isrThen: ids(2)},
		{name: "all are in sync, and have lost records", isr: ids(1, 2, 3), back: ids(1, 2, 3),
			ends: ends{1: short(4, 50), 2: short(4, 60), 3: short(4, 55)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "it is damaged, and the others have copies", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: damaged(4, 80, 60), 2: at(4, 70), 3: at(4, 70)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "it has lost records, and one of two others is there", isr: ids(1), back: ids(1, 2),
			ends: ends{1: short(4, 60), 2: at(4, 80)}, leader: none, later: 2, isrThen: ids(2), long: true},
		{name: "it has lost records that two had, and all are there", isr: ids(1), back: ids(1, 2, 3), minISR: "2",
			ends: ends{1: short(4, 60), 2: at(4, 80), 3: at(4, 80)}, leader: 2, later: 2, isrThen: ids(2, 3)},
		{name: "one outside the isr goes further, and the third may go further still", isr: ids(1), back: ids(1, 2),
			ends: ends{1: at(4, 60), 2: at(4, 80)}, leader: none, later: 2, isrThen: ids(2), long: true},
		{name: "one outside the isr has records that its successor never had", isr: ids(1), back: ids(1, 2),
			ends: ends{1: knowing(at(3, 60), 60, 3, 0, 4, 60), 2: knowing(at(3, 80), 60, 3, 0)}, leader: none, later: 2, isrThen: ids(2, 1)},
		{name: "the same, and the restart has dropped the successor's epoch", isr: ids(1), back: ids(1, 2),
			ends: ends{1: knowing(at(3, 60), 60, 3, 0), 2: knowing(at(3, 80), 60, 3, 0)}, leader: none, later: 2, isrThen: ids(2)},
		{name: "it knows that some of those are committed", isr: ids(1), back: ids(1, 2),
			ends: ends{1: knowing(at(3, 60), 60, 3, 0, 4, 60), 2: knowing(at(3, 80), 70, 3, 0)}, leader: none, later: 2, isrThen: ids(2), long: true},
		{name: "it has records of the epoch that the member began", isr: ids(1), back: ids(1, 2),
			ends: ends{1: knowing(at(3, 60), 60, 3, 0, 4, 60), 2: knowing(at(4, 80), 60, 3, 0, 4, 60)}, leader: none, later: 2, isrThen: ids(2), long: true},
		{name: "of equals the one without a loss", isr: ids(1, 2), back: ids(1, 2, 3),
			ends: ends{1: short(4, 80), 2: at(4, 80), 3: at(4, 70)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "the furthest is damaged, and another has a copy", isr: ids(1, 2), back: ids(1, 2, 3),
			ends: ends{1: damaged(4, 80, 60), 2: at(4, 70), 3: at(4, 50)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "the furthest is damaged beyond all the others", isr: ids(1, 2), back: ids(1, 2, 3),
			ends: ends{1: damaged(4, 80, 75), 2: at(4, 70), 3: at(4, 50)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "the furthest is damaged beyond all the others, none of them whole", isr: ids(1, 2), back: ids(1, 2, 3),
			ends: ends{1: damaged(4, 80, 75), 2: short(4, 70), 3: at(4, 50)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "it alone is in sync, and damaged, though it does not say that it has lost anything", isr: ids(1), back: ids(1),
			ends: ends{1: {epoch: 4, offset: 80, damagedTo: 75}}, leader: none, later: 1, isrThen: ids(1)},
		{name: "a longer log of an earlier epoch is not further", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: at(5, 60), 2: at(4, 80), 3: at(4, 90)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "all lost power, all are back", isr: ids(1, 2, 3), back: ids(1, 2, 3),
			ends: ends{1: at(4, 60), 2: at(4, 80), 3: at(4, 70)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "all lost power, one is missing", isr: ids(1, 2, 3), back: ids(1, 2),
			ends: ends{1: at(4, 80), 2: at(4, 80)}, leader: none, later: 1, isrThen: ids(1, 2)},
		{name: "one of two is Apache's", isr: ids(2, 1), back: ids(2), apache: ids(1),
			ends: ends{1: at(4, 80), 2: at(4, 80)}, leader: 1, later: 1, isrThen: ids(1, 2)},
		{name: "Apache's log is shorter", isr: ids(2, 1), back: ids(1, 3), apache: ids(2),
			ends: ends{1: at(4, 80), 2: at(4, 70), 3: at(4, 60)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "Apache's log is shorter than one outside the ISR", isr: ids(2, 1), back: ids(1, 3), apache: ids(2),
			ends: ends{1: at(4, 60), 2: at(4, 70), 3: at(4, 80)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "Apache's log is shorter than a damaged one", isr: ids(2, 1), back: ids(1), apache: ids(2),
			ends: ends{1: damaged(4, 80, 20), 2: at(4, 70)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "the longer of two of Apache's", isr: ids(1, 2, 3), back: ids(1), apache: ids(2, 3),
			ends: ends{1: at(4, 70), 2: at(4, 70), 3: at(4, 80)}, leader: 3, later: 3, isrThen: ids(3)},
		{name: "Apache's does not answer", isr: ids(1, 2), back: ids(1), apache: ids(2),
			ends: ends{1: at(4, 80)}, leader: none, later: 2, isrThen: ids(2), long: true},
		{name: "one does not answer", isr: ids(1, 2), back: ids(1, 2),
			ends: ends{1: at(4, 80)}, leader: none, later: 1, isrThen: ids(1), long: true},
		{name: "one outside the isr does not answer", isr: ids(1), back: ids(1, 2),
			ends: ends{1: at(4, 80)}, leader: none, later: 1, isrThen: ids(1), long: true},
		{name: "it has lost records, and one does not answer", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: short(4, 60), 2: at(4, 80)}, leader: none, later: 2, isrThen: ids(2), long: true},
		{name: "it is alone, and could not take acks=all", isr: ids(1, 2, 3), back: ids(1), minISR: "2",
			ends: ends{1: at(4, 90)}, leader: none, later: 1, isrThen: ids(1), long: true},
		{name: "two are enough for acks=all", isr: ids(1, 2, 3), back: ids(1, 2), minISR: "2",
			ends: ends{1: at(4, 90), 2: at(4, 90)}, leader: none, later: 1, isrThen: ids(1, 2)},
		{name: "it has lost records, and the minimum may have been 1", isr: ids(1), back: ids(1, 2, 3), minISR: "2", aboveFloor: true,
			ends: ends{1: short(-1, 0), 2: at(4, 80), 3: at(4, 80)}, leader: none, later: none, stuck: true},
		{name: "all are in sync, and none has its folder", isr: ids(1, 2, 3), back: ids(1, 2, 3),
			ends: ends{1: short(-1, 0), 2: short(-1, 0), 3: short(-1, 0)}, leader: none, later: 1, isrThen: ids(1, 2, 3)},
		{name: "one died first, and none has its folder", isr: ids(2, 3), back: ids(1, 2, 3),
			ends: ends{1: short(-1, 0), 2: short(-1, 0), 3: short(-1, 0)}, leader: none, later: 1, isrThen: ids(1, 2, 3)},
		{name: "only the one outside has its folder", isr: ids(2, 3), back: ids(1, 2, 3),
			ends: ends{1: at(-1, 0), 2: short(-1, 0), 3: short(-1, 0)}, leader: none, later: none, stuck: true},

		// After a power failure, one machine does not boot.
		{name: "both others know of a loss", isr: ids(1, 2, 3), back: ids(1, 2), minISR: "2",
			ends: ends{1: short(4, 50), 2: short(4, 60)}, leader: none, later: 2, isrThen: ids(2)},
		{name: "the other has nothing but its folder", isr: ids(1, 2), back: ids(1),
			ends: ends{1: {epoch: -1, lost: true, ownFolder: true}}, leader: none, later: 1, isrThen: ids(1)},
		{name: "the other has a new disk", isr: ids(1, 2), back: ids(1),
			ends: ends{1: short(-1, 0)}, leader: none, later: none, stuck: true},
		{name: "no folder had reached its disk", isr: ids(1, 2, 3), back: ids(1, 2),
			ends: ends{1: short(-1, 0), 2: short(-1, 0)}, leader: none, later: 1, isrThen: ids(1, 2)},

		// Records were deleted.
		{name: "one outside has missed a deletion", isr: ids(2), back: ids(1, 2, 3),
			ends: ends{1: from(0, 80), 2: from(50, 80), 3: from(50, 80)}, leader: 2, later: 2, isrThen: ids(2, 3)},
		{name: "one outside has missed a deletion, and goes further", isr: ids(2), back: ids(1, 2, 3),
			ends: ends{1: from(0, 90), 2: from(50, 80), 3: from(50, 80)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "one outside has missed a deletion, and the member its records", isr: ids(3), back: ids(1, 2, 3), minISR: "2",
			ends: ends{1: from(0, 80), 2: from(50, 80), 3: short(4, 60)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "one outside has missed the deletion of all records", isr: ids(2), back: ids(1, 2, 3),
			ends: ends{1: from(0, 80), 2: {epoch: -1, start: 80, offset: 80}, 3: {epoch: -1, start: 80, offset: 80}}, leader: 2, later: 2, isrThen: ids(2, 3)},
		{name: "one outside has a record after the deletion of all", isr: ids(2), back: ids(1, 2, 3),
			ends: ends{1: from(0, 81), 2: {epoch: -1, start: 80, offset: 80}, 3: {epoch: -1, start: 80, offset: 80}}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "retention has run on one member", isr: ids(1, 2), back: ids(1, 2, 3),
			ends: ends{1: from(20, 80), 2: from(50, 80), 3: from(20, 80)}, leader: 1, later: 1, isrThen: ids(1, 2, 3)},

		// The ISR knows what is committed.
		{name: "retention has emptied the logs in sync", isr: ids(1, 2), back: ids(1, 2, 3),
			ends: ends{1: knowing(at(-1, 200), 200), 2: knowing(at(-1, 200), 200), 3: knowing(at(0, 100), 100, 0, 0)}, leader: 1, later: 1, isrThen: ids(1, 2)},
		{name: "an emptied log has lost newer records", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: knowing(at(-1, 200), 200), 2: knowing(at(4, 210), 200, 4, 200), 3: at(0, 100)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "the leader that noted its epoch is missing", isr: ids(1), back: ids(1, 3),
			ends: ends{1: knowing(at(0, 102), 102, 0, 0), 3: knowing(at(2, 110), 100, 0, 0, 1, 100, 2, 105)}, leader: none, later: 1, isrThen: ids(1)},
		{name: "one outside continues what is committed", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: knowing(at(0, 105), 102, 0, 0), 2: at(0, 50), 3: knowing(at(1, 110), 100, 0, 0, 1, 102)}, leader: 3, later: 3, isrThen: ids(3)},
		{name: "one outside has committed records after an unclean election", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: knowing(at(0, 200), 200, 0, 0), 2: at(0, 50), 3: knowing(at(3, 150), 150, 3, 100)}, leader: 3, later: 3, isrThen: ids(3)},
		{name: "one outside has committed records whose loss was accepted", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: knowing(at(3, 150), 100, 0, 0, 3, 100), 2: at(0, 50), 3: knowing(at(0, 200), 200, 0, 0)}, leader: 1, later: 1, isrThen: ids(1)},

		// A leader committed records of earlier leaders, and appended none of its own.
		{name: "a leader in between has records that no other log has", isr: ids(3), back: ids(1, 2, 3),
			ends: ends{1: at(0, 70), 2: at(1, 90), 3: at(0, 86)}, begins: begins{3: began(2, 0, 86)}, leader: 3, later: 3, isrThen: ids(3)},
		{name: "a leader between, and the third is missing", isr: ids(3), back: ids(2, 3),
			ends: ends{2: at(1, 90), 3: at(0, 86)}, begins: begins{3: began(2, 0, 86)}, leader: none, later: 3, isrThen: ids(3)},
		{name: "a leader between, and nothing was noted: it may have been the last", isr: ids(3), back: ids(1, 2, 3),
			ends: ends{1: at(0, 70), 2: at(1, 90), 3: at(0, 86)}, leader: 2, later: 2, isrThen: ids(2)},
		{name: "a leader between noted its epoch, too", isr: ids(3), back: ids(1, 2, 3),
			ends: ends{1: at(0, 70), 2: at(1, 90), 3: at(0, 86)}, begins: begins{2: began(1, 0, 83), 3: began(2, 0, 86)}, leader: 3, later: 3, isrThen: ids(3)},
		{name: "a follower that has what its leader began with stays in sync", isr: ids(3, 1), back: ids(1, 2, 3),
			ends: ends{1: at(0, 86), 2: at(1, 90), 3: at(0, 86)}, begins: begins{3: began(2, 0, 86)}, leader: 1, later: 1, isrThen: ids(1, 3)},
		{name: "its leader has lost what it began with", isr: ids(3, 1), back: ids(1, 2, 3),
			ends: ends{1: at(0, 86), 2: at(1, 90), 3: at(0, 50)}, begins: begins{3: began(2, 0, 86)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "a follower has the leader's own records, another one old ones", isr: ids(3, 1), back: ids(1, 2, 3),
			ends: ends{1: at(2, 87), 2: at(0, 90), 3: at(0, 50)}, begins: begins{3: began(2, 0, 86)}, leader: 1, later: 1, isrThen: ids(1)},
		{name: "one outside has noted a newer epoch, and no more records", isr: ids(1), back: ids(1, 3),
			ends: ends{1: at(4, 86), 3: at(4, 86)}, begins: begins{3: began(4, 3, 80)}, leader: none, later: 1, isrThen: ids(1, 3)},
		{name: "one outside has noted a newer epoch, and fewer records", isr: ids(1), back: ids(1, 3),
			ends: ends{1: at(3, 88), 3: at(3, 86)}, begins: begins{3: began(4, 3, 86)}, leader: none, later: 1, isrThen: ids(1)},
		{name: "one outside has noted a newer epoch, and the others have lost what it began with", isr: ids(1), back: ids(1, 3),
			ends: ends{1: at(3, 70), 3: at(3, 86)}, begins: begins{3: began(4, 3, 86)}, leader: none, later: 3, isrThen: ids(3), long: true},
		{name: "a note of an epoch that there has not been", isr: ids(1), back: ids(1, 2, 3),
			ends: ends{1: at(4, 90), 2: at(4, 80), 3: at(3, 70)}, begins: begins{3: began(9, 3, 70)}, leader: 1, later: 1, isrThen: ids(1)},
	}
	for _, test := range tests {
		for _, failover := range []bool{false, true} {
			name := test.name
			if failover {
				name += ", found by a new controller"
			}
			t.Run(name, func(t *testing.T) {
				w := newStoppedWorld(t, test.isr)
				if test.unclean {
					w.create(registry.TopicConfigPath("t"), []byte(`{"version":1,"config":{"`+uncleanKey+`":"true"}}`))
				}
				if test.minISR != "" {
					w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{minISRKey: test.minISR}))
				}
				if test.aboveFloor {
					w.set(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{minISRKey: test.minISR}), 0)
				}
				comeBack := func() {
					for _, id := range test.back {
						w.returned(id)
					}
					for _, id := range test.apache {
						w.register(id)
					}
				}
				if failover { // they stopped and returned while there was no controller
					comeBack()
					w.electedCore(9)
				} else {
					w.electedCore(9)
					if got := w.state("t", 0); got.Leader != none && !test.unclean {
						t.Fatalf("%d leads from its grave", got.Leader)
					}
					comeBack()
					w.step(brokersChanged{})
				}
				for asked := []cluster.BrokerID{0}; len(asked) > 0; {
					asked = w.tellLogEnds(test.ends, test.begins)
				}
				check := func(when string, leader cluster.BrokerID) {
					t.Helper()
					got := w.state("t", 0)
					if got.Leader != leader {
						t.Fatalf("%s: leader %d, want %d", when, got.Leader, leader)
					}
					if leader != none && !slices.Equal(got.ISR, test.isrThen) {
						t.Fatalf("%s: isr %v, want %v", when, got.ISR, test.isrThen)
					}
				}
				check("immediately", test.leader)
				w.step(alwaysPreferred())
				w.step(rebalanceTicked{})
				check("preferred elections", test.leader)
				w.waitForAnswers(defaultReplicaWait + time.Second)
				if test.long {
					check("after the usual wait", none)
				}
				if test.long || test.later == none {
					w.waitForAnswers(longWait * defaultReplicaWait)
				}
				check("later", test.later)
				if stuck := strings.Contains(strings.Join(w.logs, ";"), "no leader: committed records are missing"); stuck != test.stuck {
					t.Errorf("stuck and said so: %v", stuck)
				}
			})
		}
	}
}

// The first member to return knows that it has lost records. The others return much later, one after the other.
func TestRestartsWithLateReturns(t *testing.T) {
	w := newStoppedWorld(t, ids(1, 2, 3))
	w.electedCore(9)
	ends := map[cluster.BrokerID]logEnd{1: {epoch: -1, lost: true}, 2: {epoch: 4, offset: 70}, 3: {epoch: 4, offset: 80}}
	for i, wait := range []time.Duration{time.Hour, defaultReplicaWait / 2, defaultReplicaWait} {
		w.returned(cluster.BrokerID(i + 1))
		w.step(brokersChanged{})
		w.tellLogEnds(ends, nil)
		w.waitForAnswers(wait)
	}
	if leader := w.state("t", 0).Leader; leader != 3 {
		t.Errorf("broker %d leads, and broker 3 has the furthest log", leader)
	}
}

// Broker 1 may have come back with an older copy of its disk. Broker 2 has kept running, but its links are slow.
func TestRestartWaitsLongerForAnUnresponsiveMember(t *testing.T) {
	w := newWorld(t)
	for _, id := range ids(9, 1, 2) {
		w.register(id)
	}
	w.addTopic("t", ids(1, 2))
	w.electedCore(9)
	w.step(judged(journal.Verdict{{Broker: 1, Epoch: w.epochOf(1)}, {Broker: 2, Epoch: w.epochOf(2)}}))
	w.unregister(1)
	w.step(brokersChanged{})
	w.returned(1)
	w.step(brokersChanged{})
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 10}}, nil)
	w.waitForAnswers(defaultReplicaWait + time.Second)
	if state := w.state("t", 0); state.Leader != cluster.NoBroker {
		t.Fatalf("after the usual wait: %+v", state)
	}
	w.waitForAnswers(longWait * defaultReplicaWait)
	if state := w.state("t", 0); state.Leader != 1 {
		t.Errorf("after the long wait: %+v", state)
	}
}

func TestTheSessionOfAnAbsentLeaderCountsTowardsTheWait(t *testing.T) {
	w := newWorld(t)
	for _, id := range ids(9, 1, 2) {
		w.register(id)
	}
	w.addTopic("t", ids(2, 1))
	w.electedCore(9)
	w.step(judged(journal.Verdict{{Broker: 1, Epoch: w.epochOf(1)}, {Broker: 2, Epoch: w.epochOf(2)}}))
	w.unregister(1)
	w.returned(1)
	w.step(brokersChanged{})
	w.waitForAnswers(defaultReplicaWait - 2*time.Second)
	w.unregister(2)
	w.step(brokersChanged{})
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 10}}, nil)
	for _, want := range []cluster.BrokerID{cluster.NoBroker, 1} {
		if w.waitForAnswers(time.Second + time.Millisecond); w.state("t", 0).Leader != want {
			t.Fatalf("%+v, want the leader %d", w.state("t", 0), want)
		}
	}
}

// The registration of broker 2 outlasts its machine, and is asked. Broker 1 has all records, and is about to return.
func TestTheWaitBeginsWhenAReplicaReallyReturns(t *testing.T) {
	w := newFailingWorld(t, nil)
	for _, id := range ids(1, 2, 3) {
		w.unregister(id)
	}
	w.returned(2)
	w.electedCore(9)
	w.waitForAnswers(longWait * defaultReplicaWait)
	w.restart(3)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{3: {lost: true}}, nil)
	w.expire(2)
	w.waitForAnswers(longWait * defaultReplicaWait)

	w.restart(2)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: 75}}, nil)
	w.wantLeader("immediately", cluster.NoBroker)
	w.waitForAnswers(defaultReplicaWait)
	w.wantLeader("after the wait", 2)
}

func alwaysPreferred() Event { return electLeaders{kmsg.NewPtrElectLeadersRequest()} }

// Answers of an earlier incarnation do not count. A new controller continues to wait for the
// partition.
func TestRestartsAcrossIncarnations(t *testing.T) {
	w := newWorld(t)
	w.register(9)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.register(id)
	}
	w.addTopic("t", ids(1, 2, 3))
	w.electedCore(9)
	for id := cluster.BrokerID(1); id <= 3; id++ {
		w.unregister(id)
	}
	w.step(brokersChanged{})
	w.returned(1)
	w.step(brokersChanged{})
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 1, offset: 10}}, nil)
	w.electedCore(9)
	if got := w.state("t", 0); got.Leader != cluster.NoBroker {
		t.Fatalf("broker %d was elected though others may have more", got.Leader)
	}
	w.sends = nil
	w.unregister(1)
	w.returned(1)
	w.returned(2)
	w.returned(3)
	w.step(brokersChanged{})
	asked := w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 1, offset: 5}, 2: {epoch: 1, offset: 7}, 3: {epoch: 1, offset: 6}}, nil)
	if !slices.Equal(asked, ids(1, 2, 3)) {
		t.Errorf("asked %v", asked)
	}
	got := w.state("t", 0)
	if got.Leader != 2 || !slices.Equal(got.ISR, ids(2)) {
		t.Errorf("leader %d, isr %v", got.Leader, got.ISR)
	}
	if !slices.ContainsFunc(w.logs, func(line string) bool { return strings.HasPrefix(line, "elected the furthest log") }) {
		t.Error("it is not said why")
	}
}

// A write that adds a broker to the ISR takes effect late. Its controller has died since then, and
// the broker has stopped uncleanly and returned. The state says which registrations its controller
// knew.
func TestRestartBeforeALateWrite(t *testing.T) {
	w := newWorld(t)
	for _, id := range ids(9, 1, 2) {
		w.register(id)
	}
	w.addTopic("t", ids(1, 2))
	w.electedCore(9)
	state := w.state("t", 0)
	if !slices.Equal(state.ISR, ids(1, 2)) || state.Leader != 1 {
		t.Fatalf("%+v", state)
	}
	w.unregister(2)
	w.returned(2)
	w.set(registry.StatePath(cluster.TopicPartition{Topic: "t"}), registry.EncodePartitionState(&state), registry.AnyVersion)
	w.unregister(1)
	w.returned(1)
	w.sends = nil
	w.electedCore(9)
	if got := w.state("t", 0); got.Leader == 2 {
		t.Fatal("broker 2 leads, and may have lost what it had")
	}
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 20}, 2: {offset: 10}}, nil)
	if got := w.state("t", 0); got.Leader != 1 || !slices.Equal(got.ISR, ids(1)) {
		t.Errorf("leader %d, isr %v", got.Leader, got.ISR)
	}
}

// TestRestartBeforeTheLeadersSessionEnds: the controller that led the partition dies while a
// follower is back from a power loss. Its successor finds the dead controller's registration, which
// ends later.
func TestRestartBeforeTheLeadersSessionEnds(t *testing.T) {
	w := newWorld(t)
	for _, id := range ids(9, 1, 2) {
		w.register(id)
	}
	w.addTopic("t", ids(1, 2))
	w.electedCore(1)
	w.unregister(2)
	w.returned(2)
	w.startCore(9, elected{deposed: w.epochOf(1)})
	w.unregister(1)
	w.sends = nil
	w.step(brokersChanged{})
	if got := w.state("t", 0); got.Leader >= 0 {
		t.Fatalf("broker %d leads, and may have lost what it had", got.Leader)
	}
	w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: 10, lost: true}}, nil)
	w.returned(1)
	w.step(brokersChanged{})
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 20}, 2: {offset: 10, lost: true}}, nil)
	if got := w.state("t", 0); got.Leader != 1 || !slices.Equal(got.ISR, ids(1)) {
		t.Errorf("leader %d, isr %v", got.Leader, got.ISR)
	}
}

// The sessions of all brokers end. Only broker 1 registers again, at once or after the partition has lost its leader.
func TestNewSessionIsNoRestart(t *testing.T) {
	for _, test := range []struct {
		name               string
		leaderless, unseen bool
	}{
		{name: "found by a new controller"},
		{name: "without a leader", leaderless: true},
		{name: "but a process that has started since is one", leaderless: true, unseen: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			for _, id := range ids(9, 1, 2, 3) {
				w.returned(id)
			}
			w.addTopic("t", ids(2, 1, 3))
			w.electedCore(9)
			first := w.epochOf(1)
			for _, id := range ids(1, 2, 3) {
				w.unregister(id)
			}
			if test.unseen { // the controller misses its first registration, and knows a later one
				w.returned(1)
				first = w.epochOf(1)
				w.unregister(1)
				w.returned(8)
			}
			if test.leaderless {
				w.electedCore(9)
			}
			w.registerOurs(cluster.Broker{ID: 1, FirstEpoch: first})
			w.electedCore(9)
			if got := w.state("t", 0); (got.Leader == 1) == test.unseen {
				t.Errorf("%+v", got)
			}
		})
	}
}

// Two of three machines lose power, and the third broker restarts. The ensemble returns with all registrations.
func TestSurvivorStaysInTheISR(t *testing.T) {
	for name, replicas := range map[string][]cluster.BrokerID{"it led": ids(1, 2, 3), "it followed": ids(2, 1, 3)} {
		for _, dead := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", others dead: ", dead), func(t *testing.T) {
				w := newWorld(t)
				for _, id := range replicas {
					w.returned(id)
				}
				w.addTopic("t", replicas)
				w.electedCore(1)
				w.unregister(1)
				w.returned(1)
				w.electedCore(1)
				if got := w.state("t", 0); got.Leader != 2 || len(got.ISR) != 3 {
					t.Fatalf("before any answer: %+v", got)
				}
				if !dead {
					w.confirmRoles(3)
					if got := w.state("t", 0); got.Leader != 2 || !slices.Equal(got.ISR, ids(2, 3)) {
						t.Errorf("after an answer: %+v", got)
					}
					return
				}
				for _, id := range ids(2, 3) {
					w.unregister(id)
					w.step(brokersChanged{})
				}
				if got := w.state("t", 0); got.Leader >= 0 {
					t.Fatalf("a restarted broker leads without an inquiry: %+v", got)
				}
				w.returned(2)
				w.returned(3)
				w.step(brokersChanged{})
				w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 20}, 2: {offset: 10, lost: true}, 3: {offset: 5, lost: true}}, nil)
				if got := w.state("t", 0); got.Leader != 1 {
					t.Errorf("all are back: %+v", got)
				}
			})
		}
	}
}

// The last replica in sync is down. The first of the others has an empty disk.
func TestUncleanElectionTakesTheFurthestLog(t *testing.T) {
	for _, byTool := range []bool{true, false} {
		w := newStoppedWorld(t, ids(1))
		w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{uncleanKey: fmt.Sprint(!byTool)}))
		w.returned(2)
		w.returned(3)
		w.electedCore(9)
		w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {epoch: -1, lost: true}, 3: {epoch: 4, offset: 100}}, nil)
		if byTool {
			if w.waitForAnswers(time.Hour); w.state("t", 0).Leader >= 0 {
				t.Fatal("an unclean election that nobody has allowed")
			}
			request := kmsg.NewPtrElectLeadersRequest()
			request.Version, request.ElectionType = 2, electionUnclean
			w.step(electLeaders{request})
		}
		if got := w.state("t", 0); got.Leader != 3 || !slices.Equal(got.ISR, ids(3)) || got.Recovery != cluster.Recovering {
			t.Errorf("by the tool: %v: %+v", byTool, got)
		}
	}
}

// The same state of a backup is used twice. A copy of a disk may have records of the first time.
func TestEpochsDifferAfterEachRestore(t *testing.T) {
	for _, replicas := range [][]cluster.BrokerID{ids(1), ids(1, 2)} {
		var epochs []cluster.LeaderEpoch
		for _, later := range []time.Duration{0, 1234 * time.Millisecond} {
			w := newWorld(t)
			w.now = w.now.Add(later)
			w.addTopic("t", replicas)
			w.addState("t", &cluster.PartitionState{Leader: 1, LeaderEpoch: 7000, ISR: replicas})
			w.returned(1)
			w.returned(2)
			w.electedCore(1)
			w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 7000, offset: 10}, 2: {epoch: 7000, offset: 10}}, nil)
			epochs = append(epochs, w.state("t", 0).LeaderEpoch)
		}
		if epochs[0] == epochs[1] || slices.Min(epochs) < 7000+cluster.EpochReserve {
			t.Errorf("replicas %v: leader epochs %v", replicas, epochs)
		}
	}
}

// All machines have lost power, and the ensemble still has the old registrations. Broker 3 never returns.
func TestISRDoesNotShrinkToADeadBroker(t *testing.T) {
	for _, dead := range []bool{true, false} {
		w := newWorld(t)
		for _, id := range ids(1, 2, 3) {
			w.returned(id)
		}
		w.addTopic("t", ids(1, 2, 3))
		w.addState("t", &cluster.PartitionState{Leader: 1, ISR: ids(1, 2, 3)})
		w.returned(4)
		w.electedCore(4)
		for _, id := range ids(1, 2) {
			w.unregister(id)
			w.step(brokersChanged{})
		}
		want := ids(3)
		if dead {
			want = ids(1, 2)
			w.returned(1)
			w.returned(2)
			w.step(brokersChanged{})
			w.unregister(3)
			w.step(brokersChanged{})
			w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {offset: 20}, 2: {offset: 20}}, nil)
			w.waitForAnswers(defaultReplicaWait)
		} else {
			w.confirmRoles(3)
		}
		if got := w.state("t", 0); got.Leader != want[0] || !slices.Equal(got.ISR, want) {
			t.Errorf("dead: %v: %+v", dead, got)
		}
	}
}

// The last replica in sync has an empty disk. An operator accepts the loss, and gets the furthest log.
func TestOperatorAcceptsALoss(t *testing.T) {
	w := newStoppedWorld(t, ids(1))
	for _, id := range ids(1, 2, 3) {
		w.returned(id)
	}
	w.electedCore(9)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: -1, lost: true}, 2: {epoch: 4, offset: 70}, 3: {epoch: 4, offset: 80}}, nil)
	request := kmsg.NewPtrElectLeadersRequest()
	request.Version, request.ElectionType = 1, electionUnclean
	w.step(electLeaders{request})
	if got := w.core.Elections(); len(got) != 1 || got[0].To != 3 || got[0].Rule != journal.Incomplete {
		t.Errorf("%+v", got)
	}
}

// The ISR that an operator's election makes has the target of a reassignment, so no replica joins it later.
func TestUncleanElectionCompletesAReassignment(t *testing.T) {
	w := newStoppedWorld(t, ids(1))
	for _, id := range ids(1, 2, 3) {
		w.returned(id)
	}
	w.electedCore(9)
	w.move(2, 3)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: -1, lost: true}, 2: {epoch: 4, offset: 80}, 3: {epoch: 4, offset: 80}}, nil)
	request := kmsg.NewPtrElectLeadersRequest()
	request.Version, request.ElectionType = 1, electionUnclean
	w.step(electLeaders{request})
	if got := w.core.partition(cluster.TopicPartition{Topic: "t"}).assignment; got.Reassigning() || !slices.Equal(got.Replicas, ids(2, 3)) {
		t.Errorf("%+v", got)
	}
}

// A move that begins while the partition has no leader adds an empty log, which is no second copy.
func TestAddedReplicasDoNotShortenTheWait(t *testing.T) {
	w := newStoppedWorld(t, ids(1))
	w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{minISRKey: "2"}))
	w.returned(1)
	w.returned(4)
	w.electedCore(9)
	w.move(1, 2, 4)
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 4, offset: 80}, 4: {epoch: -1}}, nil)
	for waits := 1; waits <= longWait; waits++ {
		w.now = w.now.Add(defaultReplicaWait)
		w.step(inquiryTicked{})
		if state := w.state("t", 0); (state.Leader == 1) != (waits == longWait) {
			t.Fatalf("after %d waits: %+v", waits, state)
		}
	}
}

// A replica that has lost unflushed records cannot know it. So only the answers of the whole ISR raise no doubt.
func TestElectionsSayWhatTheyMayHaveLost(t *testing.T) {
	type ends = map[cluster.BrokerID]logEnd
	whole, empty := logEnd{epoch: 4, offset: 80}, logEnd{epoch: -1, lost: true}
	known := logEnd{epoch: 4, offset: 80, tail: cluster.LogTail{Committed: 80}}
	for name, test := range map[string]struct {
		isr  []cluster.BrokerID
		ends ends
		want journal.Rule
	}{
		"all members answer":        {ids(1, 2, 3), ends{1: whole, 2: whole, 3: whole}, journal.Furthest},
		"one outside is missing":    {ids(1, 2), ends{1: whole, 2: whole}, journal.Furthest},
		"a member is missing":       {ids(1, 2, 3), ends{1: whole, 2: whole}, journal.Partial},
		"a member is empty":         {ids(1, 2, 3), ends{1: whole, 2: whole, 3: empty}, journal.Partial},
		"the only member was empty": {ids(3), ends{1: whole, 2: whole, 3: empty}, journal.Incomplete},
		"the only member is older":  {ids(3), ends{1: known, 2: known, 3: {epoch: 4, offset: 50}}, journal.Incomplete},
	} {
		w := newStoppedWorld(t, test.isr)
		w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{minISRKey: "2"}))
		for id := range cluster.BrokerID(len(test.ends)) {
			w.returned(id + 1)
		}
		w.electedCore(9)
		w.tellLogEnds(test.ends, nil)
		if w.state("t", 0).Leader < 0 {
			w.now = w.now.Add(defaultReplicaWait)
			w.step(inquiryTicked{})
		}
		if got := w.core.Elections(); len(got) != 1 || got[0].To != 1 || got[0].Rule != test.want {
			t.Errorf("%s: %+v", name, got)
		}
		if logged := strings.Contains(strings.Join(w.logs, ";"), "committed records may be"); logged != (test.want != journal.Furthest) {
			t.Errorf("%s: logged %q", name, w.logs)
		}
	}
}

// The only replica stops while it is copied to one or two brokers. Only an operator can give up its records.
func TestUnfinishedCopiesAreNotElected(t *testing.T) {
	for _, target := range [][]int32{{2}, {2, 3}} {
		w := newWorld(t)
		for _, id := range ids(1, 2, 3) {
			w.returned(id)
		}
		w.electedCore(9)
		w.addTopic("t", ids(1))
		w.step(topicsChanged{})
		w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{uncleanKey: "true"}))
		w.move(target...)
		w.unregister(1)
		w.step(brokersChanged{})
		w.tellLogEnds(map[cluster.BrokerID]logEnd{2: {offset: 10}, 3: {offset: 5}}, nil)
		if w.waitForAnswers(time.Hour); w.state("t", 0).Leader >= 0 {
			t.Fatalf("to %v: %+v", target, w.state("t", 0))
		}
		request := kmsg.NewPtrElectLeadersRequest()
		request.Version, request.ElectionType = 2, electionUnclean
		if w.step(electLeaders{request}); w.state("t", 0).Leader != 2 {
			t.Errorf("to %v, by the tool: %+v", target, w.state("t", 0))
		}
	}
}

// The only other replica has been running outside the ISR. The gap makes the old leader keep what it truncates.
func TestUncleanElectionLeavesAGap(t *testing.T) {
	w := newWorld(t)
	w.register(9)
	w.returned(2)
	w.addTopic("t", ids(1, 2))
	w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{uncleanKey: "true"}))
	w.addState("t", &cluster.PartitionState{Leader: 1, LeaderEpoch: 4, ISR: ids(1)})
	w.electedCore(9)
	if got := w.state("t", 0); got.Leader != 2 || !got.LeaderEpoch.FollowsGap(4) {
		t.Errorf("%+v", got)
	}
}

func TestAKeyWaitsForTheMachineThatDoesNotBoot(t *testing.T) {
	for _, knowsOfLoss := range []bool{false, true} {
		w := newStoppedWorld(t, ids(1, 2, 3))
		w.returned(1)
		w.returned(2)
		w.electedCore(9)
		w.core.inquiries.waitForAll = true
		short := logEnd{epoch: 4, offset: 60, lost: knowsOfLoss}
		ends := map[cluster.BrokerID]logEnd{1: short, 2: short, 3: {epoch: 4, offset: 80}}
		w.tellLogEnds(ends, nil)
		if w.waitForAnswers(time.Hour); w.state("t", 0).Leader >= 0 {
			t.Fatalf("it has not waited: %+v", w.state("t", 0))
		}
		w.returned(3)
		w.step(brokersChanged{})
		if w.tellLogEnds(ends, nil); w.state("t", 0).Leader != 3 {
			t.Errorf("after the return: %+v", w.state("t", 0))
		}
	}
}
