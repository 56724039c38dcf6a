package controller

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// Effects has the work for the shell, in this order: Logs, Channels, Sends, Replies, CallOffs, Drains. If there are
// Ops, the shell then executes them as one batch with fenced writes, and calls Complete before any
// other Step. If Resign is not nil, the controller must resign for this reason, and there are no
// Ops.
type Effects struct {
	Logs     []LogLine
	Channels []ChannelChange
	Sends    []Send
	Replies  []kmsg.Response    // to the request of the Step; only one Effects after a Step has it
	Dead     []cluster.BrokerID // their sessions are to end
	CallOffs []CallOff
	Drains   []*Drain
	Ops      []registry.Op
	Resign   error
	// WakeAfter, if positive, asks for the event InquiryTicked after this time.
	WakeAfter time.Duration
}

// LogLine is one line for the log.
type LogLine struct {
	Level   slog.Level
	Message string
	Args    []any
}

// ChannelChange adds or removes a broker to which requests can be sent. A broker with a new
// incarnation or a new address is added again, in place of the old one.
type ChannelChange struct {
	Broker cluster.Broker
	Remove bool
}

// engine runs the handlers of the core, and collects the effects of the current step. A handler
// that needs the results of znode operations passes a function to execute. The engine calls it with
// the results.
type engine struct {
	now     time.Time
	effects Effects
	then    func([]registry.OpResult) // gets the results of effects.Ops
	awaited int                       // number of operations whose results the shell has not returned yet
	paused  func()                    // the rest of some large work; see pause.go
	failed  error                     // set once; the core does nothing more
}

// take returns the effects of the current step, and begins the next one.
func (e *engine) take() Effects {
	effects := e.effects
	e.effects = Effects{}
	e.awaited = len(effects.Ops)
	return effects
}

// resume passes the results of operations to the handler that asked for them.
func (e *engine) resume(results []registry.OpResult) {
	if len(results) != e.awaited {
		panic(fmt.Sprintf("controller: %d results for %d operations", len(results), e.awaited))
	}
	then := e.then
	e.awaited = 0
	e.then = nil
	if err := fatal(results); err != nil {
		e.failed = err
		e.effects.Resign = err
		return
	}
	then(results)
}

// fatal returns the first error after which the core cannot continue: another controller has fenced
// it, the session has expired, or the ensemble refuses an operation for an unexpected reason.
func fatal(results []registry.OpResult) error {
	for i := range results {
		err := results[i].Err
		switch {
		case err == nil, errors.Is(err, registry.ErrNoNode), errors.Is(err, registry.ErrNodeExists),
			errors.Is(err, registry.ErrBadVersion), errors.Is(err, registry.ErrNotEmpty), errors.Is(err, registry.ErrTooLarge):
		default:
			return err
		}
	}
	return nil
}

// execute asks the shell for a batch of operations; then gets the results. There is one batch at a
// time, so a handler must not do anything after this call. Without operations, then runs
// immediately.
func (e *engine) execute(ops []registry.Op, then func([]registry.OpResult)) {
	if e.failed != nil {
		return
	}
	if e.then != nil {
		panic("controller: two batches of operations at the same time")
	}
	if len(ops) == 0 {
		then(nil)
		return
	}
	e.effects.Ops = ops
	e.then = then
}

// executeIgnoring executes operations whose results do not matter to the core.
func (e *engine) executeIgnoring(ops []registry.Op, then func()) {
	e.execute(ops, func([]registry.OpResult) { then() })
}

func (e *engine) log(level slog.Level, message string, args ...any) {
	e.effects.Logs = append(e.effects.Logs, LogLine{level, message, args})
}

func (e *engine) reply(response kmsg.Response) {
	e.effects.Replies = append(e.effects.Replies, response)
}

func (e *engine) send(to cluster.BrokerID, request kmsg.Request) {
	e.effects.Sends = append(e.effects.Sends, Send{To: to, Request: request})
}

// readNotes reads and deletes the notifications under a znode.
func (e *engine) readNotes(parent string, then func(data [][]byte)) {
	e.execute([]registry.Op{{Kind: registry.OpChildren, Path: parent, Watch: true}}, func(results []registry.OpResult) {
		var reads, deletes []registry.Op
		for _, name := range results[0].Children {
			reads = append(reads, registry.Op{Kind: registry.OpGet, Path: parent + "/" + name})
			deletes = append(deletes, registry.Op{Kind: registry.OpDelete, Path: parent + "/" + name, Version: registry.AnyVersion})
		}
		e.execute(reads, func(results []registry.OpResult) {
			var data [][]byte
			for i := range results {
				if results[i].Err == nil {
					data = append(data, results[i].Data)
				}
			}
			e.executeIgnoring(deletes, func() { then(data) })
		})
	})
}

func (e *engine) changeChannel(change ChannelChange) {
	e.effects.Channels = append(e.effects.Channels, change)
}
