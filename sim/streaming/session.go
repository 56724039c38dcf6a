package streaming

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/broker/registration"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// zkClient is a broker's session over the simulated network: what zkclient.Client is in a server.
type zkClient struct {
	noShutdown
	b       *broker
	id      jute.SessionID
	config  zkclient.Config
	expired bool
	// detached is set from the loss of the connection until the next one.
	detached bool
}

// noShutdown has the methods of a client that only Broker.Shutdown calls, which is not simulated. They panic.
type noShutdown struct{ registration.Client }

// noAnswer is the result of something that the ensemble does not answer.
type noAnswer struct{}

// askEnsemble has a loop wait until something has run at the ensemble. After an error it may have run, or
// may run later.
func (b *broker) askEnsemble(ctx context.Context, do func() any) (any, error) {
	timeout := 300 * time.Millisecond
	if b.w.network.ensembleHost != nil { // a real client would find another member, and wait for that one's leader
		timeout = b.w.config.sessionTimeout * 2 / 3
	}
	answer, err := b.await(ctx, func(done func(any, error)) {
		b.zk.call(timeout, func(reply func(any)) {
			if answer := do(); answer != (noAnswer{}) {
				reply(answer)
			}
		}, done)
	})
	if errors.Is(err, errTimeout) {
		err = zkclient.ErrConnectionLoss
	}
	return answer, err
}

func (b *broker) connect(ctx context.Context, config zkclient.Config) (registration.Client, error) {
	for ctx.Err() == nil {
		if id, err := b.askEnsemble(ctx, func() any { return b.w.ensemble.newSession(b) }); err == nil {
			c := &zkClient{b: b, id: id.(jute.SessionID), config: config}
			b.session, b.onEvent = c.id, config.OnEvent
			c.pingLater()
			return c, nil
		}
	}
	return nil, ctx.Err()
}

// closeSession ends the session of another process, which must have ended. Sometimes the request is lost.
func (b *broker) closeSession(ctx context.Context, _ zkclient.Config, old zkclient.Session) error {
	_, err := b.askEnsemble(ctx, func() any {
		s := b.w.ensemble.sessions[old.ID]
		if s != nil && s.connected() {
			b.w.Fail("session-life", "session 0x%x of broker %d is closed by another process while its own runs", s.id, b.id)
		}
		if s != nil && (b.w.config.scripted || !b.w.OneIn(4)) {
			b.w.ensemble.expire(s, "closed by the next incarnation")
		}
		return nil
	})
	return err
}

// pingLater keeps the session, and learns of its end.
func (c *zkClient) pingLater() {
	b, ensemble := c.b, c.b.w.ensemble
	interval := b.w.config.sessionTimeout / 4
	if b.w.config.scripted { // the real client notices soon that it has to connect again
		interval = 250 * time.Millisecond
	}
	b.w.inProcess(b, interval, func() {
		if c.expired {
			return
		}
		c.pingLater()
		b.zk.call(2*interval, func(reply func(any)) { reply(ensemble.hear(c.id)) }, func(alive any, err error) {
			if err == nil && !alive.(bool) {
				c.expire()
			} else if s := ensemble.sessions[c.id]; err == nil && s != nil {
				ensemble.deliver(s, b.zk)
			}
		})
	})
}

func (c *zkClient) expire() {
	if c.expired {
		return
	}
	b := c.b
	b.w.Trace("expired", "broker %d learns that session 0x%x has expired", b.id, c.id)
	c.expired, b.expired = true, true
	c.config.OnState(zkclient.Expired)
	lost := b.epoch
	b.w.inProcess(b, time.Nanosecond, func() { b.lossSeen, b.lostEpoch = true, max(b.lostEpoch, lost) }) // when its loops know it, too
}

func (c *zkClient) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	return c.DoAll(ctx, []zkclient.Op{op})[0]
}

