package apache

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/platform/vfs"
)

func TestBackup(t *testing.T) {
	m, err := Load(vfs.OS(), testdata, testdata, false)
	if err != nil {
		t.Fatal(err)
	}
	frozen := m.Freeze()
	defer frozen.Close()
	var file bytes.Buffer
	if err := WriteSnapshot(&file, frozen); err != nil {
		t.Fatal(err)
	}
	if back, _, err := Unpack(file.Bytes()); err != nil || back.Checksum() != m.Checksum() {
		t.Fatalf("the backup has another state: %v", err)
	}
	if last, err := LastOfBackup(bytes.NewReader(file.Bytes()), int64(file.Len())); last != m.LastZxid() {
		t.Errorf("zxid %d, %v", last, err)
	}
	refusesParts(t, file.Bytes())
}

// backup.snappy is from the admin server of a new ensemble of Apache ZooKeeper 3.9.5.
func TestCompressedBackupOfApache(t *testing.T) {
	file, err := os.ReadFile(filepath.Join(testdata, "backup.snappy"))
	if err != nil {
		t.Fatal(err)
	}
	if m, _, err := Unpack(file); err != nil || m.LastZxid() != 1<<32 || m.NodeCount() != 5 {
		t.Fatalf("%+v, %v", m, err)
	}
	refusesParts(t, file)
}

func refusesParts(t *testing.T, file []byte) {
	t.Helper()
	for size := range file {
		if _, _, err := Unpack(file[:size]); err == nil {
			t.Errorf("%d of %d bytes are taken for a backup", size, len(file))
		}
	}
}

func TestLogWithoutSnapshot(t *testing.T) {
	empty := t.TempDir()
	if err := os.Mkdir(filepath.Join(empty, versionDir), 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(vfs.OS(), empty, testdata, false); err == nil || !strings.Contains(err.Error(), "snapshot.trust.empty") {
		t.Errorf("without trust: %v", err)
	}
	m, err := Load(vfs.OS(), empty, testdata, true)
	if err != nil {
		t.Fatal(err)
	}
	if want, _, _ := strings.Cut(strings.TrimSpace(tree), "/zookeeper"); !strings.HasPrefix(describe(m), want) {
		t.Errorf("got\n%s", describe(m))
	}
}
