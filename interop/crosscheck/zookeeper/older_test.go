package zookeeper

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/fleet"
)

// TestOlderServersAreTakenOverAndGivenBack follows docs/migration.md with killed servers and their unchanged zoo.cfg.
func TestOlderServersAreTakenOverAndGivenBack(t *testing.T) {
	longtest.Require(t)
	for _, old := range []olderServers{
		{"3.4.6", 1, true}, {"3.4.14", 1, false}, {"3.4.14", 3, false}, {"3.4.14", 3, true},
		{"3.5.10", 3, true}, {"3.6.4", 3, true}, {"3.7.2", 1, true}, {"3.8.4", 3, true},
	} {
		t.Run(fmt.Sprintf("%s,members=%d,snapshots=%v", old.version, old.members, old.snapshots), func(t *testing.T) {
			theirs := foreign.OlderZooKeeper(t, old.version)
			f := old.start(t, theirs)
			client := connectTo(harness.Limited(t), t, f.Members[0])
			fill(t, client, "/theirs")
			old.checkTakeover(t, f)
			want := treeOf(t, client)

			f.KillAll()
			startWith(t, f, fleet.Understudy(program, ""))
			sameTrees(t, f, want)
			harness.Until(t, "the session continues", func() error { return client.Do(t.Context(), zkclient.Sync("/")).Err })
			fill(t, client, "/ours")
			want = treeOf(t, client)

			giveBack(t, f)
			startWith(t, f, theirs)
			sameTrees(t, f, want)
			fill(t, connectTo(harness.Limited(t), t, f.Members[0]), "/again")
		})
	}
}

type olderServers struct {
	version   string
	members   int
	snapshots bool // otherwise, 3.4 has only its log
}

func (o olderServers) start(t *testing.T, theirs *fleet.Program) *fleet.Fleet {
	keys := map[string]string{"initLimit": "120", "syncLimit": "120", "preAllocSize": "64"}
	if o.snapshots {
		keys["snapCount"] = "50"
	}
	f := harness.NewFleet(t, coordinators(theirs, o.members, keys))
	for _, node := range f.Members {
		text := harness.ReadFile(t, filepath.Join(node.Dir(), "zoo.cfg"))
		harness.WriteFile(t, node.Dir(), "zoo.cfg", strings.Replace(text, "4lw.commands.whitelist=*\n", "", 1))
	}
	harness.Start(t, f.Members...)
	return f
}

// checkTakeover runs the check on each member, and follows its advice.
func (o olderServers) checkTakeover(t *testing.T, f *fleet.Fleet) {
	onlyLogs := 0
	for _, node := range f.Members {
		check := func() *exec.Cmd {
			return exec.CommandContext(harness.Limited(t), program,
				"coordinator", "takeover", f.ZooKeeperConnect(), "--config", filepath.Join(node.Dir(), "zoo.cfg"))
		}
		snapshots, err := filepath.Glob(filepath.Join(node.DataDir(), "version-2", "snapshot.*"))
		must.NoError(t, err)
		if len(snapshots) == 0 {
			onlyLogs++
		}
		if len(snapshots) == 0 && o.members > 1 {
			if said, err := check().CombinedOutput(); err == nil || !strings.Contains(string(said), "snapshot.trust.empty=true") {
				t.Fatalf("%s has no snapshot: %s, %v", node.Name, said, err)
			}
			must.NoError(t, node.Set("snapshot.trust.empty", "true"))
		}
		said := harness.CombinedOutput(t, check())
		if warned := regexp.MustCompile(`4lw.commands.whitelist=\S*mntr,ruok`).MatchString(said); warned != strings.HasPrefix(o.version, "3.4.") {
			t.Errorf("only 3.4 answers without a whitelist:\n%s", said)
		}
	}
	if o.snapshots != (onlyLogs == 0) {
		t.Fatalf("%d members have no snapshot", onlyLogs)
	}
}

// fill makes each kind of transaction that 3.4 has.
func fill(t *testing.T, client *zkclient.Client, root string) {
	t.Helper()
	ops := []zkclient.Op{zkclient.Create(root, nil, zkclient.Persistent)}
	for i := range 20 {
		at := fmt.Sprint(root, "/", i)
		ops = append(ops,
			zkclient.Create(at, []byte{}, zkclient.Persistent), zkclient.CreateEphemeral(at+"/ü", []byte("alive")),
			zkclient.Multi(zkclient.Create(at+"/gone", nil, zkclient.Persistent), zkclient.SetData(at, []byte(at), 0)),
			zkclient.Delete(at+"/gone", 0), zkclient.SetData(root, []byte(at), -1), zkclient.SetACL(at, jute.ReadOnlyACL, 0))
	}
	for _, op := range ops {
		must.NoError(t, client.Do(harness.Limited(t), op).Err)
	}
}

// treeOf returns the data, Stat and ACL of the znodes that clients have made.
func treeOf(t *testing.T, client *zkclient.Client) map[string]string {
	t.Helper()
	must.NoError(t, client.Do(harness.Limited(t), zkclient.Sync("/")).Err)
	tree := map[string]string{}
	for next := []string{"/"}; len(next) > 0; next = next[1:] {
		at := next[0]
		read := client.DoAll(harness.Limited(t), []zkclient.Op{zkclient.GetData(at, false), zkclient.GetACL(at), zkclient.Children(at, false)})
		for _, result := range read {
			must.NoError(t, result.Err)
		}
		tree[at] = fmt.Sprintf("%#v %+v %v", read[0].Data, read[0].Stat, read[1].ACL)
		for _, child := range read[2].Children {
			if child != "zookeeper" {
				next = append(next, path.Join(at, child))
			}
		}
	}
	return tree
}

func sameTrees(t *testing.T, f *fleet.Fleet, want map[string]string) {
	t.Helper()
	for _, node := range f.Members {
		got := treeOf(t, connectTo(harness.Limited(t), t, node))
		all := maps.Clone(got)
		maps.Copy(all, want)
		for at := range all {
			if got[at] != want[at] {
				t.Fatalf("%s of %s: %s\ngot  %s\nwant %s", node.Name, node.Program().Name, at, got[at], want[at])
			}
		}
	}
}

func startWith(t *testing.T, f *fleet.Fleet, kind *fleet.Program) {
	t.Helper()
	for _, node := range f.Members {
		node.Use(kind)
	}
	harness.Start(t, f.Members...)
}

// giveBack stops the coordinators, and leaves a backup as the only file of Apache's servers.
func giveBack(t *testing.T, f *fleet.Fleet) {
	t.Helper()
	backup := filepath.Join(t.TempDir(), "backup")
	said := harness.CombinedOutput(t, exec.CommandContext(harness.Limited(t), program, "znode", "--zookeeper", f.Members[0].Addr, "backup", backup))
	name := regexp.MustCompile(`snapshot\.[0-9a-f]+`).FindString(said)
	f.KillAll()
	for _, node := range f.Members {
		dir := filepath.Join(node.DataDir(), "version-2")
		must.NoError(t, os.RemoveAll(dir))
		harness.WriteFile(t, dir, name, harness.ReadFile(t, backup))
	}
}
