package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	probeTopic = "probe"
	// silenceLength is how long a silence lasts at least.
	silenceLength = 8 * time.Second
	// silenceBound is how long it lasts at most. Apache's brokers never get over some kinds.
	silenceBound = time.Minute
	// watched is how long a round lasts if clients should not notice its fault. It is enough for a new
	// leader, and for every session to move.
	watched = 2 * time.Second
)

// fault is one row of the table: an action of the rig on some servers, which are repaired after each round.
type fault struct {
	name    string
	action  rig.Action
	brokers choice
	member  string // the mode of a member of the ensemble that fails, too; "" means none
	target  string // of our brokers on our ensemble
	what    string
}

// choice selects the brokers that fail, and the partitions that are measured.
type choice int

const (
	noBroker      choice = iota // all partitions
	aLeader                     // not the controller; the partitions that it leads
	theController               // the partitions that it leads
	anyLeader                   // the partitions that it leads
	aFollower                   // not the controller; the partitions that it follows
	aZone                       // with its member; all partitions, because each loses a replica
)

const bothLead = "the same, and they are the controller and the coordinators' leader"

var faults = []fault{
	{"none", "", noBroker, "", "", "nothing at all, for two seconds (the machine's own noise)"},
	{"leader", rig.Kill, aLeader, "", "median < 100, p99 < 300", "kill -9 of a partition leader"},
	{"controller", rig.Kill, theController, "", "median < 40", "the same, the victim is the controller, too"},
	{"both", rig.Kill, anyLeader, "leader", "< 1000", "kill -9 of a leader and of the coordinator's leader together"},
	{"coordinator", rig.Kill, noBroker, "leader", "unnoticed", "kill -9 of the coordinator's leader alone"},
	{"pause", rig.Freeze, aLeader, "", "median < 500", "SIGSTOP of a leader (one request in flight, timeout 50 ms)"},
	{"machine", rig.Freeze, aLeader, "follower", "median < 500", "SIGSTOP of a leader and of a coordinator"},
	{"machine-leading", rig.Freeze, theController, "leader", "median < 1000", bothLead},
	{"power", rig.PowerOff, aLeader, "follower", "median < 500", "a leader and a coordinator lose power"},
	{"power-leading", rig.PowerOff, theController, "leader", "median < 1000", bothLead},
	{"zone", rig.Freeze, aZone, "", "p99 < 1000", "SIGSTOP of one zone of three, with its brokers and its coordinator"},
	{"disk", rig.Hang, aLeader, "", "median < 1500", "a leader's disk hangs (60000: it never ended)"},
	{"disk-leading", rig.Hang, theController, "leader", "median < 1500",
		"so does that of the coordinators' leader; the broker is the controller"},
	{"port", rig.CutPort, aLeader, "", "median < 1000", "a leader is cut off from brokers and clients; its session lives"},
	{"peers", rig.CutPeers, aLeader, "", "median < 1000", "a leader is cut off from the other brokers only"},
	{"follower", rig.Freeze, aFollower, "", "median < 1200", "SIGSTOP of a follower"},
	{"shutdown", rig.Stop, anyLeader, "", "p99 < 50", "SIGTERM of a leader (controlled shutdown)"},
}

// forClients reports whether --clients measures the fault.
func (f fault) forClients() bool { return f.brokers == aLeader || f.brokers == theController }

// probed reports whether a probe measures the fault, because a leader falls silent. franz-go waits for such a
// server longer than the partitions are without a leader. The load continues, to account for its records.
func (f fault) probed() bool {
	return f.action != rig.Kill && f.action != rig.Stop && f.brokers != noBroker && f.brokers != aFollower
}

// victims returns the servers that a fault strikes now, and the broker among them if there is just one.
func (t *testbed) victims(ctx context.Context, f fault) (all fleet.Nodes, broker *fleet.Node, err error) {
	if f.brokers == aZone {
		return t.nextZone(), nil, nil
	}
	if f.member != "" {
		member, err := t.MemberIn(f.member)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, member)
	}
	if f.brokers == noBroker {
		return all, nil, nil
	}
	controller, err := t.Load.Controller(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, node := range t.Brokers {
		if controls := int32(node.ID) == controller; f.brokers == anyLeader || controls == (f.brokers == theController) {
			return append(all, node), node, nil
		}
	}
	return nil, nil, fmt.Errorf("no broker fits: the controller is %d", controller)
}

func (t *testbed) measuredPartitions(ctx context.Context, f fault, broker *fleet.Node) ([]int32, error) {
	if broker == nil {
		return t.Load.Partitions(), nil
	}
	if f.probed() {
		return t.Probe.AwaitLedBy(ctx, int32(broker.ID))
	}
	led, err := t.Load.AwaitLedBy(ctx, int32(broker.ID))
	if f.brokers == aFollower {
		return slices.DeleteFunc(t.Load.Partitions(), func(p int32) bool { return slices.Contains(led, p) }), err
	}
	return led, err
}

// strike plays the fault, waits until the partitions take writes again, and repairs the victims.
func (t *testbed) strike(ctx context.Context, f fault) (outcome trial.Outcome, err error) {
	victims, broker, err := t.victims(ctx, f)
	if err != nil {
		return outcome, err
	}
	partitions, err := t.measuredPartitions(ctx, f, broker)
	if err != nil {
		return outcome, err
	}
	step := rig.On(f.action, victims...)
	if f.brokers == noBroker {
		step.Wait = watched
	}
	measure, topic, least := t.Load.Strike, failoverTopic, time.Duration(0)
	if f.probed() {
		measure, topic, least = t.probeSilence, probeTopic, silenceLength
	}
	outcome, err = measure(ctx, f.name, partitions, trial.Sudden(func() error { return t.Play(ctx, step) }))
	if broker != nil && f.brokers != aFollower && f.action != rig.Stop {
		t.Explain(&outcome, topic, broker)
	}
	rest := rig.Step{Wait: time.Until(outcome.Struck.Add(least))}
	return outcome, errors.Join(err, t.Play(ctx, rest, rig.On(rig.Repair, victims...)))
}

// probeSilence is Probe.Strike, but gives up after silenceBound, which is then the result.
func (t *testbed) probeSilence(ctx context.Context, name string, partitions []int32, f trial.Fault) (trial.Outcome, error) {
	bounded, cancel := context.WithTimeout(ctx, silenceBound)
	defer cancel()
	outcome, err := t.Probe.Strike(bounded, name, partitions, f)
	if err != nil && !outcome.Struck.IsZero() && ctx.Err() == nil {
		outcome.Gap, err = silenceBound, nil
	}
	return outcome, err
}
