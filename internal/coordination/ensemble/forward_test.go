package ensemble

import (
	"slices"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/znode"
)

func TestSnapshotDropsTheRequestsThatItIncludes(t *testing.T) {
	f := newForwarder(1, 1)
	for token := range 4 {
		must.NoError(t, f.add(znode.Request{}, token+1))
	}
	if dropped := f.skipTo(3); !slices.Equal(dropped, []any{1, 2}) {
		t.Errorf("a snapshot with two requests drops %v", dropped)
	}
}

// Two processes of a member with a slow clock find the same incarnation in the tree.
func TestRaisedIncarnationsDiffer(t *testing.T) {
	const known = 100
	raised := func(started uint64) uint64 {
		f := newForwarder(1, started)
		if !f.raiseIncarnation(known, started) || f.incarnation <= known {
			t.Fatalf("incarnation %d is not above %d", f.incarnation, known)
		}
		return f.incarnation
	}
	if first := raised(5); raised(6) == first {
		t.Errorf("both have the incarnation %d", first)
	}
}

// withPendingRequest returns a follower whose only request has not reached the leader.
func withPendingRequest(t *testing.T) (m *Stepped, batch znode.Batch) {
	c := newSteppedCluster(t)
	m = c.members[c.awaitLeader(t).config.ID%3]
	m.Submit(znode.Request{Kind: znode.KindCreateSession, Session: 1, Password: testPassword, TimeoutMs: 1000}, nil)
	m.Round(false)
	batch, _ = m.forward.batch(1)
	return m, batch
}

func TestRequestOfAnEarlierProcessAnswersNone(t *testing.T) {
	m, batch := withPendingRequest(t)
	batch.Incarnation--
	m.applier.applyBatch(m.loop.term, &batch)
	if _, pending := m.Pending(); pending != 1 {
		t.Error("the request of this process has the outcome of another")
	}
}

func TestGapSendsRequestsAgain(t *testing.T) {
	m, batch := withPendingRequest(t)
	sent := m.loop.cursor.next
	batch.FirstSequence++
	m.applier.applyBatch(m.loop.term, &batch)
	if m.loop.takeEvents(); sent != 2 || m.loop.cursor.next != 1 {
		t.Errorf("the next request was %d, and is %d after the gap", sent, m.loop.cursor.next)
	}
}
