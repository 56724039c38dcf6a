package standby

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/bench/rig"
	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/tools/fleet"
)

// program is the understudy binary under test.
var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

const (
	ours       = "ours"
	partitions = 3
)

type scenario struct {
	source   string // a release of Apache Kafka, or ours
	brokers  int    // on each side
	failover bool   // otherwise a switch
	wayOut   bool   // in the end, Apache's 3.9 replaces the standby's brokers
	quick    bool   // without Java's clients and an operator's mistakes
}

func TestQuickSwitch(t *testing.T) { play(t, scenario{source: "3.9.2", brokers: 1, quick: true}) }

func TestSwitchFromKafka11(t *testing.T) { play(t, scenario{source: "1.1.1", brokers: 1}) }

func TestSwitchFromKafka24(t *testing.T) { play(t, scenario{source: "2.4.1", brokers: 1}) }

func TestSwitchFromKafka28(t *testing.T) { play(t, scenario{source: "2.8.2", brokers: 3}) }

func TestSwitchFromKafka39(t *testing.T) { play(t, scenario{source: "3.9.2", brokers: 3}) }

func TestSwitchFromKafka4(t *testing.T) { play(t, scenario{source: "4.2.0", brokers: 3, wayOut: true}) }

func TestSwitchFromOurs(t *testing.T) { play(t, scenario{source: ours, brokers: 3}) }

func TestFailoverFromKafka39(t *testing.T) {
	play(t, scenario{source: "3.9.2", brokers: 3, failover: true})
}

func TestFailoverFromKafka4(t *testing.T) {
	play(t, scenario{source: "4.2.0", brokers: 3, failover: true})
}

func TestFailoverFromOurs(t *testing.T) {
	play(t, scenario{source: ours, brokers: 3, failover: true, wayOut: true})
}

func play(t *testing.T, c scenario) {
	longtest.Require(t)
	s := setUp(t, c)
	s.clients = startClients(t, c, s.Clients.Addrs())
	s.clients.awaitEvent("begun", "held")
	s.follow()
	if c.failover {
		s.failOver()
	} else {
		s.switchOver()
	}
	if stored := s.account(); c.wayOut {
		s.leaveForApache(stored)
	}
}

// eventually is harness.Until for attempts that cost more.
func eventually(t *testing.T, what string, attempt func() error) {
	t.Helper()
	if err := fleet.Poll(harness.Limited(t), 200*time.Millisecond, attempt); err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	t.Log(time.Now().Format(time.TimeOnly), what)
}

type stage struct {
	*rig.Sites
	scenario
	t        *testing.T
	clients  *audience
	torn     string // what a failover has listed
	copiedMs int64  // the copy had all earlier records when its link was cut
}

func setUp(t *testing.T, c scenario) *stage {
	options := fleet.Options{Binary: program, Members: 1, Brokers: c.brokers, BrokerProperties: map[string]string{
		"min.insync.replicas": fmt.Sprint(min(c.brokers, 2)), "auto.create.topics.enable": "false",
		"zookeeper.session.timeout.ms": "9000", "log.cleaner.dedupe.buffer.size": "4194304",
	}}
	standby := harness.NewFleet(t, options)
	// One coordinator has all groups, so that a failover can have their offsets without their records.
	options.BrokerProperties["offsets.topic.num.partitions"] = "1"
	options.BrokerProperties["transaction.state.log.num.partitions"] = "2"
	switch c.source {
	case ours:
	case "3.9.2":
		options.Program = foreign.Apache(t)
	case "4.2.0":
		options.Program = foreign.Kafka4Brokers(t)
	default:
		options.Program = foreign.ApacheRelease(t, c.source)
	}
	sites, err := rig.NewSites(t.Context(), program, harness.NewFleet(t, options), standby, 0)
	must.NoError(t, err)
	s := &stage{Sites: sites, scenario: c, t: t}
	if c.source == "4.2.0" {
		s.formKRaft()
	}
	harness.Start(t, slices.Concat(s.Source.Members, s.Standby.Members)...)
	harness.Start(t, slices.Concat(s.Source.Brokers, s.Standby.Brokers)...)
	s.settle()
	harness.CreateTopics(t, s.admin(s.Source), partitions, int16(c.brokers), nil, "plain", "atomic", "held", "counts")
	s.settle()
	return s
}

var listenersKey = regexp.MustCompile(`(?m)^listeners=(.*)$`)

