package web

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"understudy/internal/admin"
)

func TestHeadline(t *testing.T) {
	const down = "Broker 3 is down since 2020-01-01 05:58:30. "
	quorum := admin.Finding{Severity: admin.Critical, Problem: "No quorum.", Remedy: "Start the coordinators."}
	for _, test := range []struct {
		name, unclean string
		leader        int32
		more          admin.Findings
		want          string
	}{
		{"a copy less", "false", 1, nil, "warning|" + down + "Nothing is lost; 1 partition has a copy less.||Start it."},
		{"no promise with unclean elections", "true", 1, nil, "warning|" + down + "1 partition has a copy less.||Start it."},
		{"no leader", "false", -1, nil, "bad|" + down + "1 partition has no leader.|Partitions without a leader"},
		{"something worse", "false", 1, admin.Findings{quorum}, "bad|" + down + "Nothing is lost; 1 partition has a copy less.|No quorum.|Start the coordinators."},
	} {
		s := &clusterSnapshot{downSince: map[int32]time.Time{3: time.Date(2020, 1, 1, 5, 58, 30, 0, time.UTC)}, ClusterState: &admin.ClusterState{
			Brokers: []int32{1}, Metadata: kadm.Metadata{Brokers: kadm.BrokerDetails{{NodeID: 1}}},
			Topics: []admin.Topic{{
				Name: "plays", Settings: map[string]string{"unclean.leader.election.enable": test.unclean},
				Partitions: []admin.Partition{{Topic: "plays", Leader: test.leader, Replicas: []int32{3, 1}, InSync: []int32{1}}},
			}},
		}}
		s.derive()
		h := s.headline(test.more, nil)
		if got := strings.Join([]string{h.Class, h.Text, h.Detail, h.Remedy}, "|"); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: %s", test.name, got)
		}
	}
}
