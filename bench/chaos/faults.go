package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
)

// fault is a row of the table.
type fault struct {
	name, title string
	expected    string // for the legend
	scope       kind   // the servers that it can strike; both: any
	whyScope    string // why the fault makes no sense for the roles of the other half
	notAlone    string // why it makes no sense for one server; "" if it does
	notTogether string // why it makes no sense for all servers together; "" if it does
	needs       need
	warmUp      time.Duration // before the strike, if longer than the constant warmUp
	hold        time.Duration // between strike and repair
	lasts       bool          // the hold begins only when all clients get answers again
	slowLinks   bool          // the prober gives up before any answer comes, so the ordinary producer is measured
	// brokers and members are added to the servers' configuration.
	brokers, members map[string]string
	// before runs when the cluster has been under load for a while. The matrix waits until it has
	// settled again.
	before         func(context.Context, *stage) error
	strike, repair func(context.Context, *stage) error
	// after runs when the cluster has settled. The matrix then waits until it has settled again.
	after func(context.Context, *stage) error
	// losesRecords and losesZnodes say why acknowledged data may be lost when all servers are
	// struck together: records and committed offsets, or znodes.
	losesRecords, losesZnodes string
	mayEnd                    bool // servers may exit by themselves, and are then started again
	mayRefuse                 bool // servers may refuse to start; the matrix then does what they ask for
	// damages is the kind of file that the fault damages, or nil.
	damages *fileKind
}

// need is a requirement of a fault, in addition to processes and signals.
type need int

const (
	namespaces   need = 1 << iota // root, ip and tc
	smallDisk                     // root, to mount a file system of its own
	ownDisk                       // the same, for one that can hang
	hook                          // the program built with the tag chaos
	unsyncedHook                  // the same, but data that is not synced does not reach the files
	clockHook                     // the same, with a clock that can be put forward and back
)

// senseless returns why a cell makes no sense, "" if it does.
func (f *fault) senseless(r *role) string {
	switch {
	case r.kind == both:
		return f.notTogether
	case f.scope != both && r.kind != f.scope:
		return f.whyScope
	}
	return f.notAlone
}

func kill(_ context.Context, s *stage) error {
	s.victims.Kill()
	return nil
}

// start starts the victims. If a victim refuses to start, that is a result, not an error of the
// matrix.
func start(ctx context.Context, s *stage) error {
	return s.victims.Each(func(node *fleet.Node) error {
		if err := node.Start(ctx); err != nil {
			return &refusal{node, err}
		}
		return nil
	})
}

// refusal is a server that does not start.
type refusal struct {
	node *fleet.Node
	err  error
}

func (r *refusal) Error() string { return fmt.Sprintf("%s refuses to start: %v", r.node.Name, r.err) }

func (r *refusal) Unwrap() error { return r.err }

func pause(_ context.Context, s *stage) error  { return s.victims.Pause() }
func resume(_ context.Context, s *stage) error { return s.victims.Resume() }

func cut(which rig.Direction) func(context.Context, *stage) error {
	return func(ctx context.Context, s *stage) error {
		return s.victims.Each(func(node *fleet.Node) error { return s.network.Cut(ctx, node, which) })
	}
}

func restore(which rig.Direction) func(context.Context, *stage) error {
	return func(ctx context.Context, s *stage) error {
		return s.victims.Each(func(node *fleet.Node) error { return s.network.Restore(ctx, node, which) })
	}
}

const (
	killHold = 1500 * time.Millisecond
	// cutHold is longer than the session timeout of 3 s that brokers ask for, so that the victim
	// is replaced before it returns.
	cutHold = 4500 * time.Millisecond
)

var faults = slices.Concat(processFaults, networkFaults, silences, strains, clockFaults, diskFaults, damageFaults(), accidents)

var processFaults = []*fault{
	{
		name: "kill", title: "kill -9, restart after 1.5 s", scope: both, hold: killHold, strike: kill, repair: start,
		expected: "Closed sockets show it, and the server is replaced at once.",
	},
}

var networkFaults = []*fault{
	{
		name: "cut-out", title: "one-way cut for 4.5 s: the victim receives but cannot send", scope: both, needs: namespaces, hold: cutHold, strike: cut(rig.Outbound), repair: restore(rig.Outbound),
		expected: "Requests reach the victim, but its responses are lost. A repeated request must not be executed twice.",
	},
	{
		name: "cut-in", title: "one-way cut for 4.5 s: the victim sends but cannot receive", scope: both, needs: namespaces, hold: cutHold, strike: cut(rig.Inbound), repair: restore(rig.Inbound),
		expected: "The victim must not keep its role only because others receive its messages.",
	},
}
