package ensemble

import (
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
)

// Observers serve clients, and count for no majority.
func TestObservers(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newCluster(t, 5, func(config *Config) { config.Observers = []znode.MemberID{4, 5} })
	c.agree()
	observer := c.members[4]
	if s := observer.Status(); s.Mode != ModeObserver || s.Members != 5 || s.Voters != 3 {
		t.Fatalf("the observer's status: %+v", s)
	}
	generation := observer.session(t, 7, time.Minute, 0)
	if o := await(t, observer.submit(create(7, generation, "/written", "through an observer", 0))); o.Code != jute.OK {
		t.Fatalf("a write through the observer: %+v", o)
	}
	c.agree()

	// A new leader is a voter, whoever is left.
	c.kill(c.leader().config.ID)
	leader := c.leader()
	if leader.config.ID > 3 {
		t.Fatalf("member %d leads, and is an observer", leader.config.ID)
	}
	c.agree()
	if s := leader.Status(); s.SyncedObservers != 2 || s.SyncedFollowers != 1 || s.Followers != 3 {
		t.Errorf("the leader's status: %+v", s)
	}

	// One voter and two observers are three of five members, and no quorum.
	c.kill(leader.config.ID)
	for _, m := range c.members {
		m.until(t, "the quorum is lost", func() bool { return !m.serves })
	}
}

// A leader that has stepped down keeps its connections, and only stops sending heartbeats.
func TestObserverNoticesThatItsLeaderHasNoQuorum(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newCluster(t, 3, func(config *Config) { config.Observers = []znode.MemberID{3} })
	c.agree()
	observer, other := c.members[3], 3-c.leader().config.ID
	observer.until(t, "it serves", func() bool { return observer.serves })
	c.kill(other)
	observer.until(t, "the quorum is lost", func() bool { return !observer.serves })
	c.start(other)
	observer.until(t, "it serves again", func() bool { return observer.serves })
}
