package addresses

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/tools/fleet"
)

// programVariable has the path of understudy in a test that runs in its own namespaces.
const programVariable = "UNDERSTUDY_ADDRESSES_PROGRAM"

// family has the beginnings of the addresses in two subnets, and their size.
type family struct{ servers, clients, bits string }

var (
	ipv4 = family{"10.0.0.", "10.0.1.", "/24"}
	ipv6 = family{"fd00::", "fd01::", "/64 nodad"}
)

// site has the machines m1 to m4 and a router with the coordinator. The test is a client behind the router.
type site struct {
	*testing.T
	family
	program, dir string
	brokers      map[int]*exec.Cmd
}

// onSite runs the test again in new namespaces, which end with all their processes, and calls do there.
func onSite(t *testing.T, f family, do func(*site)) {
	longtest.Require(t)
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	s := &site{t, f, os.Getenv(programVariable), t.TempDir(), map[int]*exec.Cmd{}}
	if s.program != "" && os.Getpid() == 1 {
		s.build()
		do(s)
		return
	}
	if s.program == "" {
		program, _, remove, err := fleet.Build(t.Context())
		must.NoError(t, err)
		defer remove()
		s.program = program
	}
	inner := exec.Command(os.Args[0], "-test.v", "-test.timeout=5m", "-test.run=^"+t.Name()+"$")
	inner.Env = append(os.Environ(), programVariable+"="+s.program)
	inner.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS}
	output, err := inner.CombinedOutput()
	t.Logf("%s", output)
	must.NoError(t, err)
}

func (s *site) build() {
	s.run("mount -t proc proc /proc; mount -t tmpfs none /run; ip link set lo up; ip netns add router; ip -n router link set lo up")
	s.run("ip netns exec router sysctl net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0")
	s.run("ip -n router link add switch address 02:00:00:00:00:01 up type bridge; ip -n router addr add %s254%s dev switch", s.servers, s.bits)
	s.run("ip link add eth0 up type veth peer name clients netns router; ip -n router link set clients up")
	s.run("ip -n router addr add %[1]s254%[2]s dev clients; ip addr add %[1]s1%[2]s dev eth0; ip route add default via %[1]s254", s.clients, s.bits)
	for id := 1; id <= 4; id++ {
		s.run("ip netns add m%[1]d; ip -n router link add cable%[1]d master switch up type veth peer name eth0 netns m%[1]d", id)
		s.run("ip -n m%[1]d link set lo up; ip -n m%[1]d link set eth0 up; ip -n m%[1]d addr add %[2]s%[1]d%[3]s dev eth0", id, s.servers, s.bits)
		s.run("ip -n m%d route add default via %s254", id, s.servers)
	}
	s.start("ip netns exec router " + s.program + " coordinator --config " + s.file("zoo.cfg", "tickTime=2000", "clientPort=2181", "dataDir="+s.dir+"/zoo"))
}

// try runs a command without a shell, and returns its output.
func (s *site) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(s.Context(), 4*time.Minute)
	defer cancel()
	words := strings.Fields(line)
	output, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput()
	return string(output), err
}

// run returns the output of the last of some commands, which must succeed.
func (s *site) run(format string, args ...any) (output string) {
	s.Helper()
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), ";") {
		var err error
		if output, err = s.try(line); err != nil {
			s.Fatalf("%s: %v: %s", line, err, output)
		}
	}
	return output
}

func (s *site) start(line string) *exec.Cmd {
	words := strings.Fields(line)
	cmd := exec.CommandContext(s.Context(), words[0], words[1:]...)
	var log strings.Builder
	cmd.Stdout, cmd.Stderr = &log, &log
	must.NoError(s, cmd.Start())
	s.Cleanup(func() {
		if cmd.Wait(); s.Failed() {
			s.Logf("%s:\n%s", line, &log)
		}
	})
	return cmd
}

func (s *site) file(name string, lines ...string) string {
	path := filepath.Join(s.dir, name)
	must.NoError(s, os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o700))
	return path
}

func (s *site) host(number int) string { return fmt.Sprint(s.servers, number) }

func (s *site) at(number, port int) string { return net.JoinHostPort(s.host(number), fmt.Sprint(port)) }

// broker returns the command line of a broker with an address for clients.
func (s *site) broker(id int, address string, more ...string) string {
	config := s.file(fmt.Sprint(id, ".properties"), append(more, fmt.Sprint("broker.id=", id), fmt.Sprint("log.dirs=", s.dir, "/", id),
		"listeners=PLAINTEXT://"+s.at(id, 9093)+",CLIENTS://"+address, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT",
		"zookeeper.connect="+s.at(254, 2181), "zookeeper.connection.timeout.ms=60000", "understudy.http.address="+s.at(id, 9091),
		"group.initial.rebalance.delay.ms=300000")...)
	return fmt.Sprintf("ip netns exec m%d %s broker --config %s", id, s.program, config)
}

func (s *site) until(what string, done func() bool) {
	s.Helper()
	began := time.Now()
	for ; !done(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > 40*time.Second {
			s.Fatalf("waited in vain until %s", what)
		}
	}
	s.Logf("%s after %v", what, time.Since(began).Round(time.Millisecond))
}

func (s *site) has(machine, number int) bool {
	return strings.Contains(s.run("ip -n m%d addr", machine), " "+s.host(number)+"/")
}

func (s *site) signal(id int, signal syscall.Signal) {
	must.NoError(s, s.brokers[id].Process.Signal(signal))
}

func (s *site) cut(id int) { s.run("ip -n router link set cable%d nomaster", id) }

func (s *site) heal(id int) { s.run("ip -n router link set cable%d master switch", id) }
