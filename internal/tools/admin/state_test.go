package admin

import (
	"testing"

	"understudy/internal/streaming/journal"
)

// The session of broker 1 has ended while the command waited for it, and broker 2 has returned.
func TestABrokerWithoutAnAnswerStaysUnresponsive(t *testing.T) {
	s := ClusterState{Unresponsive: journal.Verdict{{Broker: 1}, {Broker: 2}}, Unanswered: map[int32]error{1: errNoAnswer}}
	s.renewVerdict(journal.Verdict{{Broker: 3}})
	if len(s.Unresponsive) != 2 || s.Replaced(1) == nil || s.Replaced(3) == nil {
		t.Errorf("got %+v", s.Unresponsive)
	}
}
