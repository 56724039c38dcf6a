package ensemble

import (
	"os"
	"path/filepath"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/znode"
)

// copyOf copies the data directory of a member that does not run.
func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	must.NoError(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

func (c *cluster) killAll() {
	for id := range c.configs {
		c.kill(id)
	}
}

func (c *cluster) startAll() {
	for id := range c.configs {
		c.start(id)
	}
}

// startOn starts a member on another directory.
func (c *cluster) startOn(id znode.MemberID, dir string) *node {
	config := c.configs[id]
	config.Dir = dir
	c.configs[id] = config
	return c.start(id)
}

// refused waits until a member was refused, and checks that it took no part.
func (c *cluster) refused(n *node) {
	c.t.Helper()
	n.until(c.t, "the member is refused", func() bool { return n.logged["ensemble member not reached"] > 0 })
	if n.Serving() {
		c.t.Error("a member with a copied directory takes part")
	}
}

// TestMembersOfAClonedEnsemble: an ensemble and its copy have counted the same terms and entries since
// they were separated. A member of the copy that comes to the original one must not mix with it.
func TestMembersOfAClonedEnsemble(t *testing.T) {
	longtest.Slow(t)
	original := newCluster(t, 3)
	original.write(original.leader(), original.leader().session(t, 1, longTimeout, 0), 0, 5)
	original.killAll()
	clone := newCluster(t, 3, func(config *Config) { config.Dir = copyOf(t, original.configs[config.ID].Dir) })
	clone.write(clone.leader(), clone.leader().session(t, 2, longTimeout, 0), 10, 15)
	clone.agree()
	clone.killAll()

	original.startAll()
	original.write(original.leader(), original.leader().session(t, 3, longTimeout, 0), 20, 25)
	original.agree()
	original.kill(2)
	original.refused(original.startOn(2, clone.configs[2].Dir))
	original.kill(2)
	original.agree()

	clone.startAll()
	clone.agree()
	clone.members[2].View(func(m *znode.Machine) {
		_, own := m.Session(2)
		if _, foreign := m.Session(3); !own || foreign {
			t.Errorf("the stray member has the clone's session: %v, and the original's: %v", own, foreign)
		}
	})
}

// TestOlderCopyOfADirectory: a member gets back its own directory from before its last start. It has
// forgotten votes and acknowledgements, so the others refuse it. With an empty directory it returns.
func TestOlderCopyOfADirectory(t *testing.T) {
	longtest.Slow(t)
	c := newCluster(t, 3)
	c.agree()
	c.kill(2)
	old := copyOf(t, c.configs[2].Dir)
	c.start(2)
	c.agree()
	c.kill(2)
	c.refused(c.startOn(2, old))
	c.kill(2)
	c.startOn(2, t.TempDir())
	c.agree()
}
