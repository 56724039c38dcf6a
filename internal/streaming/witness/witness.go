package witness

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
)

// Broker is what a witness needs of its broker. No method waits.
type Broker interface {
	Local() health.Local
	// Observe is called once for each tick.
	Observe() health.Tick
	// Apply does the parts of a decision that concern replicas, clients and the controller.
	Apply(*health.Decision)
	// BrokerStarted is called when a new process of a broker has registered.
	BrokerStarted()
}

// Config of a Witness.
type Config struct {
	Self        cluster.BrokerID
	Broker      Broker
	Timeout     time.Duration // the shortest silence that is reported; 0: none is
	Listener    string        // that brokers use among themselves
	Network     peers.Network
	FailedDials *FailedDials // those of Network
	Registry    *registry.Registry
	Runner      background.Runner // Stop stops it
	Logger      *slog.Logger
}

// Witness runs a health.Monitor. Two loops do the work, so that neither a slow ensemble nor a slow broker holds up the
// other: watch pings and decides, exchange talks to the ensemble.
type Witness struct {
	config Config

	view        atomic.Pointer[health.View]
	viewChanged queue.Signal
	wanted      atomic.Pointer[[]journal.Silence] // this witness's reports
	changed     queue.Signal                      // wanted, or something in the ensemble
	outdated    outdated
	unreachable atomic.Int32 // see Unreachable

	// The answer to a ping takes no lock.
	pinged atomic.Bool  // since the last tick
	pong   atomic.Int32 // its error code
	vitals atomic.Pointer[health.Vitals]

	mu struct {
		sync.Mutex
		monitor     *health.Monitor
		connections map[*health.Peer]peers.Connection // for pings
		probes      map[*health.Peer]peers.Connection // for probes, while none is in flight
	}
}

// New returns a witness that does nothing before Start.
func New(config Config) *Witness {
	config.Timeout = min(config.Timeout, time.Hour)
	w := &Witness{config: config, viewChanged: queue.NewSignal(), changed: queue.NewSignal()}
	w.mu.monitor = health.NewMonitor(config.Self, config.Listener, config.Timeout)
	w.mu.connections = map[*health.Peer]peers.Connection{}
	w.mu.probes = map[*health.Peer]peers.Connection{}
	w.vitals.Store(&health.Vitals{})
	w.view.Store(&health.View{})
	w.wanted.Store(new([]journal.Silence))
	return w
}

// Start begins to watch. The broker is registered.
func (w *Witness) Start() {
	w.outdated.all()
	w.changed.Wake()
	w.config.Runner.Go(w.exchange)
	w.config.Runner.Go(w.watch)
	w.config.Runner.Loop((&trials{w, map[cluster.BrokerID]*failure{}}).run)
}

// Stop ends the loops, and waits for them. The reports end with the session.
func (w *Witness) Stop() {
	w.config.Runner.Stop()
	w.config.Runner.Join()
	w.mu.Lock()
	open := slices.AppendSeq(slices.Collect(maps.Values(w.mu.connections)), maps.Values(w.mu.probes))
	w.mu.connections = nil
	w.mu.probes = nil
	w.mu.Unlock()
	for _, connection := range open {
		connection.Close()
	}
}

// View returns the health of the cluster, as last read.
func (w *Witness) View() *health.View { return w.view.Load() }

// Verdict returns the unresponsive brokers, as last read.
func (w *Witness) Verdict() journal.Verdict { return w.view.Load().Verdict }

// Sick returns the sick brokers, as last read.
func (w *Witness) Sick() journal.Sickness { return w.view.Load().Sick }

// Unresponsive returns the ids in the verdict, without those of brokers whose disk is only full.
func (w *Witness) Unresponsive() (ids []cluster.BrokerID) {
	for _, found := range w.Verdict() {
		if !found.Full {
			ids = append(ids, found.Broker)
		}
	}
	return ids
}

// DiskHangs reports whether this broker was replaced because of its disk.
func (w *Witness) DiskHangs() bool {
	return slices.ContainsFunc(w.Verdict(), func(found journal.UnresponsiveBroker) bool {
		return found.Broker == w.config.Self && found.Cause() == journal.DiskHung
	})
}

// Brokers returns the registrations, as last read.
func (w *Witness) Brokers() []cluster.Broker { return w.view.Load().Brokers }

func (w *Witness) watch(ctx context.Context) {
	runner := w.config.Runner
	interval := health.Interval(w.config.Timeout)
	alone := true
	for due := runner.Now(); runner.Wait(ctx, due, w.viewChanged.Ready()); {
		var tick *health.Tick
		now := runner.Now()
		if !now.Before(due) {
			tick = new(w.config.Broker.Observe())
			tick.Late = runner.Now().Sub(due) > interval
			tick.Pinged = w.pinged.Swap(false)
		}
		wasAlone := alone
		status := w.step(ctx, now, tick)
		alone = status.Lease == 0 // it has no peer to ping
		switch {
		case tick != nil && alone:
			due = now.Add(max(interval, health.Recheck))
		case tick != nil, wasAlone && !alone:
			due = runner.NextTick(now, interval)
		}
	}
}

func (w *Witness) step(ctx context.Context, now time.Time, tick *health.Tick) health.Status {
	local := w.config.Broker.Local()
	w.mu.Lock()
	decision := w.mu.monitor.Step(now, w.view.Load(), local, tick)
	for _, p := range decision.Close {
		w.dropLocked(w.mu.connections, p)
		w.dropLocked(w.mu.probes, p)
	}
	w.mu.Unlock()
	w.pong.Store(int32(codeOf(decision.Pong)))
	if *w.vitals.Load() != decision.Vitals {
		w.vitals.Store(new(decision.Vitals))
	}
	if decision.Reports != nil {
		w.wanted.Store(decision.Reports)
		w.changed.Wake()
	}
	w.config.Broker.Apply(&decision)
	for _, p := range decision.Ping {
		w.ping(p, !local.Connected)
	}
	for _, p := range decision.Probe {
		w.config.Runner.Do(func() { w.probe(ctx, p) })
	}
	for _, dial := range decision.Dial {
		w.config.Runner.Do(func() { w.dial(ctx, dial) })
	}
	for _, note := range decision.Notes { // the log may be on the disk that hangs
		w.config.Runner.Do(func() { w.config.Logger.Log(ctx, slog.Level(note.Level), note.Message, note.Args...) })
	}
	return decision.Status
}
