package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"understudy/internal/tools/fleet"
)

// Network is a bridge with a network namespace for each server. The load stays in the namespace
// of this process, at the bridge's own address, and is never cut off itself.
//
// A packet filter (a classic BPF program at the host's end of the
// server's cable) cuts either direction. It needs no kernel module but cls_bpf, and drops
// silently, as a broken switch does: no side gets an error.
type Network struct {
	bridge string
	subnet string
	ports  map[string]string // node name -> the host's end of its cable
	spaces []string
}

// The hooks for filters at the host's end of a cable. There, the server's packets are incoming.
const (
	toServer   = "egress"
	fromServer = "ingress"
)

// Missing returns why this process cannot build machines, or "" if it can.
func Missing() string {
	if os.Geteuid() != 0 {
		return "it needs root"
	}
	for _, tool := range []string{"ip", "tc", "mkfs.ext4", "fsfreeze"} {
		if _, err := exec.LookPath(tool); err != nil {
			return "there is no program " + tool + " (Debian: iproute2, e2fsprogs, util-linux)"
		}
	}
	return ""
}

// Command runs a program. No word of the line has a space, but the further arguments may.
func Command(ctx context.Context, line string, arguments ...string) error {
	words := append(strings.Fields(line), arguments...)
	output, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", line, err, strings.TrimSpace(string(output)))
	}
	return nil
}

func commands(ctx context.Context, lines ...string) error {
	for _, line := range lines {
		if err := Command(ctx, line); err != nil {
			return err
		}
	}
	return nil
}

// openNetwork builds the bridge. Names and addresses come from the process id, so that two runs do
// not meet.
func openNetwork(ctx context.Context, members, brokers int) (*Network, error) {
	pid := os.Getpid()
	n := &Network{bridge: fmt.Sprintf("uschaos%x", pid), subnet: fmt.Sprintf("10.%d.%d", 128+pid>>8&0x7f, pid&0xff), ports: map[string]string{}}
	err := commands(ctx, "ip link add "+n.bridge+" type bridge", "ip addr add "+n.clientHost()+"/24 dev "+n.bridge, "ip link set "+n.bridge+" up")
	if err != nil {
		n.close()
		return nil, err
	}
	for role, count := range map[string]int{"coordinator": members, "broker": brokers} {
		for id := 1; id <= count; id++ {
			if err := n.attach(ctx, role, id); err != nil {
				n.close()
				return nil, err
			}
		}
	}
	return n, nil
}

func (n *Network) space(role string, id int) string {
	return fmt.Sprintf("%s-%s%d", n.bridge, role[:1], id)
}

// host is the address of a server.
func (n *Network) host(role string, id int) string {
	if role == "broker" {
		id += 100
	}
	return fmt.Sprintf("%s.%d", n.subnet, id)
}

func (n *Network) clientHost() string { return n.subnet + ".254" }

// place returns the namespace and the address of a server.
func (n *Network) place(node *fleet.Node) (space, host string) {
	role, _, _ := strings.Cut(node.Name, " ")
	return n.space(role, node.ID), n.host(role, node.ID)
}

func (n *Network) attach(ctx context.Context, role string, id int) error {
	space, port := n.space(role, id), fmt.Sprintf("us%x%s%d", os.Getpid(), role[:1], id)
	n.spaces = append(n.spaces, space)
	n.ports[fmt.Sprintf("%s %d", role, id)] = port
	return commands(ctx,
		"ip netns add "+space,
		"ip link add "+port+" type veth peer name eth0 netns "+space,
		"ip link set "+port+" master "+n.bridge+" up",
		"tc qdisc add dev "+port+" clsact",
		"ip -n "+space+" addr add "+n.host(role, id)+"/24 dev eth0",
		"ip -n "+space+" link set eth0 up",
		"ip -n "+space+" link set lo up",
	)
}

// house changes the options of a fleet, whose programs are set, so that each server runs in its namespace.
func (n *Network) house(options *fleet.Options) {
	options.MemberHost = func(id int) string { return n.host("coordinator", id) }
	options.BrokerHost = func(id int) string { return n.host("broker", id) }
	options.MemberProgram, options.BrokerProgram = n.inside(options.MemberProgram), n.inside(options.BrokerProgram)
}

func (n *Network) inside(choose func(id int) *fleet.Program) func(id int) *fleet.Program {
	return func(id int) *fleet.Program {
		return Prefixed(choose(id), func(role string) []string { return []string{"ip", "netns", "exec", n.space(role, id)} })
	}
}

