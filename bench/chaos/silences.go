package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
)

// silentHold begins when the others have continued. It is longer than a session.
const silentHold = 8 * time.Second

const (
	noMajority  = "no server would be left to continue"
	onlyBrokers = "it is about the links of brokers"
)

// silences close no socket, and do not heal before every client works again.
var silences = []*fault{
	{
		name: "plug", title: "a machine loses power, with its broker and its coordinator", scope: both, notTogether: noMajority,
		needs: namespaces, lasts: true, hold: silentHold, strike: pullPlug, repair: plugIn,
		expected: "The other machines continue, and their brokers keep their sessions.",
	},
	{
		name: "freeze", title: "a server is frozen", scope: both, notTogether: noMajority,
		lasts: true, hold: silentHold, strike: pause, repair: resume,
		expected: "The others continue. When it wakes, it acknowledges nothing in its old role.",
	},
	{
		name: "disk-hangs", title: "a disk hangs", scope: both, notTogether: noMajority,
		needs: ownDisk, lasts: true, hold: silentHold, strike: eachDisk(rig.Disk.Hang), repair: eachDisk(rig.Disk.Resume),
		expected: "The server gives up its roles, and returns by itself when the disk answers.",
	},
	{
		name: "port", title: "a broker is cut off from brokers and clients", scope: broker, whyScope: onlyBrokers, notTogether: noMajority,
		needs: namespaces, lasts: true, hold: silentHold,
		strike: separation((*rig.Network).Separate, true), repair: separation((*rig.Network).Join, true),
		expected: stepsAside,
	},
	{
		name: "peers", title: "a broker is cut off from the other brokers", scope: broker, whyScope: onlyBrokers, notTogether: noMajority,
		needs: namespaces, lasts: true, hold: silentHold,
		strike: separation((*rig.Network).Separate, false), repair: separation((*rig.Network).Join, false),
		expected: stepsAside,
	},
}

const stepsAside = "Its session lives. Its witnesses report it, and it steps aside until they hear it again."

// pullPlug makes the broker and the coordinator with the victim's id the victims.
func pullPlug(ctx context.Context, s *stage) error {
	id := s.victims[0].ID
	s.victims = slices.DeleteFunc(s.Nodes(), func(node *fleet.Node) bool { return node.ID != id })
	return errors.Join(pause(ctx, s), cut(rig.Wholly)(ctx, s))
}

func plugIn(ctx context.Context, s *stage) error {
	s.victims.Kill()
	if err := restore(rig.Wholly)(ctx, s); err != nil {
		return err
	}
	return start(ctx, s)
}

func eachDisk(do func(rig.Disk, context.Context) error) func(context.Context, *stage) error {
	return func(ctx context.Context, s *stage) error {
		return s.victims.Each(func(node *fleet.Node) error { return do(rig.Disk(node.DataDir()), ctx) })
	}
}

func separation(do func(*rig.Network, context.Context, *fleet.Node, fleet.Nodes, bool) error, clients bool) func(context.Context, *stage) error {
	return func(ctx context.Context, s *stage) error { return do(s.network, ctx, s.victims[0], s.Brokers, clients) }
}

// continued waits until every client has got an answer to a request that it sent after this call.
func (s *stage) continued(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleBound)
	defer cancel()
	began := time.Now()
	if err := fleet.Poll(ctx, 20*time.Millisecond, func() error { return s.unanswered(began) }); err != nil {
		return fmt.Errorf("while the fault lasts, %w", err)
	}
	return nil
}
