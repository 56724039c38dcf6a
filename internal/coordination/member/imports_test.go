package member

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
)

// apacheFiles were written by Apache ZooKeeper: log.c has the creation of /last, after snapshot.b.
const apacheFiles = "../apache/testdata/version-2"

// layout builds a dataDir. Each line is "TARGET = FILE" of apacheFiles, or "TARGET" for a folder.
func layout(t *testing.T, dir string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		target, from, isFile := strings.Cut(line, " = ")
		target = filepath.Join(dir, target)
		if !isFile {
			must.NoError(t, os.MkdirAll(target, 0o755))
			continue
		}
		data, err := os.ReadFile(filepath.Join(apacheFiles, from))
		if err == nil {
			err = os.MkdirAll(filepath.Dir(target), 0o755)
		}
		if err == nil {
			err = os.WriteFile(target, data, 0o644)
		}
		must.NoError(t, err)
	}
}

func startup(folder string) []string {
	return []string{folder + "/snapshot.0 = snapshot.0", folder + "/log.1 = log.1"}
}

func later(folder string) []string {
	return []string{folder + "/snapshot.b = snapshot.b", folder + "/log.c = log.c"}
}

// nodes starts a single server and returns the nodes below the root that it has.
func nodes(t *testing.T, dir string, create ...string) (string, error) {
	t.Helper()
	c, err := Start(t.Context(), Config{DataDir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return "", err
	}
	defer stop(t, c)
	if err := c.AwaitServing(t.Context()); err != nil {
		return "", err
	}
	client, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: "memory", Dial: c.Dial})
	if err != nil {
		return "", err
	}
	defer client.Close()
	for _, path := range create {
		if result := client.Do(t.Context(), zkclient.Create(path, nil, zkclient.Persistent)); result.Err != nil {
			return "", result.Err
		}
	}
	result := client.Do(t.Context(), zkclient.Children("/", false))
	return fmt.Sprint(result.Children), result.Err
}

func expect(t *testing.T, dir, has, refusal string, create ...string) {
	t.Helper()
	got, err := nodes(t, dir, create...)
	switch {
	case refusal != "" && (err == nil || !strings.Contains(err.Error(), refusal)):
		t.Errorf("got %s, %v; want an error about %q", got, err, refusal)
	case refusal == "" && (err != nil || !strings.Contains(got, has)):
		t.Errorf("got %s, %v; want %s", got, err, has)
	}
}

// TestSecondMigration: Apache ZooKeeper has written more since the server began with its files. The
// server neither continues without that nor begins again, until the operator decides.
func TestSecondMigration(t *testing.T) {
	for _, folder := range []string{"version-2", "import/version-2"} {
		dir := t.TempDir()
		layout(t, dir, startup(folder)...)
		expect(t, dir, "plain", "", "/own")
		expect(t, dir, "own", "") // the files may stay
		layout(t, dir, later(folder)...)
		expect(t, dir, "", "has other data, up to transaction 0x11")
		if _, err := BeginAgain(dir, ImportState); err != nil {
			t.Fatal(err)
		}
		expect(t, dir, "last", "")
	}
}

// TestOtherDataAppears next to that of a server which began without it.
func TestOtherDataAppears(t *testing.T) {
	for _, folder := range []string{"version-2", "import/version-2"} {
		dir := t.TempDir()
		expect(t, dir, "own", "", "/own")
		layout(t, dir, startup(folder)...)
		expect(t, dir, "", "has other data")
	}
}

// TestNoteOfTheBeginningIsMissing, as in directories that are older than it: the data itself shows
// whether the server began with it.
func TestNoteOfTheBeginningIsMissing(t *testing.T) {
	dir := t.TempDir()
	layout(t, dir, startup("version-2")...)
	expect(t, dir, "own", "", "/own")
	forget := func() {
		must.NoError(t, os.Remove(filepath.Join(dir, beginningFile)))
	}
	forget()
	expect(t, dir, "own", "")
	forget()
	layout(t, dir, later("version-2")...)
	expect(t, dir, "", "has other data")
}

// TestIncompleteImports do not start a server with less than was copied.
func TestIncompleteImports(t *testing.T) {
	longtest.Slow(t)
	old := t.TempDir()
	expect(t, old, "own", "", "/own")
	copied := func(folder string, without ...string) func(t *testing.T, dir string) {
		return func(t *testing.T, dir string) {
			must.NoError(t, os.CopyFS(filepath.Join(dir, folder), os.DirFS(old)))
			for _, name := range without {
				must.NoError(t, os.RemoveAll(filepath.Join(dir, folder, name)))
			}
		}
	}
	files := func(lines ...string) func(t *testing.T, dir string) {
		return func(t *testing.T, dir string) { layout(t, dir, lines...) }
	}
	for _, c := range []struct {
		name    string
		make    func(t *testing.T, dir string)
		refusal string
	}{
		{"complete", copied("import"), ""},
		{"no log", copied("import", "log"), "all files of the log are missing"},
		{"empty log", copied("import", "log/00000001.wal"), "all files of the log are missing"},
		{"no snapshots", copied("import", "snapshot"), "the folder is missing"},
		{"one folder too deep", copied("import/old"), "it contains: old"},
		{"nothing", files("import"), "it contains: nothing"},
		{"Apache's snapshot alone", files("import/version-2/snapshot.b = snapshot.b"), "files of the log are missing"},
		{"Apache's log alone", files("import/version-2/log.c = log.c"), "there is no complete snapshot"},
		{"Apache's files without their folder", files(later("import")...), "it contains: log.c, snapshot.b"},
		{"a link to the log", func(t *testing.T, dir string) {
			copied("import", "log")(t, dir)
			must.NoError(t, os.Symlink(filepath.Join(dir, "log"), filepath.Join(dir, "import", "log")))
		}, "is a symbolic link"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			c.make(t, dir)
			expect(t, dir, "own", c.refusal)
		})
	}
}

// TestImportChangesNothing in the folder that it reads.
func TestImportChangesNothing(t *testing.T) {
	dir := t.TempDir()
	expect(t, filepath.Join(dir, "import"), "own", "", "/own")
	describe := func() (text string) {
		err := filepath.WalkDir(filepath.Join(dir, "import"), func(path string, d os.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := d.Info()
			text += fmt.Sprintln(path, info.Size(), info.ModTime().UnixNano())
			return err
		})
		must.NoError(t, err)
		return text
	}
	before := describe()
	expect(t, dir, "own", "")
	if after := describe(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

// TestOldImport opens a directory that an earlier commit began with the files of Apache ZooKeeper, which
// are still there.
func TestOldImport(t *testing.T) {
	archive, err := zip.OpenReader("../../process/datadir/testdata/3930dbd.zip")
	must.NoError(t, err)
	defer archive.Close()
	files, err := fs.Sub(archive, "imported")
	dir := t.TempDir()
	if err == nil {
		err = os.CopyFS(dir, files)
	}
	must.NoError(t, err)
	expect(t, dir, "kept", "")
	expect(t, dir, "kept", "")
}
