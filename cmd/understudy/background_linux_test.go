package main

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
)

func TestStopFindsAClusterWithoutItsFolder(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	sh := newShell(t, "")
	sh.run("mkdir real && ln -s real link")
	start := func(data string) *exec.Cmd {
		server := sh.command("exec understudy start --page=false --zookeeper 127.0.0.1:0 --kafka 127.0.0.1:0 --data " + data)
		_, err := awaitReady(t.Context(), server, shutdownBound)
		must.NoError(t, err)
		t.Cleanup(func() { _ = server.Wait() }) // the end of the test's context kills it
		return server
	}
	first, second := start("link/a"), start("link/b")
	sh.run("rm -r real/a real/b")
	if got := sh.run("! understudy stop --data a 2>&1"); !strings.Contains(got, "kill it") {
		t.Errorf("another path: %q", got)
	}
	sh.run("understudy stop --data link/a")
	if file := openDeletedLock(filepath.Join(sh.dir, "real/b/.lock")); file == nil {
		t.Fatal("the other cluster has ended")
	} else {
		must.NoError(t, file.Close())
	}
	// A second start, which fails for the port, leaves a new folder with a free lock.
	sh.run("mkdir -p real/b && touch real/b/.lock && understudy stop --data real/b")
	if t.Failed() {
		return
	}
	for _, server := range []*exec.Cmd{first, second} {
		_ = server.Wait() // without its files, a server can report a failure
		if !server.ProcessState.Exited() {
			t.Error(server.ProcessState)
		}
	}
}
