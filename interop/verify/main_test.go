package verify

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"understudy/internal/checks/foreign"
	"understudy/internal/checks/harness"
	"understudy/internal/checks/longtest"
	"understudy/internal/tools/fleet"
)

// program is the understudy binary under test.
var program string

func TestMain(m *testing.M) { foreign.RunWith(m, &program) }

// rounds is how often every server is killed: once, or UNDERSTUDY_VERIFY_ROUNDS times.
func rounds(t *testing.T) int {
	t.Helper()
	text := os.Getenv("UNDERSTUDY_VERIFY_ROUNDS")
	if text == "" {
		return 1
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("UNDERSTUDY_VERIFY_ROUNDS=%s: give a number of rounds", text)
	}
	return n
}

// kind is the project whose servers are tested.
type kind string

const (
	ours   kind = "understudy"
	apache kind = "Apache"
)

// servers configures a fleet of one kind; nothing runs yet.
func servers(t *testing.T, kind kind, members int, broker, member map[string]string) *fleet.Fleet {
	t.Helper()
	longtest.Require(t)
	options := fleet.Options{Binary: program, Members: members, BrokerProperties: broker, MemberProperties: member}
	if kind == apache {
		options.Program = foreign.Apache(t)
	}
	return harness.NewFleet(t, options)
}

func start(t *testing.T, nodes ...*fleet.Node) {
	t.Helper()
	if err := fleet.Nodes(nodes).Each(func(node *fleet.Node) error { return restart(harness.Limited(t), node) }); err != nil {
		t.Fatal(err)
	}
}

// restart starts a server until it stays up, as an operator would. An Apache broker exits if the
// znode of its previous session still exists, or if a busy machine lets its new session expire.
func restart(ctx context.Context, node *fleet.Node) error {
	for {
		err := node.Start(ctx)
		if err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), "NodeExists") && !strings.Contains(err.Error(), "SessionExpiredException") {
			return err
		}
	}
}

// run is a running verify.
type run struct {
	command *exec.Cmd
	stdout  bytes.Buffer
	stderr  progress
	ended   chan struct{}
	began   time.Time
}

// progress keeps the output of verify on stderr.
type progress struct {
	mu      sync.Mutex
	text    strings.Builder
	atWork  chan struct{} // closed when the clients have begun
	noticed bool
}

func (p *progress) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.text.Write(text)
	if !p.noticed && strings.Contains(p.text.String(), "at work") {
		p.noticed = true
		close(p.atWork)
	}
	return len(text), nil
}

func (p *progress) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.text.String()
}

// launch starts `understudy verify` with arguments.
func launch(t *testing.T, args ...string) *run {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rounds(t))*harness.MaxWait)
	t.Cleanup(cancel)
	r := &run{command: exec.CommandContext(ctx, program, append([]string{"verify"}, args...)...), ended: make(chan struct{}), began: time.Now()}
	r.stderr.atWork = make(chan struct{})
	r.command.Stdout, r.command.Stderr = &r.stdout, &r.stderr
	if err := r.command.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		_ = r.command.Wait() // the status is in ProcessState
		close(r.ended)
	}()
	return r
}

// expect waits until verify ends, checks its exit status and returns its report.
func (r *run) expect(t *testing.T, status int) string {
	t.Helper()
	<-r.ended
	t.Logf("verify took %v and reported:\n%s", time.Since(r.began).Round(time.Millisecond), &r.stdout)
	if got := r.command.ProcessState.ExitCode(); got != status {
		t.Fatalf("exit status %d, want %d; stderr:\n%s", got, status, &r.stderr)
	}
	return r.stdout.String()
}

// killPause is how long the servers work between two kills.
const killPause = time.Second

// strike kills one server at a time with kill -9 and restarts it, while verify runs. With several
// rounds, it also kills all of them together.
func (r *run) strike(t *testing.T, nodes ...*fleet.Node) {
	t.Helper()
	for range rounds(t) {
		for _, node := range nodes {
			r.kill(t, node)
		}
		if rounds(t) > 1 {
			r.kill(t, nodes...)
		}
	}
}

// work lets the clients work for a while, counted from when they have begun.
func (r *run) work(t *testing.T) {
	t.Helper()
	select {
	case <-r.stderr.atWork:
		select {
		case <-time.After(killPause):
			return
		case <-r.ended:
		}
	case <-r.ended:
	}
	t.Fatalf("verify ended too early; stderr:\n%s\n%s", &r.stderr, &r.stdout)
}

// kill kills servers at the same moment and starts them again.
func (r *run) kill(t *testing.T, nodes ...*fleet.Node) {
	t.Helper()
	r.work(t)
	fleet.Nodes(nodes).Kill()
	start(t, nodes...)
}

// finish ends the run when the faults are over, so that its duration need not be guessed. Verify
// then checks its history, as after Ctrl-C.
func (r *run) finish(t *testing.T) {
	t.Helper()
	r.work(t)
	if err := r.command.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
}
