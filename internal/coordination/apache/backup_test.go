package apache

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/platform/vfs"
)

func TestBackup(t *testing.T) {
	m, err := Load(vfs.OS(), testdata, testdata, false)
	must.NoError(t, err)
	frozen := m.Freeze()
	defer frozen.Close()
	var file bytes.Buffer
	must.NoError(t, WriteSnapshot(&file, frozen, []byte("server.1=a:1:2")))
	if back, err := Unpack(file.Bytes()); err != nil || back.State.Checksum() != m.Checksum() || back.Members != "server.1=a:1:2" {
		t.Fatalf("the backup has another state, or other members: %v", err)
	}
	if last, err := LastOfBackup(bytes.NewReader(file.Bytes()), int64(file.Len())); last != m.LastZxid() {
		t.Errorf("zxid %d, %v", last, err)
	}
	refusesParts(t, file.Bytes())
}

// backup.snappy is from the admin server of a new ensemble of Apache ZooKeeper 3.9.5.
func TestCompressedBackupOfApache(t *testing.T) {
	file, err := os.ReadFile(filepath.Join(testdata, "backup.snappy"))
	must.NoError(t, err)
	if b, err := Unpack(file); err != nil || b.State.LastZxid() != 1<<32 || b.State.NodeCount() != 5 || !strings.HasPrefix(b.Members, "server.") {
		t.Fatalf("%+v, %v", b, err)
	}
	refusesParts(t, file)
}

func refusesParts(t *testing.T, file []byte) {
	t.Helper()
	for size := range file {
		if _, err := Unpack(file[:size]); err == nil {
			t.Errorf("%d of %d bytes are taken for a backup", size, len(file))
		}
	}
}

func TestLogWithoutSnapshot(t *testing.T) {
	empty := t.TempDir()
	must.NoError(t, os.Mkdir(filepath.Join(empty, versionDir), 0o755))
	later := t.TempDir() // its log does not begin with the first transaction
	must.NoError(t, os.CopyFS(later, os.DirFS(testdata)))
	must.NoError(t, os.Remove(filepath.Join(later, versionDir, "log.1")))
	if _, err := Load(vfs.OS(), empty, later, true); err == nil || !strings.Contains(err.Error(), "missing") {
		t.Errorf("with trust: %v", err)
	}
	if _, err := Load(vfs.OS(), empty, later, false); err == nil || !strings.Contains(err.Error(), "snapshot.trust.empty") {
		t.Errorf("without trust: %v", err)
	}
	m, err := Load(vfs.OS(), empty, testdata, false)
	must.NoError(t, err)
	if want, _, _ := strings.Cut(strings.TrimSpace(tree), "/zookeeper"); !strings.HasPrefix(describe(m), want) {
		t.Errorf("got\n%s", describe(m))
	}
}

func TestABackupAsTheFirstSnapshotNeedsARestore(t *testing.T) {
	m, err := Load(vfs.OS(), testdata, testdata, false)
	must.NoError(t, err)
	frozen := m.Freeze()
	defer frozen.Close()
	var file bytes.Buffer
	must.NoError(t, WriteSnapshot(&file, frozen, nil))
	disk := vfs.NewMem()
	must.NoError(t, disk.MkdirAll("/data/version-2"))
	must.NoError(t, vfs.WriteFile(disk, "/data/version-2/snapshot.0", file.Bytes(), false))
	for _, logs := range []string{"without a log", "with an empty log"} {
		if _, err := Load(disk, "/data", "/data", false); err == nil || !strings.Contains(err.Error(), "understudy coordinator restore") {
			t.Errorf("%s: %v", logs, err)
		}
		must.NoError(t, vfs.WriteFile(disk, "/data/version-2/log.1", nil, false))
	}
}
