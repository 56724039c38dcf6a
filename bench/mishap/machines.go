package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"sync/atomic"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
)

const (
	stopBound    = 30 * time.Second // from SIGTERM to SIGKILL, as in Kubernetes
	restartDelay = 3 * time.Second
)

// machines carry out the steps. Each server has a network namespace, a disk, and a supervisor that starts it
// again if it exits: Apache's broker does so after a crash, while its old session lasts.
type machines struct {
	*fleet.Fleet
	network     *rig.Network
	supervisors map[*fleet.Node]func() // of the servers that should run; a call ends the supervisor
	silence     action                 // the latest one
	exits       atomic.Int32
	// losingPower holds the clients between the halves of a power cut, which is one instant for a real machine. The kernel of
	// a paused server would confirm their packets. With nothing to repeat, they would not notice its restart for a minute.
	losingPower atomic.Bool
}

func newMachines(ctx context.Context, options fleet.Options, program fleet.Program) (m *machines, err error) {
	m = &machines{supervisors: map[*fleet.Node]func(){}}
	if m.network, err = rig.OpenNetwork(ctx, options.Members, options.Brokers); err != nil {
		return nil, err
	}
	for role, count := range map[string]int{"coordinator": options.Members, "broker": options.Brokers} {
		for id := 1; id <= count; id++ {
			if _, err := rig.MountDisk(ctx, filepath.Join(options.Dir, fmt.Sprint(role, "-", id), "data")); err != nil {
				return nil, err
			}
		}
	}
	program.Await = func(context.Context, string, string) error { return nil } // it may need a later step to get ready
	options.MemberProgram = func(int) *fleet.Program { return &program }
	options.BrokerProgram = options.MemberProgram
	m.network.Place(&options)
	m.Fleet, err = fleet.New(options)
	return m, err
}

func (m *machines) nodes(servers []server) (nodes fleet.Nodes) {
	for _, s := range servers {
		if s.member {
			nodes = append(nodes, m.Members[s.id-1])
		} else {
			nodes = append(nodes, m.Brokers[s.id-1])
		}
	}
	return nodes
}

// running returns those of the nodes that should run.
func (m *machines) running(nodes fleet.Nodes) (running fleet.Nodes) {
	for _, node := range nodes {
		if m.supervisors[node] != nil {
			running = append(running, node)
		}
	}
	return running
}

func (m *machines) apply(ctx context.Context, a action, servers ...server) error {
	nodes := m.nodes(servers)
	switch a {
	case start:
		return m.start(ctx, nodes)
	case stop, kill, powerOff:
		return m.end(ctx, a, servers)
	case flush:
		return eachDisk(ctx, nodes, rig.Disk.Flush)
	case heal:
		_, end := m.silencer(ctx, m.silence, servers)
		return nodes.Each(end)
	}
	m.silence = a
	begin, _ := m.silencer(ctx, a, servers)
	return nodes.Each(begin)
}

// silencer returns what begins a glitch at one of the servers, and what ends it.
func (m *machines) silencer(ctx context.Context, a action, servers []server) (begin, end func(*fleet.Node) error) {
	switch a {
	case freeze:
		return func(n *fleet.Node) error { return fleet.Nodes{n}.Pause() },
			func(n *fleet.Node) error { return fleet.Nodes{n}.Resume() }
	case hang:
		return func(n *fleet.Node) error { return rig.Disk(n.DataDir()).Hang(ctx) },
			func(n *fleet.Node) error { return rig.Disk(n.DataDir()).Resume(ctx) }
	case separate:
		others := m.nodes(without(append(numbered(broker, len(m.Brokers)), numbered(member, len(m.Members))...), servers...))
		return func(n *fleet.Node) error { return m.network.Separate(ctx, n, others, false) },
			func(n *fleet.Node) error { return m.network.Join(ctx, n, others, false) }
	}
	return func(n *fleet.Node) error { return m.network.Cut(ctx, n, rig.Wholly) },
		func(n *fleet.Node) error { return m.network.Restore(ctx, n, rig.Wholly) }
}

func eachDisk(ctx context.Context, nodes fleet.Nodes, do func(rig.Disk, context.Context) error) error {
	return nodes.Each(func(node *fleet.Node) error { return do(rig.Disk(node.DataDir()), ctx) })
}

func (m *machines) start(ctx context.Context, nodes fleet.Nodes) error {
	if err := nodes.Start(ctx); err != nil {
		return err
	}
	for _, node := range nodes {
		supervising, cancel := context.WithCancel(context.WithoutCancel(ctx))
		done := make(chan struct{})
		m.supervisors[node] = func() { cancel(); <-done }
		go func() {
			defer close(done)
			m.supervise(supervising, node)
		}()
	}
	return nil
}

func (m *machines) supervise(ctx context.Context, node *fleet.Node) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-node.Process().Exited():
		}
		log.Println(node.Name, "exited:", node.Process().ExitError())
		m.exits.Add(1)
		node.Kill() // forgets the process
		if fleet.Sleep(ctx, restartDelay) != nil || fleet.Poll(ctx, restartDelay, func() error { return node.Start(ctx) }) != nil {
			return
		}
	}
}

func (m *machines) end(ctx context.Context, how action, servers []server) error {
	nodes := m.nodes(servers)
	for _, node := range nodes {
		m.supervisors[node]()
		delete(m.supervisors, node)
	}
	if how == stop {
		bounded, cancel := context.WithTimeout(ctx, stopBound)
		defer cancel()
		if err := nodes.Stop(bounded); err != nil {
			log.Println(err) // they have ended nevertheless
		}
		return nil
	}
	err := nodes.Pause() // so that none sees another one end
	if how == kill {
		nodes.Kill()
		return err
	}
	m.losingPower.Store(true)
	err = errors.Join(err, m.apply(ctx, cut, servers...))
	m.losingPower.Store(false)
	nodes.Kill()
	return errors.Join(err, eachDisk(ctx, nodes, rig.Disk.LosePower))
}

// thaw frees the processes that wait for a disk, which nothing else could end.
func (m *machines) thaw() {
	if m.silence == hang {
		_ = eachDisk(context.Background(), m.Nodes(), rig.Disk.Resume) // fails for disks that do not hang
	}
}
