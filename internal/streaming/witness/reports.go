package witness

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/registry"
)

// OnZkEvent handles a watch event of the broker's session, or an event without a path after a new session.
// It does not block.
func (w *Witness) OnZkEvent(event zkclient.Event) {
	id, ofBroker := registry.BrokerOfPath(event.Path)
	switch {
	case event.Path == "":
		w.outdated.all()
	case event.Path == registry.PathBrokerIDs:
		w.outdated.note()
	case ofBroker:
		w.outdated.note(id)
	case event.Path != registry.PathSilences:
		return
	}
	w.changed.Wake()
}

// outdated says which registrations have changed since they were read.
type outdated struct {
	mu      sync.Mutex
	changes brokerChanges
}

type brokerChanges struct {
	list bool // the list has to be read
	all  bool // and so has each registration; otherwise only the new ones, and those in ids
	ids  []cluster.BrokerID
}

func (o *outdated) note(ids ...cluster.BrokerID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.changes.list = true
	o.changes.ids = append(o.changes.ids, ids...)
}

func (o *outdated) all() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.changes = brokerChanges{list: true, all: true}
}

// take is called before the reading, so that an event during it is not lost.
func (o *outdated) take() brokerChanges {
	o.mu.Lock()
	defer o.mu.Unlock()
	changes := o.changes
	o.changes = brokerChanges{}
	return changes
}

// namesPerSecond bounds what a broker reads of the list of reports. Each change makes all brokers list them again, and a
// cut between two zones has hundreds of changes in a moment.
const namesPerSecond = 10_000

// exchange stores this witness's reports, and reads those of all, whenever one of them changes.
func (w *Witness) exchange(ctx context.Context) {
	retry := background.Retry{First: 20 * time.Millisecond, Last: time.Second}
	for again := (time.Time{}); w.config.Runner.Wait(ctx, again, w.changed.Ready()); {
		again = time.Time{}
		if err := w.exchangeOnce(ctx); err != nil {
			w.config.Logger.Debug("cannot exchange the reports of silent brokers; retrying", "error", err)
			again = w.config.Runner.Now().Add(retry.Next())
		} else {
			retry.Succeeded()
		}
		pause := (time.Duration(len(w.view.Load().Reports)) * time.Second / namesPerSecond).Truncate(time.Millisecond)
		if pause > 0 {
			background.Sleep(ctx, w.config.Runner, pause)
		}
	}
}

func (w *Witness) exchangeOnce(ctx context.Context) error {
	store := w.config.Registry
	before := w.view.Load()
	reports, err := store.SilencesAfter(ctx, before.Reports, true)
	if err != nil {
		return err
	}
	brokers, err := w.readBrokers(ctx, before.Brokers)
	if err != nil {
		return err
	}
	w.view.Store(health.Judge(brokers, reports))
	started := func(b cluster.Broker) bool {
		known := before.Broker(b.ID)
		return b.FirstEpoch == 0 && (known == nil || known.Epoch != b.Epoch)
	}
	if slices.ContainsFunc(brokers, started) {
		w.config.Broker.BrokerStarted()
	}
	w.viewChanged.Wake()

	// Each write fires the watch, so another reading follows.
	wanted := *w.wanted.Load()
	for _, report := range wanted {
		if !slices.ContainsFunc(reports, report.Same) {
			err = cmp.Or(err, store.ReportSilence(ctx, &report))
		}
	}
	for _, report := range reports {
		if report.Witness == w.config.Self && !slices.ContainsFunc(wanted, report.Same) {
			err = cmp.Or(err, store.WithdrawSilence(ctx, &report))
		}
	}
	return err
}

// readBrokers brings the registrations up to date.
func (w *Witness) readBrokers(ctx context.Context, before []cluster.Broker) ([]cluster.Broker, error) {
	changes := w.outdated.take()
	if !changes.list {
		return before, nil
	}
	known := slices.DeleteFunc(slices.Clone(before), func(b cluster.Broker) bool { return changes.all || slices.Contains(changes.ids, b.ID) })
	brokers, err := w.config.Registry.BrokersBesides(ctx, known, true)
	if err != nil {
		w.outdated.all()
	}
	return brokers, err
}
