package main

import (
	"context"
	"slices"
	"time"

	"understudy/bench/rig"
)

// fault is a row of the matrix. stage.schedule turns it into steps of the rig.
type fault struct {
	name, title string
	scope       kind // the servers that it can strike
	// A fault of all servers can leave none to continue, and some faults concern all by their nature.
	onlyAlone, onlyTogether bool
	wholeMachine            bool // it strikes the broker and the coordinator with the victim's id
	needs                   need
	brokers, members        map[string]string // are added to the servers' configuration
	warmUp                  time.Duration     // before the fault, if longer than the constant warmUp

	// The parts of the schedule, in their order. Each may be missing.
	prepare part // before the victims are chosen
	before  part
	action  rig.Action
	strike  part
	lasts   bool // the hold begins only when all clients get answers again
	hold    time.Duration
	repair  part // then the rig heals and starts the victims, and the cluster settles
	after   part

	// losesRecords and losesZnodes say why acknowledged data may be lost when all servers are
	// struck together: records and committed offsets, or znodes.
	losesRecords, losesZnodes string
	mayEnd                    bool // servers may exit by themselves, and are then started again
	mayRefuse                 bool // servers may refuse to start; the matrix then does what they ask for
}

// part is a step that the rig has no action for.
type part func(context.Context, *stage) error

// need is a requirement of a fault, in addition to those of its action.
type need int

const (
	machines need = iota + 1 // of the rig
	hook                     // the program built with the tag chaos, and a clock that can jump
)

func (f *fault) needsMachines() bool { return f.needs == machines || f.action.NeedsMachines() }

// strikes reports whether the fault makes sense for a role.
func (f *fault) strikes(r *role) bool {
	if r.kind == both {
		return !f.onlyAlone
	}
	return !f.onlyTogether && (f.scope == both || f.scope == r.kind)
}

const (
	killHold = 1500 * time.Millisecond
	// cutHold lets the victim be replaced before it returns.
	cutHold = 4500 * time.Millisecond
	// silentHold begins when the others have continued.
	silentHold = 8 * time.Second
	// sessionHold outlasts a broker's session.
	sessionHold = 23 * time.Second
)

// flushEach makes a broker sync each record before it acknowledges it.
var flushEach = map[string]string{"log.flush.interval.messages": "1"}

var faults = slices.Concat(machineFaults, strains, hookedFaults, damageFaults(), accidents)

// machineFaults are actions of the rig.
var machineFaults = []*fault{
	{name: "kill", title: "kill -9", action: rig.Kill, hold: killHold},
	{name: "cut-out", title: "the victim receives but cannot send", action: rig.CutOut, hold: cutHold},
	{name: "cut-in", title: "the victim sends but cannot receive", action: rig.CutIn, hold: cutHold},
	{name: "disk-full", title: "a disk is full", action: rig.Fill, hold: 3 * time.Second, mayEnd: true},
	{
		name: "power-flushed", title: "power loss, with log.flush.interval.messages=1",
		brokers: flushEach, action: rig.PowerOff, hold: killHold,
	},
	lasting(fault{name: "plug", title: "a machine loses power", action: rig.PowerOff, wholeMachine: true}),
	lasting(fault{name: "freeze", title: "a server is frozen", action: rig.Freeze}),
	{name: "long-freeze", title: "a broker is frozen for longer than its session", scope: broker, onlyAlone: true, action: rig.Freeze, hold: sessionHold},
	lasting(fault{name: "disk-hangs", title: "a disk hangs", action: rig.Hang}),
	lasting(fault{name: "port", title: "cut off from brokers and clients", scope: broker, action: rig.CutPort}),
	lasting(fault{name: "peers", title: "cut off from the other brokers", scope: broker, action: rig.CutPeers}),
}

// lasting returns a fault that does not heal before every client works again.
func lasting(f fault) *fault {
	f.onlyAlone, f.lasts, f.hold = true, true, silentHold
	return &f
}
