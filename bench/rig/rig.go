// Package rig plays schedules of faults on real servers under load, and audits what the clients were told.
// The commands failover, chaos, mishap and soak differ only in their schedules, their clients and their judges.
//
// A command calls Open, starts the servers and its clients, calls Play, and then Audit. Faults of networks and
// disks need Linux and root.
package rig

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// Options describe a rig. Members, Brokers, MemberProgram and BrokerProgram must be set.
type Options struct {
	fleet.Options
	// Machines gives each server a network namespace and a disk: see Action.NeedsMachines.
	Machines bool
	// SmallDisks gives each server a disk that Fill can fill.
	SmallDisks bool
	// Processors limits each broker's processor time, as a container does. 0 means no limit.
	Processors float64
	// Bound limits each wait for the cluster.
	Bound time.Duration
	// KillAfter is the time from SIGTERM to SIGKILL. If it is 0, Stop fails unless the servers end cleanly.
	KillAfter time.Duration
	// Log gets each step and each exit of a server. It may be nil.
	Log func(...any)
}

// Rig is a cluster, its machines and its clients. One goroutine at a time may play steps.
type Rig struct {
	*trial.Cluster
	Network *Network // nil without Options.Machines

	// The command starts the clients that it wants, and Cluster.Load. The others stay nil.
	Probe   *trial.Probe
	Commits *trial.Commits
	Writers *trial.Writers
	Clients []Client

	// History has the steps that were played, for judges that compare times.
	History []Event
	// LosingPower is set between the halves of a power cut, which is one instant for a real machine. The kernel
	// of a paused server would confirm a client's packets. With nothing to repeat, a client with default timeouts
	// would not notice the restart for a minute, so it should send nothing meanwhile.
	LosingPower atomic.Bool

	options     Options
	disks       []Disk
	cgroups     []cgroup
	supervisors map[*fleet.Node]func() // of the servers that should run; a call ends the supervisor
	cures       map[*fleet.Node][]change
	exits       struct {
		sync.Mutex
		reasons []string
	}
}

// Client is a client of a command's own, for which Flow and Settle wait.
type Client interface {
	// Behind returns nil if requests from after an instant have succeeded, and otherwise what is missing.
	Behind(instant time.Time) error
}

// Open builds the machines and configures the servers, but starts none.
func Open(ctx context.Context, options Options) (*Rig, error) {
	if options.Log == nil {
		options.Log = func(...any) {}
	}
	r := &Rig{options: options, supervisors: map[*fleet.Node]func(){}, cures: map[*fleet.Node][]change{}}
	if err := r.build(ctx, options); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (r *Rig) build(ctx context.Context, options Options) (err error) {
	if options.Machines {
		if r.Network, err = openNetwork(ctx, options.Members, options.Brokers); err != nil {
			return err
		}
		r.Network.house(&options.Options)
	}
	if options.Processors > 0 {
		if err := r.limitProcessors(&options.Options); err != nil {
			return err
		}
	}
	if options.SmallDisks {
		err = r.mountDisks(ctx, mountSmallDisk)
	} else if options.Machines {
		err = r.mountDisks(ctx, MountDisk)
	}
	if err != nil {
		return err
	}
	if r.Cluster, err = trial.NewCluster(options.Options); err != nil || !options.Machines {
		return err
	}
	return r.apply(ctx, Flush, r.Members) // myid must survive a power cut
}

func (r *Rig) mountDisks(ctx context.Context, mount func(context.Context, string) (Disk, error)) error {
	for role, count := range map[string]int{"coordinator": r.options.Members, "broker": r.options.Brokers} {
		for id := 1; id <= count; id++ {
			disk, err := mount(ctx, filepath.Join(r.options.Dir, fmt.Sprint(role, "-", id), "data"))
			if err != nil {
				return err
			}
			r.disks = append(r.disks, disk)
		}
	}
	return nil
}

// Start starts the members that do not run, and then the brokers.
func (r *Rig) Start(ctx context.Context) error {
	return r.Play(ctx, On(Start, r.Members...), On(Start, r.Brokers...))
}

// Stop stops the brokers before the members, which they need for a clean end.
func (r *Rig) Stop(ctx context.Context) error {
	return r.Play(ctx, On(Stop, r.Brokers...), On(Stop, r.Members...))
}

// Close ends the clients and the servers, and removes the machines.
func (r *Rig) Close() {
	for _, disk := range r.disks {
		disk.Remove() // first: not even SIGKILL ends a process that waits for its disk
	}
	if r.Cluster != nil {
		r.abandonClients()
		r.kill(r.Nodes())
	}
	for _, group := range r.cgroups {
		group.remove()
	}
	if r.Network != nil {
		r.Network.close()
	}
}

func (r *Rig) abandonClients() {
	if r.Probe != nil {
		r.Probe.Close()
	}
	if r.Commits != nil {
		r.Commits.Stop()
	}
	if r.Writers != nil {
		r.Writers.Stop()
	}
	if r.Load != nil {
		r.Load.Abandon()
	}
}
