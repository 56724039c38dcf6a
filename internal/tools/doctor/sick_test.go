package doctor

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

func TestDoctorBlamesOnlyTheSickBroker(t *testing.T) {
	since := time.Unix(0, 0)
	slow := func(witness, broker cluster.BrokerID) journal.Silence {
		return journal.Silence{Witness: witness, Broker: broker, Since: since, Symptom: journal.LateProbes}
	}
	const sick = "warning: Broker 3 has been sick since 1970-01-01 00:00:00 UTC: brokers 1 and 2 find that its large answers are late, " +
		"or do not arrive, unlike with other brokers."
	const lagging = "\nwarning: Under-replicated partitions, although their brokers run: t-0."
	for name, test := range map[string]struct {
		change       func(s *admin.ClusterState, p *admin.Partition)
		want, remedy string // the remedy is that of the last finding
	}{
		"it has handed over its leaders": {func(*admin.ClusterState, *admin.Partition) {}, sick, "Check its network link"},
		"it has recovered": {
			func(s *admin.ClusterState, _ *admin.Partition) { s.Sick[0].Until = since.Add(time.Minute) },
			sick + " That has ended, and it returns at 1970-01-01 00:01:00 UTC.", "",
		},
		"it blames the others": {func(s *admin.ClusterState, _ *admin.Partition) {
			s.Silences = append(s.Silences, slow(3, 1), journal.Silence{Witness: 3, Broker: 2}, journal.Silence{Witness: 1, Broker: 3})
			s.Unreachable = []journal.Unreachable{{From: 3, To: 1}, {From: 2, To: 3}}
			s.Outdated = []int32{3}
		}, sick, ""},
		"it is kept out of the ISR": {
			func(_ *admin.ClusterState, p *admin.Partition) { p.InSync = []int32{1, 2} }, sick + lagging, "End the sickness of broker 3.",
		},
		"it has expelled a follower": {
			func(_ *admin.ClusterState, p *admin.Partition) { p.Leader, p.InSync = 3, []int32{3, 2} }, sick + lagging, "End the sickness of broker 3.",
		},
		"another broker lags": {
			func(_ *admin.ClusterState, p *admin.Partition) { p.InSync = []int32{1, 3} }, sick + lagging, "If broker 2 started recently",
		},
		"it does not answer doctor": {
			func(s *admin.ClusterState, _ *admin.Partition) {
				s.Unanswered = map[int32]error{3: os.ErrDeadlineExceeded}
			},
			sick + "\nwarning: Broker 3 is not checked, because it is sick, and does not answer this machine in time.", "",
		},
		"its certificate is wrong, too": {
			func(s *admin.ClusterState, _ *admin.Partition) {
				s.Unreachable = []journal.Unreachable{{From: 1, To: 3, FromAddress: "a", ToAddress: "c", Since: since, Handshake: "expired"}}
			},
			`critical: Broker 1 (a) cannot connect to broker 3 (c), although both run, since 1970-01-01 00:00:00 UTC. The error is "expired".` + "\n" + sick, "",
		},
		"only a link is slow": {func(s *admin.ClusterState, p *admin.Partition) {
			s.Sick, s.Silences, p.Leader = nil, []journal.Silence{slow(3, 1), slow(1, 3)}, 3
		}, "warning: The link between brokers 1 and 3 has been much slower than their other links since 1970-01-01 00:00:00 UTC.", ""},
		"one witness is alone": {func(s *admin.ClusterState, p *admin.Partition) {
			s.Sick, s.Silences, p.Leader = nil, []journal.Silence{slow(1, 3)}, 3
		}, "note: Broker 3 has seemed slow to broker 1 since 1970-01-01 00:00:00 UTC: its large answers are late, or do not arrive. " +
			"Too few brokers agree to call it sick.", ""},
		"its report outlasts the symptom": {func(s *admin.ClusterState, p *admin.Partition) {
			s.Sick, s.Silences, p.Leader = nil, []journal.Silence{slow(1, 3)}, 3
			s.Silences[0].Until = since.Add(time.Minute)
		}, "", ""},
	} {
		s := &admin.ClusterState{
			Brokers: []int32{1, 2, 3}, Controller: 1, Members: ensemble(),
			Metadata: kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1}, {NodeID: 2}, {NodeID: 3}}},
			Topics: []admin.Topic{{Name: "t", MinInSync: 2, Partitions: []admin.Partition{
				{Topic: "t", Leader: 1, Replicas: []int32{3, 1, 2}, InSync: []int32{1, 2, 3}},
			}}},
			Sick:     journal.Sickness{{Broker: 3, Since: since, Witnesses: []cluster.BrokerID{1, 2}, Symptom: journal.LateProbes}},
			Silences: []journal.Silence{slow(1, 3), slow(2, 3)},
		}
		test.change(s, &s.Topics[0].Partitions[0])
		found := Diagnose(s)
		if got := texts(found); got != test.want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, test.want)
		} else if test.remedy != "" && !strings.HasPrefix(found[len(found)-1].Remedy, test.remedy) {
			t.Errorf("%s: the remedy is %q", name, found[len(found)-1].Remedy)
		}
	}
}
