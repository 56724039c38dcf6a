package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/admin"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

func TestObstacles(t *testing.T) {
	topics := []admin.Topic{{MinInSync: 2, Partitions: []admin.Partition{
		{Topic: "ready", Replicas: []int32{1, 2, 3}, InSync: []int32{1, 2, 3}},
		{Topic: "wait", Replicas: []int32{1, 2, 3}, InSync: []int32{1, 2}},
		{Topic: "stuck", Replicas: []int32{1, 2}, InSync: []int32{1, 2}},
		{Topic: "elsewhere", Replicas: []int32{3, 4}, InSync: []int32{4}},
	}}}
	waiting, stuck := obstacles(topics, 1)
	if !slices.Equal(waiting, []string{"wait-0"}) || !slices.Equal(stuck, []string{"stuck-0"}) {
		t.Errorf("got %v and %v", waiting, stuck)
	}
	if got := behind(topics, 3); !slices.Equal(got, []string{"wait-0", "elsewhere-0"}) {
		t.Errorf("not in sync: %v", got)
	}
	if got := unlisted(topics, kadm.BrokerDetails{{NodeID: 1}, {NodeID: 3}}); !slices.Equal(got, []int32{2, 4}) {
		t.Errorf("not in the list: %v", got)
	}
}

// TestRoll restarts two brokers of a cluster in this process.
func TestRoll(t *testing.T) {
	longtest.Slow(t)
	cluster, err := understudy.Start(t.Context(), understudy.Config{Data: t.TempDir(), Brokers: 3})
	must.NoError(t, err)
	t.Cleanup(func() {
		if err := cluster.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	servers := strings.Join(cluster.Kafka(), ",")
	client, err := admin.Connection{Servers: servers}.Connect(t.Output())
	must.NoError(t, err)
	defer client.Close()
	if err := admin.CreateTopic(t.Context(), client, admin.TopicSpec{Name: "orders", Partitions: 2, Factor: 3, Settings: map[string]string{"min.insync.replicas": "2"}}); err != nil {
		t.Fatal(err)
	}
	registry, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: cluster.ZooKeeper()})
	must.NoError(t, err)
	defer registry.Abandon()
	before, err := client.BrokerMetadata(t.Context())
	must.NoError(t, err)
	var order []int32
	var output, progress bytes.Buffer
	r := &roller{session: &session{Client: client, to: admin.Connection{Servers: servers}, out: &output}, registry: registry, pace: pace{limit: time.Minute, progress: &progress}}
	r.restart = func(ctx context.Context, broker kadm.BrokerDetail) error {
		order = append(order, broker.NodeID)
		if err := cluster.KillBroker(int(broker.NodeID)); err != nil {
			return err
		}
		return cluster.StartBroker(ctx, int(broker.NodeID))
	}
	another := before.Controller%3 + 1
	if err := r.run(t.Context(), []int32{before.Controller, another}); err != nil {
		t.Fatalf("%v\n%s", err, output.String())
	}
	if want := []int32{another, before.Controller}; !slices.Equal(order, want) {
		t.Errorf("restarted %v, want %v: the controller at the end", order, want)
	}
}

// TestRollNeedsServingBrokers has brokers that are in sync, and of no use to clients or to each other.
func TestRollNeedsServingBrokers(t *testing.T) {
	longtest.Slow(t)
	s := newStage(t, 3)
	s.topic("orders", 1, []int32{1, 2, 3})
	znodes, err := zkclient.Connect(t.Context(), zkclient.Config{Servers: s.ZooKeeper()})
	s.must(err)
	defer znodes.Abandon()
	state, err := admin.ReadTopicMetadata(t.Context(), s.client)
	s.must(err)
	spoilt, other := state.Controller%3+1, (state.Controller+1)%3+1
	var closed atomic.Bool // the port of spoilt, for this client
	client := s.connect(kgo.SeedBrokers(s.Kafka()...), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if closed.Load() && address == s.Kafka()[spoilt-1] {
			return nil, &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}))
	// waitsFor rolls brokers until the roll reports a problem, and returns those that it has restarted.
	waitsFor := func(problem string, ids ...int32) (restarted []int32) {
		t.Helper()
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		r := &roller{session: &session{Client: client, out: t.Output()}, registry: znodes}
		r.pace = pace{limit: time.Minute, progress: interrupter{problem, interrupt}}
		r.restart = func(ctx context.Context, broker kadm.BrokerDetail) error {
			restarted = append(restarted, broker.NodeID)
			closed.Store(true)
			s.must(s.KillBroker(int(broker.NodeID)))
			return s.StartBroker(ctx, int(broker.NodeID))
		}
		if err := r.run(ctx, ids); !errors.Is(err, context.Canceled) {
			t.Fatalf("the roll of %v does not wait for %q: %v", ids, problem, err)
		}
		return restarted
	}

	reports := registry.New(znodes, slog.New(slog.DiscardHandler))
	silence := &journal.Silence{Witness: cluster.BrokerID(other), Broker: cluster.BrokerID(spoilt)}
	_, err = reports.Silences(t.Context(), true) // creates their parent
	s.must(err)
	permit := func(perms int32) {
		acl := []jute.ACL{{Perms: perms, ID: jute.OpenACL[0].ID}}
		s.must(znodes.Do(t.Context(), zkclient.SetACL(registry.PathSilences, acl, registry.AnyVersion)).Err)
	}
	permit(jute.PermAll &^ jute.PermDelete) // the witness would withdraw the report
	s.must(reports.ReportSilence(t.Context(), silence))
	if got := waitsFor("has got no answer from", state.Controller); len(got) > 0 {
		t.Errorf("restarted %v while the others do not hear each other", got)
	}
	permit(jute.PermAll)
	s.must(reports.WithdrawSilence(t.Context(), silence))

	closedPort := &journal.Unreachable{From: cluster.BrokerID(other), To: cluster.BrokerID(spoilt)}
	s.must(reports.ReportUnreachable(t.Context(), closedPort))
	if got := waitsFor("cannot connect to", state.Controller); len(got) > 0 {
		t.Errorf("restarted %v while the others cannot connect to each other", got)
	}
	s.must(reports.WithdrawUnreachable(t.Context(), closedPort))

	unusable := fmt.Sprintf("Broker %d does not answer this machine", spoilt)
	if got := waitsFor(unusable, spoilt); len(got) != 1 {
		t.Errorf("restarted %v", got)
	}
	if got := waitsFor(unusable, other); len(got) > 0 {
		t.Errorf("restarted %v while clients cannot reach broker %d", got, spoilt)
	}
}

// interrupter is Ctrl-C when a text is printed.
type interrupter struct {
	text      string
	interrupt func()
}

func (i interrupter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(i.text)) {
		i.interrupt()
	}
	return len(line), nil
}

// TestPollReports shows what roll waits for, but not at each attempt.
func TestPollReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output bytes.Buffer
		began := time.Now()
		err := pace{limit: time.Minute, progress: &output}.poll(t.Context(), 0, func() string {
			if time.Since(began) < reportEvery*3/2 {
				return "broker 2 is down"
			}
			return ""
		})
		if want := strings.Repeat("Waiting: broker 2 is down\n", 2); err != nil || output.String() != want {
			t.Errorf("got %q and %v, want %q", output.String(), err, want)
		}
	})
}
