package rig

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"understudy/internal/tools/fleet"
)

// change begins or ends a fault of one server.
type change func(context.Context, *fleet.Node) error

func (c change) each(ctx context.Context, nodes fleet.Nodes) error {
	return nodes.Each(func(node *fleet.Node) error { return c(ctx, node) })
}

func (r *Rig) apply(ctx context.Context, action Action, nodes fleet.Nodes) error {
	// Without disks of their own, these actions would freeze or fill the host's.
	if action.NeedsMachines() && !r.options.Machines || action == Fill && !r.options.SmallDisks {
		return errors.New("the rig was opened without the machines or disks for that")
	}
	switch action {
	case "":
		return nil
	case Stop:
		return r.stop(ctx, nodes)
	case Kill:
		r.kill(nodes)
		return nil
	case PowerOff:
		return r.powerOff(ctx, nodes)
	case Heal:
		return r.heal(ctx, nodes)
	case Start:
		return r.start(ctx, nodes)
	case Repair:
		return errors.Join(r.heal(ctx, nodes), r.start(ctx, nodes))
	case Flush:
		return onDisk(Disk.Flush).each(ctx, nodes)
	case Flow, Settle:
		return r.await(ctx, action == Settle)
	}
	begin, cure := r.lasting(action, nodes)
	for _, node := range nodes {
		r.cures[node] = append(r.cures[node], cure)
	}
	return begin.each(ctx, nodes)
}

// lasting returns what begins a fault at one of the nodes, and what ends it.
func (r *Rig) lasting(action Action, nodes fleet.Nodes) (begin, cure change) {
	switch action {
	case Freeze:
		return onProcess(fleet.Nodes.Pause), onProcess(fleet.Nodes.Resume)
	case Hang:
		return onDisk(Disk.Hang), onDisk(Disk.Resume)
	case Fill:
		return onDisk(Disk.fill), onDisk(Disk.free)
	case Cut:
		return r.Network.cut(toServer, fromServer)
	case CutIn:
		return r.Network.cut(toServer)
	case CutOut:
		return r.Network.cut(fromServer)
	case CutPeers, CutPort:
		return r.Network.separate(without(r.Brokers, nodes), action == CutPort)
	case Separate:
		return r.Network.separate(without(r.Nodes(), nodes), false)
	}
	panic(fmt.Sprintf("there is no action %q", action))
}

func onProcess(signal func(fleet.Nodes) error) change {
	return func(_ context.Context, node *fleet.Node) error { return signal(fleet.Nodes{node}) }
}

func onDisk(do func(Disk, context.Context) error) change {
	return func(ctx context.Context, node *fleet.Node) error { return do(Disk(node.DataDir()), ctx) }
}

func without(nodes, others fleet.Nodes) fleet.Nodes {
	return slices.DeleteFunc(slices.Clone(nodes), func(node *fleet.Node) bool { return slices.Contains(others, node) })
}

func (r *Rig) heal(ctx context.Context, nodes fleet.Nodes) error {
	err := nodes.Each(func(node *fleet.Node) (err error) {
		for _, cure := range slices.Backward(r.cures[node]) {
			err = errors.Join(err, cure(context.WithoutCancel(ctx), node))
		}
		return err
	})
	for _, node := range nodes {
		delete(r.cures, node)
	}
	return err
}

func (r *Rig) powerOff(ctx context.Context, nodes fleet.Nodes) error {
	r.LosingPower.Store(true)
	err := errors.Join(nodes.Pause(), r.apply(ctx, Cut, nodes))
	r.LosingPower.Store(false)
	r.kill(nodes)
	return errors.Join(err, onDisk(Disk.LosePower).each(ctx, nodes))
}
