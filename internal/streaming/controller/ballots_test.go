package controller

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// TestElectionsAreExplained: for each new leader, the core returns what ended the previous
// leadership, why this replica won, and the state of the other replicas.
func TestElectionsAreExplained(t *testing.T) {
	lose := func(w *world, list ...cluster.BrokerID) {
		for _, id := range list {
			w.unregister(id)
			w.step(brokersChanged{})
		}
	}
	preferred := func(w *world) {
		request := kmsg.NewPtrElectLeadersRequest()
		request.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
		w.step(electLeaders{request})
	}
	for _, test := range []struct {
		name   string
		do     func(w *world)
		want   string
		shrunk journal.Cause
	}{
		{"refused connections", func(w *world) { w.step(brokerRefused{2, w.epochOf(2)}) },
			"2 > 3 died in-sync 2:gone 3:ready 1:ready", journal.Died},
		{"an ended session", func(w *world) { lose(w, 2) },
			"2 > 3 lost in-sync 2:gone 3:ready 1:ready", journal.Lost},
		{"a dead controller", func(w *world) {
			w.core = w.newCore(1)
			w.step(elected{deposed: w.epochOf(2)})
			w.finishWork()
		}, "2 > 3 died in-sync 2:gone 3:ready 1:ready", journal.Died},
		{"a restart without a controller", func(w *world) {
			lose(w, 3)
			w.unregister(2)
			w.register(2)
			w.electedCore(1)
		}, "2 > 1 restarted in-sync 2:suspect 3:gone 1:ready", ""}, // the ISR waits for an answer
		{"controlled shutdown", func(w *world) {
			request := kmsg.NewPtrControlledShutdownRequest()
			request.Version, request.BrokerID, request.BrokerEpoch = 3, 2, int64(w.epochOf(2))
			w.step(controlledShutdown{request})
		}, "2 > 3 stopped in-sync 2:leaving 3:ready 1:ready", journal.Stopped},
		{"a failed disk", func(w *world) {
			response := kmsg.NewPtrLeaderAndISRResponse()
			response.Topics = []kmsg.LeaderAndISRResponseTopic{{
				TopicID:    w.core.topics["t"].id,
				Partitions: []kmsg.LeaderAndISRResponseTopicPartition{{Partition: 0, ErrorCode: 56}},
			}}
			w.step(leaderAndISRAnswered{2, w.epochOf(2), response})
		}, "2 > 3 disk in-sync 2:no-disk 3:ready 1:ready", journal.DiskFailed},
		{"the preferred leader returns", func(w *world) {
			lose(w, 2)
			w.register(2)
			w.step(brokersChanged{})
			w.step(alterRequest(w, 3, 1, 1, 3, 1, 2))
			preferred(w)
		}, "3 > 2 preferred in-sync 2:ready 3:ready 1:ready", ""},
		{"a reassignment", func(w *world) {
			request := kmsg.NewPtrAlterPartitionAssignmentsRequest()
			request.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{
				{Partition: 0, Replicas: []int32{1, 3}},
			}}}
			w.step(alterReassignments{request})
		}, "2 > 1 reassigned in-sync 1:ready 3:ready 2:ready", journal.Reassigned},
		{"nobody is left", func(w *world) { lose(w, 3, 1, 2) },
			"2 > -1 lost  2:gone 3:gone 1:gone", ""},
		{"a replica in sync returns", func(w *world) {
			lose(w, 3, 1)
			w.confirmRoles(2)
			lose(w, 2)
			w.register(3)
			w.step(brokersChanged{})
			if got := w.core.Elections(); len(got) != 0 {
				t.Errorf("a replica that is not in sync is elected: %v", got)
			}
			w.register(2)
			w.step(brokersChanged{})
		}, "-1 > 2 leaderless in-sync 2:ready 3:behind 1:gone", ""},
		{"an unclean election", func(w *world) {
			w.create(registry.TopicConfigPath("t"), registry.EncodeConfig(map[string]string{"unclean.leader.election.enable": "true"}))
			lose(w, 3, 1)
			w.register(3)
			w.step(brokersChanged{})
			lose(w, 2)
		}, "2 > 3 lost unclean 2:gone 3:behind 1:gone", journal.Lost},
		{"the furthest log", func(w *world) {
			lose(w, 2, 3, 1)
			w.returned(1)
			w.returned(2)
			w.returned(3)
			w.sends = nil
			w.step(brokersChanged{})
			w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 2, offset: 60}, 2: {epoch: 2, offset: 70}, 3: {epoch: 2, offset: 80}}, nil)
		}, "-1 > 3 leaderless furthest 2:behind 3:behind 1:suspect", journal.Restarted},
		{"a change of the ISR alone", func(w *world) { lose(w, 3) }, "", journal.Lost},
	} {
		t.Run(test.name, func(t *testing.T) {
			w, _ := threeBrokers(t)
			if test.shrunk == journal.Died { // an ISR of Apache's brokers would shrink in a second step: see vouches
				w, _ = threeOf(t, (*world).returned)
			}
			test.do(w)
			var got []string
			for _, e := range w.core.Elections() {
				text := fmt.Sprintf("%d > %d %s %s", e.From, e.To, e.Cause, e.Rule)
				for _, replica := range e.Replicas {
					text += fmt.Sprintf(" %d:%s", replica.Broker, replica.Candidacy)
				}
				got = append(got, text)
			}
			if strings.Join(got, "; ") != test.want {
				t.Errorf("got  %s\nwant %s", strings.Join(got, "; "), test.want)
			}
			shrinks := map[journal.Cause]int64{}
			if test.shrunk != "" {
				shrinks[test.shrunk] = 1
			}
			if got := w.core.ISRShrinks(); !maps.Equal(got, shrinks) {
				t.Errorf("the ISR has shrunk %v, want %v", got, shrinks)
			}
		})
	}
}

func TestExplainNamesTheRuleOfAnInquiry(t *testing.T) {
	w := newStoppedWorld(t, ids(1, 2, 3))
	w.electedCore(9)
	failed := journal.Wave{Sequence: 1, At: w.now, Changes: journal.Group(w.core.Elections())}
	for _, id := range ids(1, 2, 3) {
		w.returned(id)
	}
	w.step(brokersChanged{})
	w.tellLogEnds(map[cluster.BrokerID]logEnd{1: {epoch: 4, offset: 60}, 2: {epoch: 4, offset: 70}, 3: {epoch: 4, offset: 80}}, nil)
	stored := journal.Wave{Sequence: 2, At: w.now, Changes: journal.Group(w.core.Elections())}
	wave, err := journal.DecodeWave(stored.Encode(), 100)
	must.NoError(t, err)
	state := journal.State{Partition: cluster.TopicPartition{Topic: "t"}, Replicas: ids(1, 2, 3), PartitionState: w.state("t", 0)}
	overview := journal.Overview{At: w.now, Brokers: []cluster.Broker{{ID: 3}}, Waves: []journal.Wave{failed, wave}, States: []journal.State{state}}
	const want = "the wait ended by the rule all-back: all replicas were back, and an in-sync one knew of no loss"
	for _, text := range []string{overview.Explain(overview.States, time.Time{}), overview.ExplainLast()} {
		if !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
}