// formKRaft makes each of the source's brokers a controller, too.
func (s *stage) formKRaft() {
	var voters []string
	for _, node := range s.Source.Brokers {
		voters = append(voters, fmt.Sprintf("%d@%s", node.ID, porttest.Address(s.t)))
	}
	s.Source.Members = nil
	for i, node := range s.Source.Brokers {
		listeners := listenersKey.FindAllStringSubmatch(harness.ReadFile(s.t, filepath.Join(node.Dir(), "server.properties")), -1)
		_, address, _ := strings.Cut(voters[i], "@")
		for key, value := range map[string]string{
			"process.roles": "broker,controller", "controller.quorum.voters": strings.Join(voters, ","), "controller.listener.names": "CONTROLLER",
			"node.id": fmt.Sprint(node.ID), "listeners": listeners[len(listeners)-1][1] + ",CONTROLLER://" + address,
			"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT,LINK:PLAINTEXT,CONTROLLER:PLAINTEXT",
		} {
			must.NoError(s.t, node.Set(key, value))
		}
	}
	for _, node := range s.Source.Brokers {
		harness.Output(s.t, foreign.Java(harness.Limited(s.t), s.t, foreign.Kafka4, "kafka.tools.StorageTool",
			"format", "-t", "standbystandbystandbyA", "-c", filepath.Join(node.Dir(), "server.properties")))
	}
}

func (s *stage) client(site *fleet.Fleet, options ...kgo.Opt) *kgo.Client {
	return harness.Client(s.t, append(options, kgo.SeedBrokers(site.Bootstrap()...), kgo.MetadataMinAge(100*time.Millisecond))...)
}

func (s *stage) admin(site *fleet.Fleet) *kadm.Client {
	admin := kadm.NewClient(s.client(site))
	admin.SetTimeoutMillis(int32(harness.MaxWait.Milliseconds()))
	return admin
}

// settle waits until each broker knows that all others are in sync, except for some that are dead.
func (s *stage) settle(dead ...*fleet.Node) {
	s.t.Helper()
	for _, site := range []*fleet.Fleet{s.Source, s.Standby} {
		live := slices.DeleteFunc(slices.Clone(site.Brokers), func(node *fleet.Node) bool { return slices.Contains(dead, node) })
		for _, node := range live {
			client := harness.Client(s.t, kgo.SeedBrokers(node.Addr))
			harness.Until(s.t, "the view of "+node.Name, func() error { return unsettled(s.t.Context(), client, len(live)) })
			client.Close()
		}
	}
}

func unsettled(ctx context.Context, client *kgo.Client, brokers int) error {
	view, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil || len(view.Brokers) != brokers {
		return cmp.Or(err, fmt.Errorf("it does not know %d brokers", brokers))
	}
	for _, topic := range view.Topics {
		for _, p := range topic.Partitions {
			if p.Leader < 0 || len(p.ISR) != brokers {
				return fmt.Errorf("%s-%d has the leader %d, and %v in sync", *topic.Topic, p.Partition, p.Leader, p.ISR)
			}
		}
	}
	return nil
}

func (s *stage) command(args ...string) string {
	s.t.Helper()
	output, err := s.Command(harness.Limited(s.t), nil, args...)
	must.NoError(s.t, err)
	return output
}

func (s *stage) status() (report struct {
	State  plan.State
	Status plan.Status
},
) {
	must.NoError(s.t, json.Unmarshal([]byte(s.command("status", "-o", "json")), &report))
	return report
}

func (s *stage) expectRole(want plan.Role) {
	s.t.Helper()
	if got := s.status().State.Role; got != want {
		s.t.Fatalf("the standby is %s, want %s", got, want)
	}
}

// catchUp returns when the standby has all that was written before the call.
func (s *stage) catchUp() {
	s.t.Helper()
	s.awaitComplete(time.Now().UnixMilli())
}

func (s *stage) awaitComplete(since int64) {
	s.t.Helper()
	eventually(s.t, "a complete copy", func() error {
		if status := s.status().Status; status.CompleteMs < since || len(status.Obstacles()) > 0 {
			return fmt.Errorf("%+v", status)
		}
		return nil
	})
}

// follow kills the standby's controller, and the source's last broker: kafka-go would not get past the proxy of the first.
func (s *stage) follow() {
	s.clients.awaitProgress()
	s.t.Log(s.command("follow", strings.Join(s.Link.Addrs(), ",")))
	s.catchUp()
	if s.brokers > 1 {
		view, err := s.admin(s.Standby).BrokerMetadata(harness.Limited(s.t))
		must.NoError(s.t, err)
		victims := fleet.Nodes{s.Source.Brokers[2], s.Standby.Brokers[view.Controller-1]}
		victims.Kill()
		s.settle(victims...)
		s.clients.awaitProgress()
		s.catchUp()
		harness.Start(s.t, victims...)
		s.settle()
		s.clients.awaitProgress()
		s.catchUp()
	}
	s.t.Log(s.command("verify"))
}

