package member

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
)

// maxWait is the longest wait of a test. A working member is much faster.
const maxWait = time.Minute

func start(t *testing.T, dir string) *Server {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), maxWait)
	defer cancel()
	c, err := Start(ctx, Config{DataDir: dir, ClientAddr: "127.0.0.1:0", TickTime: 500 * time.Millisecond, Logger: slog.New(slog.DiscardHandler)})
	must.NoError(t, err)
	must.NoError(t, c.AwaitServing(ctx))
	return c
}

func stop(t *testing.T, c *Server) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	must.NoError(t, c.Stop(ctx))
}

// TestDataLogDir: the log of a new data directory goes to dataLogDir. Later starts find it there,
// even without that setting. An existing log is not moved.
func TestDataLogDir(t *testing.T) {
	segments := func(dir string) int {
		names, err := filepath.Glob(filepath.Join(dir, "log", "*.wal"))
		must.NoError(t, err)
		return len(names)
	}
	run := func(dataDir, logDir string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), maxWait)
		defer cancel()
		c, err := Start(ctx, Config{DataDir: dataDir, LogDir: logDir, Logger: slog.New(slog.DiscardHandler)})
		must.NoError(t, err)
		stop(t, c)
	}
	data, other := filepath.Join(t.TempDir(), "new", "data"), filepath.Join(t.TempDir(), "new", "log")
	run(data, other)
	run(data, "")
	if n := segments(other); n == 0 || n != segments(data) {
		t.Errorf("%d segments in dataLogDir, %d from dataDir", n, segments(data))
	}
	if _, err := Start(t.Context(), Config{DataDir: t.TempDir(), LogDir: other, Logger: slog.New(slog.DiscardHandler)}); err == nil {
		t.Error("a second server took the log of the first")
	}
	data, other = t.TempDir(), t.TempDir()
	run(data, "")
	run(data, other)
	if segments(data) == 0 || segments(other) > 0 {
		t.Error("an existing log was not kept in its place")
	}
}

// TestARestartKeepsTheTree connects through the client port, and after the restart in memory.
func TestARestartKeepsTheTree(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	for round, config := range []func(*Server) zkclient.Config{
		func(c *Server) zkclient.Config { return zkclient.Config{Servers: c.Addr()} },
		func(c *Server) zkclient.Config { return zkclient.Config{Servers: c.Addr(), Dial: c.Dial} },
	} {
		c := start(t, dir)
		client, err := zkclient.Connect(ctx, config(c))
		must.NoError(t, err)
		if round == 0 {
			if result := client.Do(ctx, zkclient.Create("/a", []byte("kept"), zkclient.Persistent)); result.Err != nil {
				t.Fatal(result.Err)
			}
		}
		if result := client.Do(ctx, zkclient.GetData("/a", false)); result.Err != nil || string(result.Data) != "kept" {
			t.Fatalf("round %d: %q, %v", round, result.Data, result.Err)
		}
		client.Close()
		stop(t, c)
	}
}
