package witness

import (
	"cmp"
	"context"
	"slices"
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
	_, ofBroker := registry.BrokerOfPath(event.Path)
	if ofBroker || event.Path == registry.PathBrokerIDs || event.Path == "" {
		w.brokersRead.Store(false)
	} else if event.Path != registry.PathSilences {
		return
	}
	w.changed.Wake()
}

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
	}
}

func (w *Witness) exchangeOnce(ctx context.Context) error {
	store := w.config.Registry
	before := w.view.Load()
	brokers := before.Brokers
	reports, err := store.Silences(ctx, true)
	if err != nil {
		return err
	}
	upToDate := w.brokersRead.Swap(true) // before the read, so that an event during it is not lost
	if !upToDate {
		brokers, err = store.Brokers(ctx, true)
		if err != nil {
			w.brokersRead.Store(false)
			return err
		}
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
