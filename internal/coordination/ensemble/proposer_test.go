package ensemble

import (
	"testing"
	"time"
)

func TestTimesFollowACorrectedClock(t *testing.T) {
	c := begun(t, 1)
	m := c.members[0]
	session, _ := m.applier.machine.Session(1)
	for _, ahead := range []time.Duration{24 * time.Hour, 0} {
		wall, path := c.now.Add(ahead), "/"+ahead.String()
		m.loop.proposer.wall = func(time.Time) time.Time { return wall }
		m.Submit(create(1, session.Generation, path, "", 0), nil)
		c.run(t, func() bool { _, found := m.applier.machine.Exists(path); return found })
		if stat, _ := m.applier.machine.Exists(path); stat.Ctime != wall.UnixMilli() {
			t.Errorf("%s has the time %d, want %d", path, stat.Ctime, wall.UnixMilli())
		}
	}
}
