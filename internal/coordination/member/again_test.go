package member

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
)

// TestBeginAgain: a server begins a new ensemble with its own state, wherever its log is.
func TestBeginAgain(t *testing.T) {
	for _, logDir := range []string{"", t.TempDir()} {
		dir := t.TempDir()
		c, err := Start(t.Context(), Config{DataDir: dir, LogDir: logDir, Logger: slog.New(slog.DiscardHandler)})
		must.NoError(t, err)
		if _, err := BeginAgain(dir, KeepState); err == nil {
			t.Error("the directory of a running server was changed")
		}
		stop(t, c)
		expect(t, dir, "own", "", "/own")
		aside, err := BeginAgain(dir, KeepState)
		must.NoError(t, err)
		c, err = Start(t.Context(), Config{DataDir: dir, LogDir: logDir, Logger: slog.New(slog.DiscardHandler)})
		must.NoError(t, err)
		stop(t, c)
		expect(t, dir, "own", "")
		expect(t, aside, "own", "") // the files from before still work
		if found, _ := filepath.Glob(filepath.Join(dir, "*.unfinished")); len(found) > 0 {
			t.Errorf("%v is left", found)
		}
	}
}

// TestBeginAgainWithoutAState: the server waits for the state of another one, and has none to give.
func TestBeginAgainWithoutAState(t *testing.T) {
	dir := t.TempDir()
	expect(t, dir, "own", "", "/own")
	if _, err := BeginAgain(dir, CopyState); err != nil {
		t.Fatal(err)
	}
	if _, err := BeginAgain(dir, ImportState); err == nil {
		t.Error("a new ensemble was to begin with an import that does not exist")
	}
	expect(t, dir, "", "told to copy the state of another one")
	if _, err := BeginAgain(dir, KeepState); err == nil {
		t.Error("a new ensemble was to begin with nothing")
	}
}

// TestCopyOnTheWrongMember is undone as the refusal of keep says.
func TestCopyOnTheWrongMember(t *testing.T) {
	dir := t.TempDir()
	expect(t, dir, "own", "", "/own")
	aside, err := BeginAgain(dir, CopyState)
	must.NoError(t, err)
	if _, err := BeginAgain(dir, KeepState); err == nil || !strings.Contains(err.Error(), "replaced-TIME to import") {
		t.Errorf("keep says %v", err)
	}
	must.NoError(t, os.Rename(aside, filepath.Join(dir, importFolder)))
	if _, err := BeginAgain(dir, ImportState); err != nil {
		t.Fatal(err)
	}
	expect(t, dir, "own", "")
}

// Clients learn that their ensemble is a copy, and can tell a copy of that from it.
func TestACopyIsMarked(t *testing.T) {
	dir := t.TempDir()
	mark := func() string {
		c, err := Start(t.Context(), Config{DataDir: dir, Logger: slog.New(slog.DiscardHandler)})
		must.NoError(t, err)
		defer stop(t, c)
		must.NoError(t, c.AwaitServing(t.Context()))
		client, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: "memory", Dial: c.Dial})
		must.NoError(t, err)
		defer client.Close()
		return string(client.Do(t.Context(), zkclient.GetData(jute.CopyMarkPath, false)).Data)
	}
	expect(t, dir, "own", "", "/own")
	last := mark()
	if last != "" {
		t.Errorf("the original has the mark %q", last)
	}
	for range 2 {
		_, err := BeginAgain(dir, KeepState)
		must.NoError(t, err)
		next := mark()
		must.NoError(t, os.Remove(filepath.Join(dir, beginningFile))) // the start compares the import itself
		if !strings.HasPrefix(next, jute.CopyMarkPrefix) || next == last || mark() != next {
			t.Errorf("the mark %q follows %q", next, last)
		}
		last = next
	}
}