// switchOver first has a fence that leaks, and is then killed before and after the standby opens.
func (s *stage) switchOver() {
	t, ctx := s.t, s.t.Context()
	s.clients.nextPhase()
	s.clients.awaitEvent("written", "held")
	s.clients.awaitEvent("left", "restarted")
	hooks := s.Hooks(ctx)
	if s.source == ours {
		hooks["--fence"] = func() error { return nil } // it fences itself
	}
	with := func(flag string, hook func() error) rig.Hooks {
		changed := maps.Clone(hooks)
		changed[flag] = hook
		return changed
	}
	if !s.quick && s.source != ours {
		_, err := s.Command(ctx, with("--fence", func() error { s.Clients[1:].Shut(); return nil }), "switch", "--timeout", "8s")
		if err == nil || !strings.Contains(err.Error(), "the fence has left open "+s.Clients[0].Addr) {
			t.Fatalf("a switch with a fence that leaks: %v", err)
		}
		s.expectRole(plan.Following)
		s.clients.awaitProgress()
	}
	killed := errors.New("killed")
	for i, hooks := range []rig.Hooks{
		with("--fence", func() error { return errors.Join(hooks["--fence"](), killed) }), with("--redirect", func() error { return killed }),
	} {
		if _, err := s.Command(ctx, hooks, "switch"); !errors.Is(err, killed) {
			t.Fatalf("the switch that is to be killed: %v", err)
		}
		s.expectRole([]plan.Role{plan.Following, plan.Active}[i])
	}
	_, err := s.Command(ctx, hooks, "switch")
	must.NoError(t, err)
	s.Source.KillAll()
	s.clients.nextPhase()
}

// failOver loses the source's last records, but has the groups' offsets for them.
func (s *stage) failOver() {
	t, source, standby := s.t, s.admin(s.Source), s.admin(s.Standby)
	view, err := source.Metadata(harness.Limited(t), "__consumer_offsets")
	must.NoError(t, err)
	// A failover names a time before the last commits, and a second more for the source's clocks. So this time is before them.
	completeMs := s.status().Status.CompleteMs
	s.awaitComplete(completeMs + 2000)
	s.clients.awaitProgress()
	s.catchUp()
	s.copiedMs = s.status().Status.CompleteMs
	for i, link := range s.Link {
		if int32(i+1) != view.Topics["__consumer_offsets"].Partitions[0].Leader {
			link.Shut()
		}
	}
	s.clients.nextPhase()
	s.clients.awaitEvent("written", "held")
	s.clients.awaitEvent("left", "restarted")
	end := func(admin *kadm.Client) int64 {
		ends, err := admin.ListEndOffsets(harness.Limited(t), "__consumer_offsets")
		must.NoError(t, errors.Join(err, ends.Error()))
		return ends["__consumer_offsets"][0].Offset
	}
	want := end(source)
	eventually(t, "the copy of the last commits", func() error {
		if got := end(standby); got < want {
			return fmt.Errorf("it ends at offset %d of %d", got, want)
		}
		return nil
	})
	s.Link.Shut()
	s.clients.awaitProgress()
	s.Source.KillAll()
	s.torn = s.command("failover", "--yes")
	t.Log(s.torn)
	if named := s.status().State.Loss.CompleteMs; named == 0 || named < completeMs {
		t.Errorf("the failover names the time %d, and the copy was complete at %d", named, completeMs)
	}
	s.clients.awaitPoll() // otherwise the source's last acknowledgement would pass for the standby's
	s.clients.nextPhase()
	must.NoError(t, s.Lead(t.Context(), s.Standby))
}

// leaveForApache lets Apache's first broker check each batch, as after a crash.
func (s *stage) leaveForApache(stored map[string]counts) {
	t := s.t
	offsets := func() map[string]int64 {
		all, admin := map[string]int64{}, s.admin(s.Standby)
		s.clients.each(func(name string, _ []event) {
			fetched, err := admin.FetchOffsets(harness.Limited(t), name)
			must.NoError(t, errors.Join(err, fetched.Error()))
			fetched.Each(func(o kadm.OffsetResponse) { all[fmt.Sprint(name, " ", o.Topic, " ", o.Partition)] = o.At })
		}, "running", "restarted")
		return all
	}
	before := offsets()
	must.NoError(t, s.Standby.Brokers.Stop(harness.Limited(t)))
	for _, name := range []string{".kafka_cleanshutdown", "recovery-point-offset-checkpoint"} {
		must.NoError(t, os.Remove(filepath.Join(s.Standby.Brokers[0].DataDir(), name)))
	}
	for _, node := range s.Standby.Brokers {
		node.Use(foreign.Apache(t))
	}
	harness.Start(t, s.Standby.Brokers...)
	s.settle(s.Source.Brokers...)
	for topic, want := range stored {
		if got := s.read(topic); !maps.Equal(got, want) {
			t.Errorf("Apache's brokers serve %d values of %s, and ours have served %d, or others", len(got), topic, len(want))
		}
	}
	writer := s.client(s.Standby, kgo.TransactionalID("franz-go-held"), kgo.DefaultProduceTopic("held"))
	must.NoError(t, writer.BeginTransaction())
	harness.Produce(t, writer, kgo.StringRecord("last"))
	must.NoError(t, writer.EndTransaction(harness.Limited(t), kgo.TryCommit))
	if got := s.read("held"); len(got) != len(stored["held"])+1 {
		t.Errorf("after one more transaction, Apache's brokers serve %v", got)
	}
	if after := offsets(); len(before) == 0 || !maps.Equal(before, after) {
		t.Errorf("the groups' offsets were %v, and are %v", before, after)
	}
}
