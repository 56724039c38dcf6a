package broker

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/registry"
)

func filesBelow(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var content []byte
			content, err = os.ReadFile(path)
			files[path] = string(content)
		}
		return err
	})
	must.NoError(t, err)
	return files
}

func TestStartStopsAtDataThatItCannotServeWhole(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	const tiered, local = `{"version":1,"config":{"remote.storage.enable":"true"}}`, `{"version":1,"config":{}}`
	topicConfig := registry.TopicConfigPath("t")
	for _, test := range []struct {
		name       string
		trace      string // a file in the log directory
		path, data string // a znode
		harmless   string // data with which the broker starts
		want       string
	}{
		{name: "the cache of remote indexes", trace: "remote-log-index-cache/x", path: topicConfig, data: tiered, harmless: local, want: "tiered"},
		{name: "a start before the first segment", trace: "log-start-offset-checkpoint", path: topicConfig, data: tiered, harmless: local, want: "tiered"},
		{name: "Confluent's tiers", trace: "log-start-offset-checkpoint", path: topicConfig, harmless: local, want: "confluent.tier.enable",
			data: `{"version":1,"config":{"confluent.tier.enable":"true"}}`},
		{name: "a KRaft controller", trace: "__cluster_metadata-0/quorum-state", path: registry.PathController, want: "KRaft",
			data: `{"version":2,"brokerid":3000,"timestamp":"1","kraftControllerEpoch":4}`},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newTestCluster(t, 1, nil)
			c.createTopic("t", 1, 1, nil)
			c.shutdown(1)
			logs := filepath.Join(c.dir, "1", "log")
			for _, suffix := range []string{".log", ".index", ".timeindex"} { // records 0 to 3999 are not here
				must.NoError(t, os.Rename(filepath.Join(logs, "t-0", "00000000000000000000"+suffix), filepath.Join(logs, "t-0", "00000000000000004000"+suffix)))
			}
			must.NoError(t, os.WriteFile(filepath.Join(logs, "t-0", "leader-epoch-checkpoint"), []byte("0\n1\n0 0\n"), 0o600))
			if test.trace != "" {
				must.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(logs, test.trace)), 0o700))
				must.NoError(t, os.WriteFile(filepath.Join(logs, test.trace), []byte("0\n1\nt 0 0\n"), 0o600))
			}
			znodes := c.znodes()
			set := func(data string) {
				_ = znodes.Do(t.Context(), zkclient.Delete(test.path, registry.AnyVersion)) // it may not exist
				if data != "" {
					must.NoError(t, znodes.Do(t.Context(), zkclient.Create(test.path, []byte(data), zkclient.Persistent)).Err)
				}
			}
			set(test.data)
			before := filesBelow(t, c.dir)
			if err := c.tryStart(1); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Fatalf("the start: %v, want an error about %s", err, test.want)
			}
			if after := filesBelow(t, c.dir); !maps.Equal(before, after) {
				t.Errorf("files before the start: %q\nafter it: %q", before, after)
			}
			set(test.harmless)
			c.start(1)
		})
	}
}

// Older instructions for the rollback of a migration to KRaft leave /migration behind.
func TestStartAfterAnAbandonedMigration(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	left := zkclient.Create(registry.PathMigration, []byte(`{"version":0,"kraft_metadata_offset":57}`), zkclient.Persistent)
	must.NoError(t, c.znodes().Do(t.Context(), left).Err)
	must.NoError(t, c.tryStart(2))
	c.shutdown(2)
	c.shutdown(1)
	must.NoError(t, c.tryStart(1)) // without any controller
	c.awaitAlive(1)
	c.createTopic("t", 1, 1, nil)
}
