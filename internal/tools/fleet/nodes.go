package fleet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
)

// Nodes are servers that are started, stopped or disturbed at the same time. Stop, Kill, Pause and
// Resume affect only the nodes that are running.
type Nodes []*Node

// Addrs lists the nodes' client addresses.
func (n Nodes) Addrs() (addrs []string) {
	for _, node := range n {
		addrs = append(addrs, node.Addr)
	}
	return addrs
}

// Each calls do for all nodes at the same time.
func (n Nodes) Each(do func(*Node) error) error {
	errs := make([]error, len(n))
	var wait sync.WaitGroup
	for i, node := range n {
		wait.Go(func() { errs[i] = do(node) })
	}
	wait.Wait()
	return errors.Join(errs...)
}

// Start starts the nodes and waits until all are ready.
func (n Nodes) Start(ctx context.Context) error {
	return n.Each(func(node *Node) error { return node.Start(ctx) })
}

// Stop shuts the nodes down cleanly.
func (n Nodes) Stop(ctx context.Context) error {
	return n.Each(func(node *Node) error { return node.Stop(ctx) })
}

// Kill ends the nodes with SIGKILL, and waits until all have exited.
func (n Nodes) Kill() {
	for _, node := range n { // send all signals before waiting for an exit
		if process := node.Process(); process != nil {
			_ = process.command.Process.Kill() // it may have ended by itself
		}
	}
	for _, node := range n {
		node.Kill()
	}
}

// Pause stops the nodes with SIGSTOP.
func (n Nodes) Pause() error { return n.signal((*Process).Pause) }

// Resume lets paused nodes continue.
func (n Nodes) Resume() error { return n.signal((*Process).Resume) }

func (n Nodes) signal(send func(*Process) error) error {
	return n.Each(func(node *Node) error {
		if process := node.Process(); process != nil {
			return send(process)
		}
		return nil
	})
}

// EnsembleLeader returns the member that reports that it leads the ensemble.
func (f *Fleet) EnsembleLeader() (*Node, error) { return f.MemberIn("leader") }

// MemberIn returns a member that reports the given mode, "leader" or "follower".
func (f *Fleet) MemberIn(mode string) (*Node, error) {
	for _, node := range f.Members {
		if text, err := FourLetterWord(node.Addr, "srvr"); err == nil && strings.Contains(text, "Mode: "+mode) {
			return node, nil
		}
	}
	return nil, errors.New("no coordinator reports that it is a " + mode)
}

// LogEnds returns the end of each server's log, for the output of a failed test.
func (f *Fleet) LogEnds() string {
	var ends strings.Builder
	for _, node := range f.Nodes() {
		if text, err := os.ReadFile(node.LogFile()); err == nil {
			fmt.Fprintf(&ends, "the end of the log of %s:\n%s\n", node.Name, text[max(0, len(text)-3000):])
		}
	}
	return ends.String()
}
