package broker

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/registry"
)

// copied returns a cluster whose broker has a copy of the other cluster's data, and uses the same
// ensemble.
func copied(t *testing.T, c *testCluster) *testCluster {
	t.Helper()
	clone := *c
	clone.dir, clone.brokers = t.TempDir(), map[int]*Broker{}
	must.NoError(t, os.CopyFS(clone.dir, os.DirFS(c.dir)))
	return &clone
}

// A copy of a running broker's data cannot take its place.
func TestCopyOfARunningBroker(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	original := c.brokers[1]
	epoch := original.Epoch()
	err := copied(t, c).tryStart(1)
	if err == nil {
		t.Fatal("two brokers have the same id")
	}
	if !strings.Contains(err.Error(), "running at "+original.Endpoints()[0].Address()) || strings.Count(err.Error(), "127.0.0.1:") != 2 {
		t.Errorf("the message does not name both addresses: %v", err)
	}
	if err := original.session.Confirm(t.Context()); err != nil || original.Epoch() != epoch {
		t.Errorf("the running broker was disturbed: epoch %d after %d, %v", original.Epoch(), epoch, err)
	}
}

// messages passes on the messages of a log.
type messages struct {
	slog.Handler
	seen func(message string)
}

func (m messages) Handle(_ context.Context, record slog.Record) error {
	m.seen(record.Message)
	return nil
}
func (m messages) Enabled(context.Context, slog.Level) bool { return true }
func (m messages) WithAttrs([]slog.Attr) slog.Handler       { return m }

// A broker that does not answer may be paused, or cut off from its copy. The copy waits, and leaves
// the session alone.
func TestCopyOfASilentBroker(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 0, map[string]string{"zookeeper.session.timeout.ms": "30000"})
	c.untold = true
	epoch := c.start(1).Epoch()
	c.crash(1)
	clone := copied(t, c)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	clone.logger = slog.New(messages{slog.DiscardHandler, func(message string) {
		if strings.HasPrefix(message, "waiting until the old registration") {
			cancel()
		}
	}})
	if err := clone.tryStartUntil(ctx, 1); err == nil {
		t.Fatal("the copy took the place of a broker that may run")
	}
	c.start(2)
	defer c.crash(2) // no controller would answer its shutdown
	registered, err := c.brokers[2].registry.Brokers(t.Context(), false)
	if err != nil || len(registered) != 2 || registered[0].ID != 1 || registered[0].Epoch != epoch {
		t.Errorf("registered are %v, %v; want broker 1 with epoch %d", registered, err, epoch)
	}
}

// A broker that was paused for longer than its session finds a copy of itself in its place. It ends,
// and says why.
func TestPlaceTakenByACopy(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	b := c.brokers[1]
	copied, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: c.servers, SessionTimeout: 30 * time.Second})
	must.NoError(t, err)
	defer func() { _ = copied.Close() }()
	path := registry.BrokerPath(1)
	registered := copied.Do(t.Context(), zkclient.GetData(path, false))
	result := copied.Do(t.Context(), zkclient.Multi(zkclient.Delete(path, registry.AnyVersion), zkclient.CreateEphemeral(path, registered.Data)))
	must.NoError(t, errors.Join(registered.Err, result.Err))
	endSession(t, c, b)
	select {
	case err := <-b.Fatal():
		if !errors.Is(err, registry.ErrNodeExists) {
			t.Error(err)
		}
	case <-t.Context().Done():
		t.Fatal("the broker waits for its place")
	}
}