// DoAll sends the operations in several messages, so that those of others come between.
func (c *zkClient) DoAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result {
	b, w := c.b, c.b.w
	if w.config.chunkTime > 0 && !w.Calm && slices.ContainsFunc(ops, fenced) {
		b.loops.Wait(ctx, b.clock().Add(w.Between(0, w.config.chunkTime)))
	}
	results := make([]zkclient.Result, 0, len(ops))
	for rest := ops; len(rest) > 0; rest = ops[len(results):] {
		some, err := c.send(ctx, rest[:min(len(rest), 1+w.Rand.IntN(max(4, len(ops))))])
		if results = append(results, some...); err != nil {
			return append(results, slices.Repeat([]zkclient.Result{{Err: err}}, len(ops)-len(results))...)
		}
	}
	return results
}

// fenced reports whether an operation is a write of a controller.
func fenced(op zkclient.Op) bool {
	return len(op.Ops) > 0 && op.Ops[0].Code == jute.OpCheck && op.Ops[0].Path == registry.PathControllerEpoch
}

// send sends one message. After an error, no later operation of the pipeline is executed.
func (c *zkClient) send(ctx context.Context, ops []zkclient.Op) ([]zkclient.Result, error) {
	b, w := c.b, c.b.w
	if c.expired {
		return nil, zkclient.ErrSessionExpired
	}
	var writer cluster.ControllerEpoch
	if b.registered {
		writer = b.serving.Controller.Epoch()
	}
	believed := maps.Clone(b.believed)
	carryOut := func() []zkclient.Result {
		if w.config.silenceTimeout > 0 {
			w.noteReports(ops)
		}
		w.check.writer, w.check.believed = writer, believed
		defer func() { w.check.writer = 0 }()
		return store{w.ensemble, c.id}.DoAll(ctx, ops)
	}
	answer, err := b.askEnsemble(ctx, func() any {
		if w.ensemble.hear(c.id) && w.ensemble.withholds(w.ensemble.sessions[c.id], ops, func() { carryOut() }) {
			return noAnswer{}
		}
		return carryOut()
	})
	if err != nil {
		return nil, err
	}
	results := answer.([]zkclient.Result)
	for i := range results {
		if id, ok := registry.BrokerOfPath(ops[i].Path); ok && ops[i].Watch && results[i].Err == nil {
			b.believed[id] = cluster.BrokerEpoch(results[i].Stat.Czxid)
		}
	}
	switch last := results[len(results)-1].Err; {
	case errors.Is(last, zkclient.ErrSessionExpired):
		c.expire()
	case errors.Is(last, zkclient.ErrConnectionLoss):
		return results, last
	}
	return results, nil
}

// Close ends the session in which a broker asks for the tiered topics. The ensemble lets it expire.
func (c *zkClient) Close() error {
	c.expired = true
	return nil
}

func (c *zkClient) Session() zkclient.Session { return zkclient.Session{ID: c.id} }

// Absences is always 0: a backup of the ensemble is only restored while all brokers are down.
func (c *zkClient) Absences() int64 { return 0 }

// confirmSession notes for the checker that the broker has confirmed its registration after a pause.
func (b *broker) confirmSession(ctx context.Context) error {
	if !b.registered {
		return errTimeout
	}
	pauses, session := b.pauses, b.w.ensemble.sessions[b.session]
	err := b.serving.ConfirmSession(ctx)
	if err == nil && session != nil && pauses == b.pauses {
		b.unconfirmed = false
	}
	return err
}

// sessionFile is where a broker saves its session. Locks last until the machine restarts.
type sessionFile struct{ *broker }

func (b sessionFile) Locks() []string               { return []string{strconv.Itoa(b.boots)} }
func (b sessionFile) Load() []registry.SavedSession { return b.savedOnDisk }
func (b sessionFile) Remove()                       { b.savedOnDisk = nil }

func (b sessionFile) Save(session zkclient.Session) {
	b.savedOnDisk = []registry.SavedSession{{ID: session.ID, Locks: b.Locks()}}
}
