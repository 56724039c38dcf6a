package zookeeper

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/tools/admin"
)

// TestApacheStartsWithBackup gives Apache's server a backup of ours. Clients must read the same bytes.
func TestApacheStartsWithBackup(t *testing.T) {
	theirs := foreign.Apache(t)
	ctx := harness.Limited(t)
	node := harness.StartFleet(t, coordinators(nil, 1, map[string]string{
		"maxSessionTimeout": fmt.Sprint(longTimeout), "extendedTypesEnabled": "true", "znode.container.checkIntervalMs": "3600000",
	})).Members[0]
	client := connectTo(ctx, t, node)
	guarded := zkclient.Create("/a/guarded", []byte{}, zkclient.Persistent)
	guarded.ACL = jute.ReadOnlyACL
	var reads []zkclient.Op
	for _, op := range []zkclient.Op{
		zkclient.Create("/a", nil, zkclient.Persistent), guarded, zkclient.CreateEphemeral("/a/ü", []byte("e")),
		zkclient.CreateContainer("/container", nil), zkclient.CreateTTL("/ttl", nil, false, time.Hour), zkclient.SetData("/ttl", []byte("t"), 0),
		zkclient.Create("/a/gone", nil, zkclient.Persistent), zkclient.Delete("/a/gone", 0),
	} {
		if err := client.Do(ctx, op).Err; err != nil {
			t.Fatal(op.Path, err)
		}
		reads = append(reads, zkclient.GetData(op.Path, false), zkclient.GetACL(op.Path))
	}
	want := client.DoAll(ctx, reads)
	var backup bytes.Buffer
	if _, err := admin.BackUpZnodes(ctx, client, &backup); err != nil {
		t.Fatal(err)
	}
	client.Abandon()
	node.Kill()
	file := filepath.Join(node.DataDir(), "version-2", fmt.Sprintf("snapshot.%x", int64(want[0].Zxid)))
	node.Use(theirs)
	if err := errors.Join(os.Mkdir(filepath.Dir(file), 0o755), os.WriteFile(file, backup.Bytes(), 0o600), node.Start(ctx)); err != nil {
		t.Fatal(err)
	}
	for i, got := range connectTo(ctx, t, node).DoAll(ctx, reads) {
		if got.Zxid = want[i].Zxid; fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", want[i]) {
			t.Errorf("%s\nours:   %+v\nApache: %+v", reads[i].Path, want[i], got)
		}
	}
}
