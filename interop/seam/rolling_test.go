package seam

import (
	"testing"

	"understudy/internal/tools/fleet"
)

// TestRollingReplacement replaces each of Apache's brokers by one of ours under load, and back
// again. It stops a broker cleanly, and starts the other kind in its directory with the same
// server.properties. The clients notice nothing and are not reconfigured.
func TestRollingReplacement(t *testing.T) {
	s := setUp(t, cast{ensemble: apache, members: 1, brokers: []kind{apache, apache, apache}})
	s.open(t, 1)
	s.begin(t, 1)
	for _, to := range []kind{ours, apache} {
		for _, node := range s.Brokers {
			s.replace(t, node, to)
		}
		// When the last broker of a kind stops, a broker of the other kind becomes the controller.
		s.expectController(t, to)
		s.sameDescription(t)
	}
	s.finish(t)
	s.sameLogs(t)
	s.deleteTopic(t)
}

// replace stops a broker, and starts one of another kind on its files.
func (s *stage) replace(t *testing.T, node *fleet.Node, to kind) {
	t.Helper()
	s.shutDown(t, node)
	s.kinds[node.ID] = to
	node.Use(s.program(to))
	s.restart(t, node)
	s.settle(t)
}
