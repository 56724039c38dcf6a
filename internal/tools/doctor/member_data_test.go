package doctor

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/wal"
	"understudy/internal/platform/vfs"
)

func openMember(dir string) (*wal.Log, error) {
	return wal.Open(wal.Options{Dir: dir, FS: vfs.OS(), Identity: wal.Identity{Member: 1, Members: []uint64{1}}, SegmentBytes: 1000, Stepped: true})
}

// stoppedMember returns a dataDir with a snapshot, and the segments 2 to 5.
func stoppedMember(t *testing.T) string {
	dir := t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(dir, "myid"), []byte("1"), 0o600))
	log, err := openMember(dir)
	must.NoError(t, err)
	for i := range uint64(5) {
		must.NoError(t, log.Append([]wal.Write{{Entries: []*pb.Entry{{Index: new(i + 1), Term: new(uint64(1)), Data: make([]byte, 600)}}}}))
	}
	must.NoError(t, log.SaveSnapshot(wal.SnapshotID{Index: 1, Term: 1}, func(io.Writer) error { return nil }))
	must.NoError(t, log.Compact(1))
	must.NoError(t, log.Close())
	return dir
}

func TestDoctorNamesWhatAMemberLacks(t *testing.T) {
	for removed, want := range map[string]string{
		"":                         "",
		"log/end log/owner":        "",
		"log/*.wal":                "all files of the log are missing",
		"log":                      "all files of the log are missing",
		"log/*.wal *.json":         "all files of the log are missing",
		"log/*3.wal":               "the segment is missing",
		"log/*5.wal":               "the log has lost its end",
		"snapshot/*":               "a snapshot is missing",
		"snapshot":                 "a snapshot is missing",
		wal.IdentityFile:           "holds a log but no " + wal.IdentityFile,
		wal.IdentityFile + " myid": "holds a log but no " + wal.IdentityFile,
	} {
		dir := stoppedMember(t)
		for pattern := range strings.FieldsSeq(removed) {
			paths, _ := filepath.Glob(filepath.Join(escapeGlob(dir), pattern))
			for _, path := range paths {
				must.NoError(t, os.RemoveAll(path))
			}
		}
		found, err := DiagnoseData(dir, func(int64, int64) {})
		must.NoError(t, err)
		if got := texts(found); !strings.Contains(got, want) || strings.HasPrefix(got, "critical: ") != (want != "") {
			t.Errorf("without %s: got %q, want %q", removed, got, want)
		}
		log, err := openMember(dir)
		if err == nil {
			must.NoError(t, log.Close())
		}
		if (err == nil) != (want == "") {
			t.Errorf("without %s: the start returns %v", removed, err)
		}
	}
}
