package rig

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"understudy/internal/tools/fleet"
)

const restartDelay = 3 * time.Second

// Running returns those of the nodes that were started, and that no step has ended.
func (r *Rig) Running(nodes fleet.Nodes) fleet.Nodes {
	return slices.DeleteFunc(slices.Clone(nodes), func(node *fleet.Node) bool { return r.supervisors[node] == nil })
}

// Down returns the nodes that are not Running.
func (r *Rig) Down(nodes fleet.Nodes) fleet.Nodes { return without(nodes, r.Running(nodes)) }

// Exits describes each time that a server has ended by itself.
func (r *Rig) Exits() []string {
	r.exits.Lock()
	defer r.exits.Unlock()
	return slices.Clone(r.exits.reasons)
}

func (r *Rig) start(ctx context.Context, nodes fleet.Nodes) error {
	nodes = r.Down(nodes)
	err := nodes.Start(ctx)
	for _, node := range nodes {
		if node.Process() == nil { // it has refused to start
			continue
		}
		supervising, cancel := context.WithCancel(context.WithoutCancel(ctx))
		done := make(chan struct{})
		r.supervisors[node] = func() { cancel(); <-done }
		go func() {
			defer close(done)
			r.supervise(supervising, node)
		}()
	}
	return err
}

// supervise starts a server again if it exits: Apache's broker does so after a crash, while its old session lasts.
func (r *Rig) supervise(ctx context.Context, node *fleet.Node) {
	restart := func() error { return node.Start(ctx) }
	for {
		select {
		case <-ctx.Done():
			return
		case <-node.Process().Exited():
		}
		reason := fmt.Sprintf("%s exited (%v)", node.Name, node.Process().ExitError())
		r.options.Log(reason)
		r.exits.Lock()
		r.exits.reasons = append(r.exits.reasons, reason)
		r.exits.Unlock()
		node.Kill() // forgets the process
		if fleet.Sleep(ctx, restartDelay) != nil || fleet.Poll(ctx, restartDelay, restart) != nil {
			return
		}
	}
}

func (r *Rig) endSupervisors(nodes fleet.Nodes) {
	for _, node := range r.Running(nodes) {
		r.supervisors[node]()
		delete(r.supervisors, node)
	}
}

func (r *Rig) stop(ctx context.Context, nodes fleet.Nodes) error {
	r.endSupervisors(nodes)
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(r.options.KillAfter, r.options.Bound))
	defer cancel()
	err := nodes.Stop(ctx)
	if err == nil || r.options.KillAfter == 0 {
		return err
	}
	r.options.Log(err) // they have ended nevertheless
	return nil
}

func (r *Rig) kill(nodes fleet.Nodes) {
	r.endSupervisors(nodes)
	if len(nodes) > 1 {
		_ = nodes.Pause() // so that none sees another one end; it fails for one that has just exited
	}
	nodes.Kill()
}
