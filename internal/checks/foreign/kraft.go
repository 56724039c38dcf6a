package foreign

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"understudy/internal/checks/harness"
	"understudy/internal/platform/port"
	"understudy/internal/tools/fleet"
)

// KRaft starts a cluster of Apache Kafka 4, which has no ZooKeeper mode. Each node is broker and
// controller.
func KRaft(ctx context.Context, t testing.TB, count int) (nodes []*fleet.Process, bootstrap string) {
	t.Helper()
	const cluster = "verifyverifyverifyverA"
	ports, err := port.Spare(2 * count)
	if err != nil {
		t.Fatal(err)
	}
	var voters, brokers []string
	for i := range count {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i+1, ports[i]))
		brokers = append(brokers, fmt.Sprintf("127.0.0.1:%d", ports[count+i]))
	}
	nodes = make([]*fleet.Process, count)
	errs := make(chan error, count)
	for i := range nodes {
		dir := t.TempDir()
		text := fmt.Sprintf(`process.roles=broker,controller
node.id=%d
controller.quorum.voters=%s
listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d
advertised.listeners=PLAINTEXT://127.0.0.1:%d
controller.listener.names=CONTROLLER
log.dirs=%s/data
broker.session.timeout.ms=3000
broker.heartbeat.interval.ms=500
offsets.topic.num.partitions=6
offsets.topic.replication.factor=%d
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=4194304
`, i+1, strings.Join(voters, ","), ports[count+i], ports[i], ports[count+i], dir, min(count, 3))
		file := harness.WriteFile(t, dir, "server.properties", text)
		format := Java(ctx, t, Kafka4, "kafka.tools.StorageTool", "format", "-t", cluster, "-c", file)
		server := Java(ctx, t, Kafka4, "kafka.Kafka", file)
		go func() {
			if output, err := format.CombinedOutput(); err != nil {
				errs <- fmt.Errorf("format node %d: %w\n%s", i+1, err, output)
				return
			}
			var err error
			nodes[i], err = fleet.Start(ctx, fleet.ProcessSpec{
				Name: fmt.Sprintf("node %d", i+1), Command: server.Args, Dir: dir, LogFile: filepath.Join(dir, "log"),
				Await: func(ctx context.Context) error { return fleet.AwaitServing(ctx, "broker", brokers[i]) },
			})
			errs <- err
		}()
	}
	t.Cleanup(func() {
		for _, node := range nodes {
			if node != nil {
				node.Kill()
			}
		}
	})
	for range nodes {
		if err := <-errs; err != nil {
			t.Fatal(err)
		}
	}
	return nodes, strings.Join(brokers, ",")
}

// Kafka4Brokers runs brokers that have the keys of KRaft, and a formatted directory.
func Kafka4Brokers(t testing.TB) *fleet.Program {
	t.Helper()
	dir := jars(t, Kafka4)
	program := ApacheFrom(dir, dir, filepath.Join(dir, "log4j.properties"))
	command := program.Command
	program.Command = func(role, config string) []string {
		return slices.Insert(command(role, config), 1, "-Dlog4j.configurationFile="+filepath.Join(dir, "log4j2.properties"))
	}
	return program
}
