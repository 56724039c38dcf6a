package apache

import (
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/platform/vfs"
)

// testdata was written by Apache ZooKeeper 3.9.5, which was killed twice: after the snapshot at zxid
// 0xb, and at the end. Before the end, the session of /parent/gone was closed.
const testdata = "testdata"

// tree describes each node: path, data, owner, czxid, mzxid, pzxid, version, cversion, aversion.
const tree = `
/ "" 0 0 0 11 0 6 0
/container "" 0 a a a 0 0 0
/last null 0 11 11 11 0 0 0
/live "here" session d d d 0 0 0
/multi "n" 0 e e e 1 0 0
/null null 0 5 5 5 0 0 0
/parent "" 0 6 6 10 0 5 0
/parent/n-0000000001 "2" 0 8 8 8 0 0 0
/plain "changed" 0 4 9 4 1 0 1
/zookeeper "" 0 0 0 0 0 -2 0
/zookeeper/config "" 0 0 0 0 0 0 -1
/zookeeper/quota "" 0 0 0 0 0 0 0
`

func TestLoad(t *testing.T) {
	m, err := Load(vfs.OS(), testdata, testdata, false)
	must.NoError(t, err)
	if got := describe(m); got != strings.TrimSpace(tree) {
		t.Errorf("got\n%s", got)
	}
	if m.LastZxid() != 0x11 || m.SessionCount() != 2 {
		t.Errorf("zxid %#x, %d sessions", int64(m.LastZxid()), m.SessionCount())
	}
}

func describe(m *znode.Machine) string {
	var lines []string
	var visit func(path string)
	visit = func(path string) {
		data, s, _ := m.GetData(path)
		text, owner := "null", "0"
		if data != nil {
			text = fmt.Sprintf("%q", data)
		}
		if s.EphemeralOwner != 0 {
			owner = "session"
		}
		lines = append(lines, fmt.Sprintf("%s %s %s %x %x %x %d %d %d", path, text, owner, int64(s.Czxid), int64(s.Mzxid), int64(s.Pzxid), s.Version, s.Cversion, s.Aversion))
		children, _ := m.Children(path)
		for _, child := range slices.Sorted(slices.Values(children)) {
			visit(strings.TrimSuffix(path, "/") + "/" + child)
		}
	}
	visit("/")
	return strings.Join(lines, "\n")
}

// TestPassword has what new java.util.Random(id ^ 0xB3415C00L).nextBytes returns.
func TestPassword(t *testing.T) {
	for id, want := range map[jute.SessionID]string{0: "f22acd4a97e69d6d20a49bb638eadb38", 0x1000abcdef12345: "e7702c0c2452d662998db73ba0a4f013"} {
		if got := hex.EncodeToString(password(id)); got != want {
			t.Errorf("%#x: %s", int64(id), got)
		}
	}
}

// TestDamage: an incomplete snapshot is replaced by the one before it. Damage in the log, and a
// missing part of it, are errors.
func TestDamage(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(files map[string][]byte)
		want   string // "": the same tree
	}{
		{"nothing", func(map[string][]byte) {}, ""},
		{"cut snapshot", func(files map[string][]byte) { files["snapshot.b"] = files["snapshot.b"][:900] }, ""},
		{"bit in a snapshot", func(files map[string][]byte) { files["snapshot.b"][400] ^= 1 }, ""},
		{"log without a header", func(files map[string][]byte) { files["log.12"] = nil }, ""},
		{"bit in the log", func(files map[string][]byte) { files["log.c"][100] ^= 1 }, "log.c: it is damaged: the checksum"},
		{"lost log", func(files map[string][]byte) { delete(files, "snapshot.b"); delete(files, "log.1") }, "a file of the log is missing"},
		{"no log", func(files map[string][]byte) { delete(files, "log.1"); delete(files, "log.c") }, "the log ends at 0x0: files of the log are missing"},
		{"old log", func(files map[string][]byte) { delete(files, "log.c"); files["log.1"] = files["log.1"][:300] }, "files of the log are missing"},
		{"no snapshot, and not the first log", func(files map[string][]byte) {
			delete(files, "snapshot.b")
			delete(files, "snapshot.0")
			delete(files, "log.1")
		}, "no complete snapshot"},
	} {
		files := map[string][]byte{}
		for _, name := range []string{"snapshot.0", "log.1", "snapshot.b", "log.c"} {
			files[name] = read(t, name)
		}
		c.change(files)
		m, err := Load(written(t, files), "/d", "/d", false)
		switch {
		case err != nil && (c.want == "" || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s: %v", c.name, err)
		case err == nil && (c.want != "" || describe(m) != strings.TrimSpace(tree)):
			t.Errorf("%s: got\n%s", c.name, describe(m))
		}
	}
}

func written(t *testing.T, files map[string][]byte) vfs.FS {
	t.Helper()
	fsys := vfs.NewMem()
	_ = fsys.MkdirAll("/d/version-2")
	for name, data := range files {
		f, err := fsys.Create("/d/version-2/" + name)
		if err == nil {
			_, err = f.Write(data)
		}
		must.NoError(t, err)
	}
	return fsys
}

// TestLast: files are recognised by the last transaction that they have, in the log or in a snapshot.
func TestLast(t *testing.T) {
	for _, c := range []struct {
		files []string
		want  jute.Zxid
	}{{[]string{"snapshot.0", "log.1"}, 0xb}, {[]string{"snapshot.0", "log.1", "snapshot.b", "log.c"}, 0x11}, {[]string{"snapshot.b"}, 0xb}, {nil, 0}} {
		files := map[string][]byte{}
		for _, name := range c.files {
			files[name] = read(t, name)
		}
		fsys := written(t, files)
		if got, err := Last(fsys, "/d", "/d"); got != c.want || err != nil || Has(fsys, "/d") != (len(files) > 0) {
			t.Errorf("%v: %#x, %v", c.files, int64(got), err)
		}
	}
}

// TestSnapshotWithoutLaterChanges: an empty file says that the log has nothing after the snapshot.
func TestSnapshotWithoutLaterChanges(t *testing.T) {
	m, err := Load(written(t, map[string][]byte{"snapshot.b": read(t, "snapshot.b"), "log.c": nil}), "/d", "/d", false)
	if err != nil || m.LastZxid() != 0xb {
		t.Errorf("%v, %v", m, err)
	}
}

func read(t testing.TB, name string) []byte {
	data, err := os.ReadFile(testdata + "/version-2/" + name)
	must.NoError(t, err)
	return data
}

// FuzzFiles reads damaged snapshots and logs. They must cause an error, or a state.
func FuzzFiles(f *testing.F) {
	f.Add(read(f, "snapshot.b"))
	f.Add(read(f, "log.c"))
	f.Fuzz(func(t *testing.T, data []byte) {
		s := newState(0xb)
		if err := s.readSnapshot(data); err != nil {
			s = newState(0xb)
			s.root.acl = jute.OpenACL
			if s.replay(data) != nil {
				return
			}
		}
		_, _ = s.machine()
	})
}
