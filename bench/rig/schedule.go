package rig

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/internal/tools/fleet"
)

// Server names a broker, or a member of the ensemble. Those with the same id share a machine.
type Server struct {
	Member bool
	ID     int
}

// Broker returns the broker with an id.
func Broker(id int) Server { return Server{false, id} }

// Member returns the member with an id.
func Member(id int) Server { return Server{true, id} }

// ServerOf returns the name of a node.
func ServerOf(node *fleet.Node) Server {
	return Server{strings.HasPrefix(node.Name, "coordinator"), node.ID}
}

// IsBroker is the opposite of Member.
func (s Server) IsBroker() bool { return !s.Member }

func (s Server) String() string {
	if s.Member {
		return fmt.Sprint("z", s.ID)
	}
	return fmt.Sprint("b", s.ID)
}

// Action is what a step does. The zero value does nothing.
type Action string

// These actions end processes.
const (
	Stop Action = "stop" // SIGTERM
	Kill Action = "kill" // SIGKILL
	// PowerOff ends a server without a packet, and its disk loses the page cache. The machine is silent until Heal.
	PowerOff Action = "power-off"
)

// These actions last until Heal.
const (
	Freeze   Action = "freeze"    // SIGSTOP
	Hang     Action = "hang-disk" // as during a snapshot
	Fill     Action = "fill-disk" // to the last byte; it needs Options.SmallDisks
	Cut      Action = "cut"       // off from all servers and clients
	CutIn    Action = "cut-in"    // the servers send, but receive nothing
	CutOut   Action = "cut-out"   // the servers receive, but send nothing
	CutPeers Action = "cut-peers" // off from the other brokers
	CutPort  Action = "cut-port"  // off from the other brokers, and from the clients
	Separate Action = "separate"  // the servers reach only each other and the clients
)

// These actions are no faults.
const (
	Heal   Action = "heal"
	Start  Action = "start"  // those that were ended; it waits for as long as fleet.Program.Await
	Repair Action = "repair" // Heal, then Start
	Flush  Action = "flush"  // the kernel's write-back
	Flow   Action = "flow"   // waits until all clients get answers
	Settle Action = "settle" // the same, and until the running servers serve and their replicas are in sync
)

// NeedsMachines reports whether the action needs Options.Machines.
func (a Action) NeedsMachines() bool {
	return slices.Contains([]Action{PowerOff, Hang, Cut, CutIn, CutOut, CutPeers, CutPort, Separate}, a)
}

// Step is an action on some servers at the same time, and the time until the next step.
type Step struct {
	Action  Action
	Servers []Server
	Wait    time.Duration
	call    func(context.Context) error
}

// On returns a step for servers that were chosen while the cluster runs.
func On(action Action, nodes ...*fleet.Node) Step {
	step := Step{Action: action}
	for _, node := range nodes {
		step.Servers = append(step.Servers, ServerOf(node))
	}
	return step
}

// Call returns a step that the rig has no action for, such as damage to a file.
func Call(name string, do func(context.Context) error) Step {
	return Step{Action: Action(name), call: do}
}

// For returns the step with a time until the next one.
func (s Step) For(wait time.Duration) Step {
	s.Wait = wait
	return s
}

func (s Step) String() string {
	text := cmp.Or(string(s.Action), "wait")
	for _, each := range s.Servers {
		text += " " + each.String()
	}
	if s.Wait > 0 {
		text += ", " + s.Wait.String()
	}
	return text
}

// Event is a step that was played. Its action took effect between the two times.
type Event struct {
	Step
	Began, Done time.Time
}

// Play plays steps until one fails. The error is ErrStuck if Flow or Settle has waited in vain.
func (r *Rig) Play(ctx context.Context, steps ...Step) (err error) {
	for _, step := range steps {
		r.options.Log(step)
		began := time.Now()
		if step.call != nil {
			err = step.call(ctx)
		} else {
			err = r.apply(ctx, step.Action, r.NodesOf(step.Servers))
		}
		if err != nil {
			return fmt.Errorf("%v: %w", step, err)
		}
		r.History = append(r.History, Event{step, began, time.Now()})
		if err := fleet.Sleep(ctx, step.Wait); err != nil {
			return err
		}
	}
	return nil
}

// NodesOf returns the nodes with these names.
func (r *Rig) NodesOf(servers []Server) fleet.Nodes {
	return slices.DeleteFunc(r.Nodes(), func(node *fleet.Node) bool { return !slices.Contains(servers, ServerOf(node)) })
}
