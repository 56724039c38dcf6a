package verify

import (
	"testing"
)

// TestZooKeeperUnderKills kills the servers of an ensemble one at a time, the leader included.
//
// On a busy machine, Apache's side can be not-linearizable. Its leader treats a sync as a read (its CommitProcessor
// has no matchSyncs), so the next read can miss a write that a follower has just acknowledged.
func TestZooKeeperUnderKills(t *testing.T) {
	t.Parallel()
	for _, kind := range []kind{apache, ours} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			var limits map[string]string
			if kind == apache { // a JVM that does not catch up within the limits is dropped, and begins again
				limits = map[string]string{"initLimit": "120", "syncLimit": "20"}
			}
			f := servers(t, kind, 3, nil, limits)
			start(t, f.Members...)
			r := launch(t, "zookeeper", f.ZooKeeperConnect(), "--duration", "10m", "--session-timeout", "2s", "--out", t.TempDir())
			r.strike(t, f.Members...)
			r.finish(t)
			r.expect(t, 0)
		})
	}
}
