package broker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// stamp raises a broker's stamp, as its loop does a second after a change. The loop ends.
func (c *pastCluster) stamp(id int) {
	c.t.Helper()
	c.brokers[id].stamps.stop()
	if _, err := c.brokers[id].stamps.raise(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// crashAll ends all servers so that no election follows.
func (c *pastCluster) crashAll() {
	c.stopEnsemble()
	for id := range c.brokers {
		c.crash(id)
	}
}

// startUpToRegistration runs a process that ends after it has compared its logs with the ensemble.
func (c *pastCluster) startUpToRegistration(id int) *Broker {
	c.t.Helper()
	b := c.newBroker(id)
	if err := errors.Join(b.openLogs(), b.joinEnsemble(c.t.Context()), b.teardown(c.t.Context())); err != nil {
		c.t.Fatal(err)
	}
	return b
}

func (c *pastCluster) logDir(id int) string { return filepath.Join(c.dir, strconv.Itoa(id), "log") }

// Both replicas are in sync when the power fails, and broker 1 loses its records. It starts, and is restarted
// while the partition waits for broker 2.
func TestCleanStopDoesNotClearASuspect(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, nil)
	c.awaitISR("t", 2)
	c.write("t", 3)
	c.crashAll()
	err := errors.Join(os.Truncate(filepath.Join(c.logDir(1), "t-0", fmt.Sprintf("%020d.log", 0)), 0),
		os.RemoveAll(filepath.Join(c.logDir(1), "replication-offset-checkpoint")))
	if err != nil {
		t.Fatal(err)
	}
	c.startEnsemble("127.0.0.1:0")
	c.start(1)
	c.await("no leader", func(image *metadata.Image) bool {
		state, found := image.Partition(cluster.TopicPartition{Topic: "t"})
		return found && state.Leader < 0
	})
	c.shutdown(1)
	if c.start(1).lastStop != cluster.StopUnclean {
		t.Error("broker 1 is no longer suspect")
	}
	c.start(2)
	c.awaitISR("t", 2)
	c.check("after the power failure", c.reader("t"))
	c.stamp(1) // which is possible again after the election
}

// Broker 1 is the last in sync, and gets a new disk. Its first start on that fails, and leaves the mark of a
// clean stop.
func TestFalseStartDoesNotClearANewDisk(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 2)
	c.createTopic("t", 1, 2, nil)
	c.awaitISR("t", 2)
	c.write("t", 3)
	c.shutdown(2)
	c.awaitISR("t", 1)
	c.shutdown(1)
	if err := os.RemoveAll(c.logDir(1)); err != nil {
		t.Fatal(err)
	}
	c.startUpToRegistration(1)
	c.start(1)
	c.start(2)
	c.awaitISR("t", 2)
	c.check("with the new disk", c.reader("t"))
}

// Nothing but the stamp shows the restore: the broker was killed, and has no later leader epoch. It finds
// the ensemble older at each start, until the controller has raised the epochs.
func TestOlderEnsembleIsNoticedUntilItIsRepaired(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 1)
	c.createTopic("t", 1, 1, nil)
	c.write("t", 3)
	address := c.ensemble.Addr()
	c.stopEnsemble()
	backup := c.backup()
	c.startEnsemble(address)
	c.write("t", 1)
	c.stamp(1)
	c.crashAll()
	c.restore(backup)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if c.tryStartUntil(ctx, 1) == nil {
		t.Fatal("started without an ensemble")
	}
	c.startEnsemble(address)
	for start := range 2 {
		if c.startUpToRegistration(1).forgotten == 0 {
			t.Fatalf("start %d notices nothing", start)
		}
	}
	c.start(1)
	c.write("t", 1)
	c.check("after the restore", c.reader("t"))
	c.stamp(1)
	c.crash(1)
	if c.start(1).forgotten != 0 {
		t.Error("the broker still reports an older ensemble")
	}
}

// A broker whose logs are empty knows of no leader epoch, but it still tells the controller.
func TestBrokerWithEmptyLogsNoticesAnOlderEnsemble(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 1)
	c.createTopic("t", 1, 1, nil)
	c.stopAll()
	backup := c.backup()
	c.startAll()
	c.awaitISR("t", 1)
	c.stamp(1)
	c.stopAll()
	c.restore(backup)
	c.startEnsemble("127.0.0.1:0")
	if c.startUpToRegistration(1).forgotten == 0 {
		t.Error("its registration would say nothing")
	}
}

// The ensemble loses a topic while the broker runs. The states of its other partitions are the same.
func TestRunningBrokerNoticesALostStamp(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 1)
	address := c.ensemble.Addr()
	c.stopEnsemble()
	backup := c.backup()
	c.startEnsemble(address)
	c.createTopic("t", 1, 1, nil)
	c.stamp(1)
	c.stopEnsemble()
	c.restore(backup)
	c.startEnsemble(address)
	c.awaitOlderEnsemble(1)
}

// A snapshot of a running broker's disk has no mark of a clean stop. The stamp shows its age.
func TestRestoredSnapshotOfADisk(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 1)
	c.createTopic("t", 1, 1, nil)
	c.write("t", 1)
	c.stamp(1)
	c.crash(1)
	snapshot := t.TempDir()
	if err := os.CopyFS(snapshot, os.DirFS(c.logDir(1))); err != nil {
		t.Fatal(err)
	}
	const warning = "log directories are older"
	c.start(1)
	c.write("t", 1)
	c.stamp(1)
	c.stamp(1)
	c.shutdown(1)
	if log := c.log.b.String(); strings.Contains(log, warning) || strings.Contains(log, "ZooKeeper are older") {
		t.Fatalf("the broker reports a restore after a kill\n%s", log)
	}
	if err := errors.Join(os.RemoveAll(c.logDir(1)), os.CopyFS(c.logDir(1), os.DirFS(snapshot))); err != nil {
		t.Fatal(err)
	}
	for start := range 2 {
		c.startUpToRegistration(1)
		if strings.Count(c.log.b.String(), warning) != start+1 {
			t.Fatalf("start %d notices nothing", start)
		}
	}
}

// The stamp rises after each change, without a stop.
func TestStampFollowsChanges(t *testing.T) {
	t.Parallel()
	c := newPastCluster(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	written := make(chan struct{}, 1)
	watcher, err := zkclient.Connect(ctx, zkclient.Config{
		Servers: c.servers, SessionTimeout: time.Minute, OnEvent: func(zkclient.Event) { written <- struct{}{} },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = watcher.Close() }()
	for _, topic := range []string{"a", "b", "c"} {
		watcher.Do(ctx, zkclient.Exists("/understudy/stops/1", true))
		c.createTopic(topic, 1, 1, nil)
		select {
		case <-written:
		case <-ctx.Done():
			t.Fatalf("no stamp after topic %s", topic)
		}
	}
}
