package rig

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"strings"
	"time"

	"understudy/internal/tools/fleet"
)

// A Sickness makes a server slow. It returns what begins that, and what ends it. All need Options.Machines.
type Sickness func(r *Rig) (begin, cure change)

// Sicken returns a step that lasts until Heal. A server can have one fault of its network at a time.
func (r *Rig) Sicken(sickness Sickness, nodes ...*fleet.Node) Step {
	return Call("sicken", func(ctx context.Context) error {
		if !r.options.Machines {
			return errors.New("the rig was opened without machines")
		}
		for _, node := range nodes {
			begin, cure := sickness(r)
			if err := begin(ctx, node); err != nil {
				return err
			}
			r.cures[node] = append(r.cures[node], cure)
		}
		return nil
	})
}

// SplitPackets makes all machines send packets of the MTU. By default, the kernel passes 64 KiB through a virtual cable
// as one packet, which no real link loses as a whole. Call it before the servers start: a socket keeps the old size.
func (n *Network) SplitPackets(ctx context.Context) error {
	lines := []string{"ip link set " + n.bridge + " gso_max_segs 1"}
	for _, space := range n.spaces {
		lines = append(lines, "ip -n "+space+" link set eth0 gso_max_segs 1")
	}
	return commands(ctx, lines...)
}

// condition is a part of a classic BPF program: it loads a number of a packet, and compares that with a value.
type condition struct{ load, offset, compare, value uint32 }

// These are from linux/filter.h.
const (
	loadWord, loadLength = 0x20, 0x80
	isEqual, isGreater   = 0x15, 0x25
	randomWord           = 0xfffff038 // an offset for loadWord
)

func byChance(share float64) condition {
	return condition{loadWord, randomWord, isGreater, uint32((1 - share) * math.MaxUint32)}
}

func addressedTo(host string) condition {
	const destination = 14 + 16 // after the Ethernet header
	b := netip.MustParseAddr(host).As4()
	return condition{loadWord, destination, isEqual, uint32(b[0])<<24 | uint32(b[1])<<16 | uint32(b[2])<<8 | uint32(b[3])}
}

// dropping returns a program in tc's notation, which drops the packets that meet all conditions.
func dropping(conditions ...condition) string {
	var program []string
	for i, c := range conditions {
		toPass := 2*(len(conditions)-i) - 1
		program = append(program, fmt.Sprintf("%d 0 0 %d", c.load, c.offset), fmt.Sprintf("%d 0 %d %d", c.compare, toPass, c.value))
	}
	program = append(program, "6 0 0 2", "6 0 0 0") // return TC_ACT_SHOT; return TC_ACT_OK
	return fmt.Sprint(len(program), ",", strings.Join(program, ","))
}

// Loss drops a share of a server's packets, in each direction.
func Loss(share float64) Sickness {
	return func(r *Rig) (begin, cure change) {
		return r.Network.filter(dropping(byChance(share)), toServer, fromServer)
	}
}

// LossTo drops a share of the packets from a server to another one.
func LossTo(other *fleet.Node, share float64) Sickness {
	return func(r *Rig) (begin, cure change) {
		_, host := r.Network.place(other)
		return r.Network.filter(dropping(addressedTo(host), byChance(share)), fromServer)
	}
}

// SmallMTU drops a server's frames above some bytes, in each direction, and tells no sender.
func SmallMTU(bytes uint32) Sickness {
	return func(r *Rig) (begin, cure change) {
		return r.Network.filter(dropping(condition{loadLength, 0, isGreater, bytes}), toServer, fromServer)
	}
}

// shaped adds queues to a device. tc returns the beginning of a command for a kind of object and a verb.
func shaped(tc func(node *fleet.Node, what string) string, queues ...[2]string) (begin, cure change) {
	begin = func(ctx context.Context, node *fleet.Node) (err error) {
		for _, queue := range queues {
			err = errors.Join(err, Command(ctx, tc(node, queue[0]+" add")+queue[1]))
		}
		return err
	}
	return begin, func(ctx context.Context, node *fleet.Node) error { return Command(ctx, tc(node, "qdisc del")+"root") }
}

func (n *Network) tcAtServer(node *fleet.Node, what string) string {
	space, _ := n.place(node)
	return "tc -n " + space + " " + what + " dev eth0 "
}

func (n *Network) tcAtSwitch(node *fleet.Node, what string) string {
	return "tc " + what + " dev " + n.ports[node.Name] + " "
}

func bucket(kilobits int) string {
	return fmt.Sprintf("tbf rate %dkbit burst 4k latency 50ms", kilobits)
}

// Uplink limits what a server sends, in kbit/s.
func Uplink(kilobits int) Sickness {
	return func(r *Rig) (begin, cure change) {
		return shaped(r.Network.tcAtServer, [2]string{"qdisc", "root " + bucket(kilobits)})
	}
}

// Downlink limits what a server receives, in kbit/s.
func Downlink(kilobits int) Sickness {
	return func(r *Rig) (begin, cure change) {
		return shaped(r.Network.tcAtSwitch, [2]string{"qdisc", "root " + bucket(kilobits)})
	}
}

// UplinkTo limits what a server sends to another one, in kbit/s. Unlike with Network.Narrow, small packets wait, too.
func UplinkTo(other *fleet.Node, kilobits int) Sickness {
	return func(r *Rig) (begin, cure change) {
		_, host := r.Network.place(other)
		return shaped(r.Network.tcAtServer,
			[2]string{"qdisc", "root handle 1: htb"},
			[2]string{"class", "parent 1: classid 1:1 htb rate 1gbit quantum 60000"},
			[2]string{"qdisc", "parent 1:1 " + bucket(kilobits)},
			[2]string{"filter", "parent 1: protocol ip u32 match ip dst " + host + " flowid 1:1"})
	}
}

// Starved lets a server run for a share of the time, in slices of 10 ms. A cgroup's quota would not slow a server that
// needs less.
func Starved(share float64) Sickness {
	const slice = 10 * time.Millisecond
	return func(*Rig) (begin, cure change) {
		var stop context.CancelFunc
		ended := make(chan error, 1)
		begin = func(ctx context.Context, node *fleet.Node) error {
			ctx, stop = context.WithCancel(ctx)
			go func() {
				var err error
				for server := (fleet.Nodes{node}); err == nil && fleet.Sleep(ctx, slice) == nil; {
					err = server.Pause()
					time.Sleep(time.Duration(float64(slice)/share) - slice)
					err = errors.Join(err, server.Resume())
				}
				ended <- err
			}()
			return nil
		}
		return begin, func(context.Context, *fleet.Node) error { stop(); return <-ended }
	}
}

// SlowWrites lets the disk of a running server take a time for each write, one after the other.
func SlowWrites(write time.Duration) Sickness {
	return func(r *Rig) (begin, cure change) {
		var slow SlowDisks
		begin = func(_ context.Context, node *fleet.Node) (err error) {
			if slow, err = NewSlowDisks(); err != nil {
				return err
			}
			r.cgroups = append(r.cgroups, slow.group)
			return errors.Join(slow.group.set("cgroup.procs", node.Process().PID()), slow.limit(Disk(node.DataDir()), "write", write))
		}
		return begin, func(_ context.Context, node *fleet.Node) error {
			return slow.limit(Disk(node.DataDir()), "write", time.Microsecond)
		}
	}
}