// GiveServiceAddress adds a listener with a service address to a broker that has not started, and makes it its Addr.
func (n *Network) GiveServiceAddress(broker *fleet.Node) error {
	inside := broker.Addr
	broker.Addr = fmt.Sprintf("%s.%d:9092", n.subnet, 200+broker.ID)
	listeners := "PLAINTEXT://" + inside + ",CLIENTS://" + broker.Addr
	return errors.Join(broker.Set("listeners", listeners), broker.Set("advertised.listeners", listeners),
		broker.Set("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CLIENTS:PLAINTEXT"), broker.Set("understudy.service.address.listener", "CLIENTS"))
}

// cut drops a server's packets at some hooks.
func (n *Network) cut(hooks ...string) (begin, cure change) { return n.filter(dropping(), hooks...) }

// filter applies a BPF program to a server's packets at some hooks.
func (n *Network) filter(program string, hooks ...string) (begin, cure change) {
	edit := func(verb string, arguments ...string) change {
		return func(ctx context.Context, node *fleet.Node) (err error) {
			for _, hook := range hooks {
				err = errors.Join(err, Command(ctx, "tc filter "+verb+" dev "+n.ports[node.Name]+" "+hook, arguments...))
			}
			return err
		}
	}
	return edit("add", "bpf", "direct-action", "bytecode", program), edit("del")
}

// separate drops the packets between a server and some others, and with clients those of this process, too.
// Each side sends them to an unused MAC address.
func (n *Network) separate(others fleet.Nodes, clients bool) (begin, cure change) {
	edit := func(format string) change {
		return func(ctx context.Context, node *fleet.Node) error {
			return n.neighbours(ctx, format, node, others, clients)
		}
	}
	return edit("replace %s lladdr 02:00:00:00:00:01"), edit("del %s")
}

func (n *Network) neighbours(ctx context.Context, format string, node *fleet.Node, others fleet.Nodes, clients bool) error {
	line := func(host, device string) string { return "neigh " + fmt.Sprintf(format, host) + " dev " + device }
	space, host := n.place(node)
	var own, theirs []string
	for _, other := range others {
		if otherSpace, otherHost := n.place(other); other != node {
			own, theirs = append(own, line(otherHost, "eth0")), append(theirs, "ip -n "+otherSpace+" "+line(host, "eth0"))
		}
	}
	if clients {
		own, theirs = append(own, line(n.clientHost(), "eth0")), append(theirs, "ip "+line(host, n.bridge))
	}
	batch := exec.CommandContext(ctx, "ip", "-n", space, "-batch", "-") // so that all links fail at the same time
	batch.Stdin = strings.NewReader(strings.Join(own, "\n") + "\n")
	if output, err := batch.CombinedOutput(); err != nil {
		return fmt.Errorf("change the neighbours of %s: %w: %s", node.Name, err, output)
	}
	return commands(ctx, theirs...)
}

// Narrow permanently limits the large packets from a server to each of the others. Small ones do not wait behind
// them, so that a test of lagging followers is no test of late pings.
func (n *Network) Narrow(ctx context.Context, node *fleet.Node, others fleet.Nodes, megabits int) error {
	space, _ := n.place(node)
	add := func(kind, format string, args ...any) string {
		return "tc -n " + space + " " + kind + " add dev eth0 " + fmt.Sprintf(format, args...)
	}
	lines := []string{
		add("qdisc", "root handle 1: htb"),
		add("filter", "parent 1: protocol ip prio 1 u32 match u16 0 0xfc00 at 2 flowid 1:"), // shorter than 1,024 bytes
	}
	for i, other := range without(others, fleet.Nodes{node}) {
		_, host := n.place(other)
		lines = append(lines, add("class", "parent 1: classid 1:%d htb rate %dmbit quantum 60000", i+1, megabits),
			add("filter", "parent 1: protocol ip prio 2 u32 match ip dst %s flowid 1:%d", host, i+1))
	}
	return commands(ctx, lines...)
}

// close removes everything.
func (n *Network) close() {
	ctx := context.Background()
	for _, port := range n.ports {
		_ = Command(ctx, "ip link del "+port) // it may not exist; with its namespace, it would only go later
	}
	for _, space := range n.spaces {
		_ = Command(ctx, "ip netns del "+space) // as above
	}
	_ = Command(ctx, "ip link del "+n.bridge) // as above
}
