package tools

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

// TestLink replaces links to an earlier understudy, and nothing else.
func TestLink(t *testing.T) {
	if runtime.GOOS == "windows" {
		return // where links need a privilege
	}
	dir := t.TempDir()
	stale, foreign := filepath.Join(dir, "kafka-topics"), filepath.Join(dir, "zkCli.sh")
	for path, leadsTo := range map[string]string{stale: "/old/understudy", foreign: "/opt/zookeeper/bin/zkCli.sh"} {
		if err := os.Symlink(leadsTo, path); err != nil {
			t.Fatal(err)
		}
	}
	if links, err := Link(dir, "/new/understudy"); err == nil || len(links) > 0 {
		t.Errorf("%v %v", links, err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 2 {
		t.Errorf("%v %v", entries, err)
	}
	for path, want := range map[string]string{stale: "/old/understudy", foreign: "/opt/zookeeper/bin/zkCli.sh"} {
		if got, err := os.Readlink(path); err != nil || got != want {
			t.Errorf("%s leads to %s, %v", path, got, err)
		}
	}
	if err := os.Remove(foreign); err != nil {
		t.Fatal(err)
	}
	links, err := Link(dir, "/new/understudy")
	if err != nil || len(links) != 2*len(All()) {
		t.Fatal(links, err)
	}
	for _, path := range links {
		if got, err := os.Readlink(path); err != nil || got != "/new/understudy" {
			t.Errorf("%s leads to %s, %v", path, got, err)
		}
	}
}
