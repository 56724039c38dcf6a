package standby

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/must"
)

// The phases after the first.
const (
	cut = 1 + iota
	moved
	ending
)

// oldJava is the oldest client that Kafka 4 serves. It cannot notice that a log has changed.
const oldJava = "2.1.1"

// audience has all clients of a test, and what they have said.
type audience struct {
	t       *testing.T
	servers []string
	phase   atomic.Int32
	inputs  []io.Writer
	ctx     context.Context
	stop    func() // and waits
	running sync.WaitGroup

	mu     sync.Mutex
	events map[string][]event // by name
}

type event struct {
	kind, detail string
	phase        int32 // in which it was heard
	atMs         int64
}

func (e event) value() string { return strings.SplitN(e.detail, " ", 2)[0] }

func startClients(t *testing.T, c scenario, servers []string) *audience {
	ctx, cancel := context.WithCancel(t.Context())
	a := &audience{t: t, servers: servers, ctx: ctx, events: map[string][]event{}}
	a.stop = func() { cancel(); a.running.Wait() }
	t.Cleanup(a.stop)
	roles := []string{"idempotent", "transactional", "held", "running", "restarted"}
	a.startGo("franz-go", playFranz, roles...)
	a.startProgram("librdkafka", []string{foreign.Python(t, "confluent-kafka==2.16.1"), "-B", "testdata/clients.py"}, roles...)
	if c.failover || c.source == ours {
		a.startGo("sarama", playSarama, "running", "restarted")
	}
	if c.failover {
		a.startGo("kafka-go", playKafkaGo, "running", "restarted")
	}
	if c.quick {
		return a
	}
	newJava, guarantee := "4.2.0", "exactly_once_v2"
	if c.source < "2.5" {
		newJava, guarantee = "3.9.2", "exactly_once"
	}
	classes := foreign.Classes(t, foreign.ClassPath(t, foreign.Streams), "testdata/Clients.java", "testdata/Counter.java")
	java := func(set foreign.Set) []string {
		jars := foreign.ClassPath(t, set)
		return []string{
			"java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dlog4j.configuration=file:" + filepath.Join(jars, "../../log4j.properties"),
			"-Dguarantee=" + guarantee, "-Dstate=" + t.TempDir(), fmt.Sprint("-Dreplicas=", c.brokers), fmt.Sprint("-Dfailover=", c.failover),
			"-cp", classes + string(os.PathListSeparator) + jars, "Clients",
		}
	}
	a.startProgram("java"+oldJava, java(foreign.Streams.At(oldJava)), roles...)
	a.startProgram("java"+newJava, java(foreign.Streams.At(newJava)), append(roles, "streams")...)
	return a
}

func (a *audience) startProgram(library string, words []string, roles ...string) {
	for _, role := range roles {
		a.hear(library+"-"+role, "started", "")
	}
	command := exec.CommandContext(a.ctx, words[0], slices.Concat(words[1:], []string{library, strings.Join(a.servers, ",")}, roles)...)
	var complaints strings.Builder
	command.Stderr = &complaints
	input, err := command.StdinPipe()
	must.NoError(a.t, err)
	output, err := command.StdoutPipe()
	must.NoError(a.t, err)
	must.NoError(a.t, command.Start())
	a.inputs = append(a.inputs, input)
	a.running.Go(func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			if words := strings.SplitN(lines.Text(), " ", 3); len(words) == 3 {
				a.hear(words[0], words[1], words[2])
			}
		}
		if err := command.Wait(); a.ctx.Err() == nil {
			a.hear(library+"-"+roles[0], "dead", fmt.Sprint(err))
		}
		if a.t.Failed() {
			a.t.Logf("the complaints of %s:\n%s", library, harness.Clip(complaints.String()))
		}
	})
}

func (a *audience) hear(name, kind, detail string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.events[name] = append(a.events[name], event{kind, detail, a.phase.Load(), time.Now().UnixMilli()})
}

func (a *audience) nextPhase() {
	a.phase.Add(1)
	for _, input := range a.inputs {
		_, err := fmt.Fprintln(input)
		must.NoError(a.t, err)
	}
}

// each visits the clients that have one of some roles. Without roles, it visits all.
func (a *audience) each(visit func(name string, events []event), roles ...string) {
	a.mu.Lock()
	all := maps.Clone(a.events)
	a.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if len(roles) == 0 || slices.Contains(roles, name[strings.LastIndexByte(name, '-')+1:]) {
			visit(name, all[name])
		}
	}
}

// until waits until no client of some roles lacks anything.
func (a *audience) until(what string, lacks func(name string, events []event) string, roles ...string) {
	a.t.Helper()
	eventually(a.t, what, func() (err error) {
		a.each(func(name string, events []event) {
			if last := events[len(events)-1]; last.kind == "dead" {
				a.t.Fatalf("%s has ended: %s", name, last.detail)
			}
		})
		var lacking []string
		a.each(func(name string, events []event) {
			if why := lacks(name, events); why != "" {
				lacking = append(lacking, fmt.Sprintf("%s %s; its last events are %+v", name, why, events[max(len(events)-3, 0):]))
			}
		}, roles...)
		if len(lacking) > 0 {
			err = fmt.Errorf("\n%s", strings.Join(lacking, "\n"))
		}
		return err
	})
}

func (a *audience) awaitEvent(kind string, roles ...string) {
	a.t.Helper()
	a.until("the event "+kind, func(_ string, events []event) string {
		if len(ofKind(events, kind)) == 0 {
			return "lacks it"
		}
		return ""
	}, roles...)
}

// awaitProgress returns when the clients that never rest have worked since the call.
func (a *audience) awaitProgress() {
	a.t.Helper()
	before := map[string]int{}
	a.each(func(name string, events []event) { before[name] = len(events) })
	a.until("progress", func(name string, events []event) string {
		if len(ofKind(events[before[name]:], "acked", "read", "counted")) < 4 {
			return "stands still"
		}
		return ""
	}, "idempotent", "transactional", "running", "streams")
}

// awaitPoll waits for a whole poll of librdkafka's idempotent producer, which reports acknowledgements only then.
func (a *audience) awaitPoll() {
	a.t.Helper()
	before := map[string]int{}
	a.each(func(name string, events []event) { before[name] = len(events) })
	a.until("a poll", func(name string, events []event) string {
		if strings.HasPrefix(name, "librdkafka") && len(ofKind(events[before[name]:], "polled")) < 2 {
			return "has not polled"
		}
		return ""
	}, "idempotent")
}

func ofKind(events []event, kinds ...string) []event {
	return slices.DeleteFunc(slices.Clone(events), func(e event) bool { return !slices.Contains(kinds, e.kind) })
}
