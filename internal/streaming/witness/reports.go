package witness

import (
	"cmp"
	"context"
	"slices"
	"time"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

// view is what the ensemble had at the last reading. It is never changed.
type view struct {
	brokers []cluster.Broker
	reports []journal.Silence
	verdict journal.Verdict
}

func (v *view) broker(id cluster.BrokerID) *cluster.Broker {
	if at := slices.IndexFunc(v.brokers, func(b cluster.Broker) bool { return b.ID == id }); at >= 0 {
		return &v.brokers[at]
	}
	return nil
}

// watchedBy returns the brokers that a witness watches. The brokers form a ring, in which each one is watched
// by the next witnesses. The ring is not in the order of the ids, because neighbouring ids often share a rack.
func (v *view) watchedBy(witness cluster.BrokerID) (watched []cluster.Broker) {
	place := func(b cluster.Broker) uint32 { return uint32(b.ID) * 0x9E3779B1 }
	ring := slices.SortedFunc(slices.Values(v.brokers), func(a, b cluster.Broker) int { return cmp.Compare(place(a), place(b)) })
	at := slices.IndexFunc(ring, func(b cluster.Broker) bool { return b.ID == witness })
	if at < 0 {
		return nil
	}
	for back, nearer := 1, 0; back < len(ring) && nearer < journal.WitnessesMax; back++ {
		b := &ring[(at-back+len(ring))%len(ring)]
		if watched = append(watched, *b); b.Ours {
			nearer++
		}
	}
	return watched
}

func (v *view) others(self cluster.BrokerID) (ids []cluster.BrokerID) {
	for i := range v.brokers {
		if id := v.brokers[i].ID; id != self {
			ids = append(ids, id)
		}
	}
	return ids
}

// rank returns how many responsive brokers have a lower id.
func (v *view) rank(id cluster.BrokerID) (lower int) {
	for i := range v.brokers {
		if b := &v.brokers[i]; b.ID < id && v.verdict.Of(b.Epoch) == nil {
			lower++
		}
	}
	return lower
}

// brokenLinks returns the reports in which one responsive broker cannot reach another.
func (v *view) brokenLinks() (links []journal.Silence) {
	responsive := func(b *cluster.Broker) bool { return b != nil && v.verdict.Of(b.Epoch) == nil }
	for _, report := range v.reports {
		other := v.broker(report.Broker)
		if report.Witness != report.Broker && responsive(v.broker(report.Witness)) && responsive(other) && other.Epoch == report.BrokerEpoch {
			links = append(links, report)
		}
	}
	return links
}

// worseControllers returns the registrations of the brokers from which self should take the controller's role,
// because they cannot reach a responsive broker and self can. brokenFor is for how many ticks a link has been
// broken. A broker at the far end of such a link lets the others go first. If it is the only one that is not reached,
// and Apache's brokers are in the cluster, it stays back: they report nothing, and its port may be closed to all.
func (v *view) worseControllers(self cluster.BrokerID, brokenFor int) (worse []cluster.BrokerEpoch) {
	links := v.brokenLinks()
	if slices.ContainsFunc(v.brokers, func(b cluster.Broker) bool { return !b.Ours }) &&
		!slices.ContainsFunc(links, func(link journal.Silence) bool { return link.Broker != self }) {
		return nil
	}
	for _, link := range links {
		if link.Witness == self || brokenFor < brokenAfter || link.Broker == self && brokenFor < 2*brokenAfter {
			return nil
		}
		worse = append(worse, v.broker(link.Witness).Epoch)
	}
	return worse
}

// reachesNoPeer reports whether a registration has several peers, and reports them all.
func (v *view) reachesNoPeer(epoch cluster.BrokerEpoch) bool {
	id := v.brokers[slices.IndexFunc(v.brokers, func(b cluster.Broker) bool { return b.Epoch == epoch })].ID
	peers := v.watchedBy(id)
	return len(peers) > 1 && !slices.ContainsFunc(peers, func(peer cluster.Broker) bool {
		return !slices.ContainsFunc(v.reports, func(r journal.Silence) bool { return r.Witness == id && r.BrokerEpoch == peer.Epoch })
	})
}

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

func (w *Witness) exchangeOnce(ctx context.Context) (err error) {
	store, before := w.config.Registry, w.view.Load()
	next := &view{brokers: before.brokers}
	if next.reports, err = store.Silences(ctx, true); err != nil {
		return err
	}
	if !w.brokersRead.Swap(true) {
		if next.brokers, err = store.Brokers(ctx, true); err != nil {
			w.brokersRead.Store(false)
			return err
		}
	}
	next.verdict = journal.Judge(next.brokers, next.reports)
	w.view.Store(next)
	started := func(b cluster.Broker) bool {
		known := before.broker(b.ID)
		return b.FirstEpoch == 0 && (known == nil || known.Epoch != b.Epoch)
	}
	if slices.ContainsFunc(next.brokers, started) {
		w.config.OnBrokerStart()
	}
	w.viewChanged.Wake()

	// Each write fires the watch, so another reading follows.
	wanted := *w.wanted.Load()
	for _, report := range wanted {
		if !slices.ContainsFunc(next.reports, sameAs(report)) {
			err = cmp.Or(err, store.ReportSilence(ctx, &report))
		}
	}
	for _, report := range next.reports {
		if report.Witness == w.config.Self && !slices.ContainsFunc(wanted, sameAs(report)) {
			err = cmp.Or(err, store.WithdrawSilence(ctx, &report))
		}
	}
	return err
}

func sameAs(a journal.Silence) func(journal.Silence) bool {
	return func(b journal.Silence) bool {
		return a.Witness == b.Witness && a.BrokerEpoch == b.BrokerEpoch && a.Full == b.Full && a.Follower == b.Follower
	}
}
