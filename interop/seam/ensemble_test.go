package seam

import (
	"fmt"
	"slices"
	"testing"

	"understudy/internal/checks/harness"
)

// TestOurEnsembleContinuesApacheZooKeeper replaces an Apache ZooKeeper ensemble under running
// brokers of both kinds, by the steps in docs/migration.md. The brokers keep their sessions, so the
// clients notice nothing.
func TestOurEnsembleContinuesApacheZooKeeper(t *testing.T) {
	s := setUp(t, cast{
		ensemble: apache, brokers: []kind{apache, ours, ours},
		properties: map[string]string{"zookeeper.session.timeout.ms": "30000"},
		zooCfg:     map[string]string{"maxSessionTimeout": "30000"},
	})
	s.open(t, 1)
	s.begin(t, 1)
	registrations := s.registrations(t)

	for _, node := range s.Members {
		harness.Stop(t, node)
		node.Use(s.program(ours))
	}
	harness.Start(t, s.Members...)
	s.settle(t)
	if now := s.registrations(t); !slices.Equal(now, registrations) {
		t.Errorf("brokers registered again: %v, before %v", now, registrations)
	}
	s.kill(t, s.broker(2))
	s.restart(t, s.broker(2))
	s.settle(t)
	s.finish(t)
	s.deleteTopic(t)
}

// registrations returns the zxids at which the brokers registered, in the order of their ids.
func (s *stage) registrations(t *testing.T) (zxids []int64) {
	t.Helper()
	for _, node := range s.Brokers {
		_, stat, err := s.zk.Get(fmt.Sprint("/brokers/ids/", node.ID))
		if err != nil {
			t.Fatal(err)
		}
		zxids = append(zxids, stat.Czxid)
	}
	return zxids
}
