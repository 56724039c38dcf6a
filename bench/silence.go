package main

import (
	"context"
	"errors"
	"time"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	probeTopic = "probe"
	// silenceLength is how long a silence lasts at least: longer than the session of one of our brokers.
	silenceLength = 8 * time.Second
	// silenceBound is how long it lasts at most. Apache's brokers never get over some kinds.
	silenceBound = time.Minute
)

// silence is a fault of a broker that closes no socket. It returns what begins it and what ends it.
type silence func(context.Context, *testbed, *fleet.Node) (begin, end func() error, err error)

// memberChoice selects the members of the ensemble that fail together with a broker.
type memberChoice func(members fleet.Nodes, leader *fleet.Node) fleet.Nodes

func noMember(fleet.Nodes, *fleet.Node) fleet.Nodes { return nil }

func leadingMember(_ fleet.Nodes, leader *fleet.Node) fleet.Nodes { return fleet.Nodes{leader} }

func followingMember(members fleet.Nodes, leader *fleet.Node) fleet.Nodes {
	if members[0] == leader {
		return members[1:2:2]
	}
	return members[:1:1]
}

func frozen(with memberChoice) silence {
	return func(_ context.Context, t *testbed, broker *fleet.Node) (begin, end func() error, err error) {
		leader, err := t.EnsembleLeader()
		nodes := append(with(t.Members, leader), broker)
		return nodes.Pause, nodes.Resume, err
	}
}

// unplugged is frozen for a machine whose kernel does not answer either.
func unplugged(with memberChoice) silence {
	return func(ctx context.Context, t *testbed, broker *fleet.Node) (begin, end func() error, err error) {
		leader, err := t.EnsembleLeader()
		nodes := append(with(t.Members, leader), broker)
		cut := func(node *fleet.Node) error { return t.network.Cut(ctx, node, rig.Wholly) }
		restore := func(node *fleet.Node) error { return t.network.Restore(context.WithoutCancel(ctx), node, rig.Wholly) }
		begin = func() error { return errors.Join(nodes.Pause(), nodes.Each(cut)) }
		return begin, func() error { return errors.Join(nodes.Each(restore), nodes.Resume()) }, err
	}
}

func hangingDisk(with memberChoice) silence {
	return func(ctx context.Context, t *testbed, broker *fleet.Node) (begin, end func() error, err error) {
		leader, err := t.EnsembleLeader()
		each := func(ctx context.Context, do func(rig.Disk, context.Context) error) (err error) {
			for _, node := range append(with(t.Members, leader), broker) {
				err = errors.Join(err, do(rig.Disk(node.DataDir()), ctx))
			}
			return err
		}
		begin = func() error { return each(ctx, rig.Disk.Hang) }
		return begin, func() error { return each(context.WithoutCancel(ctx), rig.Disk.Resume) }, err
	}
}

func separated(fromClients bool) silence {
	return func(ctx context.Context, t *testbed, broker *fleet.Node) (begin, end func() error, err error) {
		begin = func() error { return t.network.Separate(ctx, broker, t.Brokers, fromClients) }
		return begin, func() error { return t.network.Join(ctx, broker, t.Brokers, fromClients) }, nil
	}
}

func (t *testbed) startProbe(ctx context.Context) (err error) {
	if t.probe == nil {
		t.probe, err = trial.StartProbe(context.WithoutCancel(ctx), t.Bootstrap(), probeTopic, failoverPartitions)
	}
	return err
}

func (f *fault) silenceLeader(ctx context.Context, t *testbed) (outcome trial.Outcome, err error) {
	if err := t.startProbe(ctx); err != nil {
		return outcome, err
	}
	node, _, err := t.victim(ctx, f.wanted)
	if err != nil {
		return outcome, err
	}
	partitions, err := t.probe.AwaitLedBy(ctx, int32(node.ID))
	if err != nil {
		return outcome, err
	}
	begin, end, err := f.silence(ctx, t, node)
	if err != nil {
		return outcome, err
	}
	return t.probeSilence(ctx, node, partitions, begin, end)
}

// probeSilence measures with a probe: franz-go waits for a silent server longer than the partitions are
// without a leader. The load continues, to account for its records. The silence ends only after the
// partitions take writes again, or after silenceBound, which is then the result. The outcome has the
// phases of a broker's failover, unless broker is nil.
func (t *testbed) probeSilence(ctx context.Context, broker *fleet.Node, partitions []int32, begin, end func() error) (outcome trial.Outcome, err error) {
	bounded, cancel := context.WithTimeout(ctx, silenceBound)
	defer cancel()
	outcome, err = t.probe.Strike(bounded, "silence", partitions, trial.Sudden(begin))
	switch {
	case err == nil:
		if broker != nil {
			t.Explain(&outcome, probeTopic, broker)
		}
		<-time.After(time.Until(outcome.Struck.Add(silenceLength)))
	case !outcome.Struck.IsZero() && ctx.Err() == nil:
		outcome.Gap, err = silenceBound, nil
	}
	return outcome, errors.Join(err, end())
}
