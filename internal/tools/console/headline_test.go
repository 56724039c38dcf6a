package console

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/doctor"
)

func TestHeadline(t *testing.T) {
	const down = "Broker 3 is down since 2020-01-01 05:58:30. "
	quorum := doctor.Finding{Severity: doctor.Critical, Problem: "No quorum.", Remedy: "Start the coordinators."}
	const safe = "Nothing written with acks=all is lost; 1 partition is under-replicated.|With acks=1, the last records of a leader that went down may be lost."
	const unknown = "|Whether acknowledged records are lost is not known: "
	loss := doctor.Finding{Severity: doctor.Warning, Kind: doctor.RecordsLost}
	for _, test := range []struct {
		name, unclean string
		leader        int32
		more          doctor.Findings
		doubt, want   string
	}{
		{"under-replicated", "false", 1, nil, "", "warning|" + down + safe + "||Start it."},
		{"unclean elections", "true", 1, nil, "", "warning|" + down + "1 partition is under-replicated." + unknown + "unclean"},
		{"no proof", "false", 1, nil, "no journal", "warning|" + down + "1 partition is under-replicated." + unknown + "no journal."},
		{"a loss", "false", 1, doctor.Findings{loss}, "", "warning|" + down + "Acknowledged records may be lost; "},
		{"no leader", "false", -1, nil, "", "bad|" + down + "1 partition has no leader." + unknown},
		{"something worse", "false", 1, doctor.Findings{quorum}, "", "bad|" + down + safe + "|No quorum.|Start the coordinators."},
	} {
		s := &clusterView{downSince: map[int32]time.Time{3: time.Date(2020, 1, 1, 5, 58, 30, 0, time.UTC)}, ClusterState: &admin.ClusterState{
			Brokers: []int32{1}, Metadata: kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1}}},
			Topics: []admin.Topic{{
				Name: "plays", Settings: map[string]string{"unclean.leader.election.enable": test.unclean},
				Partitions: []admin.Partition{{Topic: "plays", Leader: test.leader, Replicas: []int32{3, 1}, InSync: []int32{1}}},
			}},
		}}
		s.health = &health{}
		s.derive()
		h := s.headline(test.more, test.doubt)
		if got := strings.Join([]string{h.Class, h.Text, h.Records, h.Problem, h.Remedy}, "|"); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: %s", test.name, got)
		}
	}
}

func TestHeadlineBeforeTheChecks(t *testing.T) {
	s := &clusterView{ClusterState: &admin.ClusterState{Brokers: []int32{1}, Metadata: kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1}}}}}
	s.derive()
	if h := s.headline(nil, ""); !strings.Contains(h.Records, "not been examined") {
		t.Errorf("before: %+v", h)
	}
	s.health = &health{}
	if h := s.headline(nil, ""); h.Records != "" {
		t.Errorf("after: %+v", h)
	}
}

func TestASickBrokerIsTheHeadline(t *testing.T) {
	ofBrokers := journal.Sickness{{Broker: 2, Symptom: journal.SlowDisk}}
	ofEnsemble := journal.Sickness{{Broker: 2, Symptom: journal.SlowDisk, Until: time.Date(2020, 1, 1, 6, 0, 0, 0, time.UTC)}}
	s := &clusterView{health: &health{}, ClusterState: &admin.ClusterState{
		Brokers: []int32{1, 2}, Metadata: kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1}, {NodeID: 2}}}, Sick: ofBrokers,
	}}
	s.derive()
	if s.brokers[0].Sick || !s.brokers[1].Sick {
		t.Errorf("%+v", s.brokers)
	}
	for want, more := range map[string]doctor.Findings{ofBrokers[0].String(): nil, ofEnsemble[0].String(): doctor.CheckSick(ofEnsemble)} {
		if h := s.headline(more, ""); h.Class != "warning" || h.Text != want || !strings.HasPrefix(h.Remedy, "Check its disks.") || len(h.Others) > 0 {
			t.Errorf("%+v", h)
		}
	}
}
