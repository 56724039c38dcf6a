package witness

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/registry"
)

// Config of a Witness. The callbacks must not wait.
type Config struct {
	Self  cluster.BrokerID
	Epoch func() cluster.BrokerEpoch // of this broker's present registration
	// Timeout is the shortest silence that is reported. With 0 nothing is, and the standing only follows
	// the session and the reports of others.
	Timeout     time.Duration
	Listener    string // that brokers use among themselves
	Network     peers.Network
	FailedDials *FailedDials // those of Network
	Registry    *registry.Registry
	Runner      background.Runner // Stop stops it
	Logger      *slog.Logger

	Connected  func() bool                 // reports whether the session has a connection
	Stalled    func(cluster.BrokerID) bool // reports whether no records arrive from a leader that this broker follows
	Controller func() cluster.BrokerID     // according to this broker's metadata
	Controls   func() bool                 // reports whether this broker is the controller
	// Unconnected reports whether this broker waits for a connection to a registration, because one of the two is the controller.
	Unconnected func(cluster.BrokerEpoch) bool
	Lacks       func(cluster.BrokerID) bool // the same for other requests, such as the markers of transactions
	// LongestWrite returns the log directory with the oldest write in progress, and for how many calls that has lasted.
	LongestWrite func() (directory string, calls int)
	// TakeLongestSync returns the time of the longest fsync that has ended since the last call.
	TakeLongestSync func() time.Duration
	// DeviceWork returns what the device below a log directory has done, or zeros.
	DeviceWork func(directory string) vfs.DeviceWork
	// FullDirectory returns a log directory that refuses producers for lack of room, or "", and the replicas that
	// lack it. It may be nil.
	FullDirectory func() (string, cluster.Replicas)

	OnVerdict func(journal.Verdict)
	// OnBrokerStart is called when a new process of a broker has registered.
	OnBrokerStart func()
	// OnStanding is called several times a second. If lease is not 0 and passes before the next call, this
	// process was paused for so long that the others may have reported it. An isolated broker is cut off from
	// the silent ones.
	OnStanding func(standing cluster.Standing, lease time.Duration, silent []cluster.BrokerID)
	// OnListed follows OnStanding while this broker has no ensemble, but the peers that it hears still list it. They
	// were asked at that time or later.
	OnListed func(asked time.Time)
	// ReplaceController names a registration that must not be the controller, as long as that holds. It is useless if it
	// is unresponsive, or reaches none of several peers.
	ReplaceController func(epoch cluster.BrokerEpoch, useless bool)
	// OnBrokenLinks is called about once a second while links are broken, and with none when that is over.
	OnBrokenLinks func([]journal.Silence)
	// FreeReaders is called once when another broker has been silent for about a second. Its machine may be dead,
	// and then nothing else tells its consumers of the new leaders.
	FreeReaders func()
	// FreeClients is called once when this broker has been unresponsive for about a second. Clients that returned
	// before there were new leaders and coordinators may hang again, behind a write or a packet that is dropped.
	FreeClients func()
	// Reconnect says that a broker can be reached again. Connections from before may never recover.
	Reconnect func(cluster.Endpoint)
}

const (
	// brokenAfter is for how many ticks a lone report must last before the link between the two brokers counts
	// as broken. Until then, more reports may show that one of them has failed.
	brokenAfter = 3 * ticksPerTimeout
	// secondTurnAfter is how many ticks later every second broker frees its readers. If librdkafka loses all its
	// connections at once, it reports that all brokers are down, and can deadlock (its issue 5476).
	secondTurnAfter = 2 * ticksPerTimeout
	// cutOffAfter is for how many ticks a broker that still hears a peer must be cut off to be isolated, and for
	// how many the ensemble may leave a report unstored.
	cutOffAfter = 3 * ticksPerTimeout
	// returnAfter is for how many ticks a broker stays excluded after the verdict. In that time the controller tells it
	// what it leads no longer. While a witness still reports it, that may take another controller: returnAfterMax.
	returnAfter    = ticksPerTimeout
	returnAfterMax = 3 * brokenAfter
	// jvmFloor is the least limit for Apache's brokers, which pause to collect garbage.
	jvmFloor = 2 * time.Second
	// idleInterval is the time between ticks without a timeout, and the shortest one without other brokers.
	idleInterval = 500 * time.Millisecond
)

// Witness watches other brokers, and this one's disks. Two loops do the work, so that neither a slow ensemble
// nor a slow broker holds up the other: watch pings and decides, exchange talks to the ensemble.
type Witness struct {
	config   Config
	interval time.Duration

	view        atomic.Pointer[view]
	viewChanged queue.Signal
	wanted      atomic.Pointer[[]journal.Silence] // this witness's reports
	changed     queue.Signal                      // wanted, or something in the ensemble
	brokersRead atomic.Bool                       // view has the present registrations
	isolated    atomic.Bool                       // see Pong
	diskHung    atomic.Bool                       // the same
	unreachable atomic.Int32                      // see Unreachable
	pinged      atomic.Bool                       // since the last tick
	connectedAt atomic.Pointer[time.Time]         // see failover.go

	// Used by watch alone.
	seen           *view
	peers          []*peer
	evidence       evidence
	silent         []cluster.BrokerID // the peers that did not answer at the last tick
	brokenFor      int                // ticks in a row at which a link was broken
	oneWayFor      int                // ticks at which others reached this broker, since it has heard none of them
	unreached      unreached
	freeAfter      map[cluster.BrokerEpoch]int // ticks until the clients of each silent broker are freed
	unconnectedFor map[cluster.BrokerEpoch]int // see control.go
	disk           diskWatch
	standing       cluster.Standing
	told           journal.Verdict // the last one for OnVerdict
	namedAt        time.Time       // since when the verdict has named this broker; zero: it does not
	returning      int             // ticks for which this broker stays excluded, although the verdict names it no longer
	peersMax       int             // the most peers that it has had
}

// evidence is what a broker knows of itself, apart from the verdict.
type evidence struct {
	connected     bool
	peers, silent int
	reported      int  // of the silent peers, those that are unresponsive
	working       int  // peers that answer, and whose disks do
	answered      bool // by any peer; one that is new may be neither heard nor silent
	peersLeft     bool // it has had more peers, whose sessions have ended
	unstoredFor   int  // ticks in a row at which the ensemble lacked a report of this witness
	cutOffFor     int  // ticks in a row without the ensemble and most peers
	unlisted      bool // another broker's metadata lacks this one, so its session has ended

	listedAt time.Time // the oldest observation.listedAt of the peers that answer; the time of the tick without any
}

// New returns a witness that does nothing before Start.
func New(config Config) *Witness {
	config.Timeout = min(config.Timeout, time.Hour)
	w := &Witness{config: config, interval: idleInterval, seen: &view{}, viewChanged: queue.NewSignal(), changed: queue.NewSignal()}
	if config.Timeout > 0 {
		w.interval = max(config.Timeout/ticksPerTimeout, time.Millisecond)
	}
	w.view.Store(w.seen)
	w.wanted.Store(new([]journal.Silence))
	return w
}

// Start begins to watch. The broker is registered.
func (w *Witness) Start() {
	w.changed.Wake()
	w.config.Runner.Go(w.exchange)
	w.config.Runner.Go(w.watch)
	w.config.Runner.Loop((&trials{w, map[cluster.BrokerID]*failure{}}).run)
}

// Stop ends the loops, and waits for them. The reports end with the session.
func (w *Witness) Stop() {
	w.config.Runner.Stop()
	w.config.Runner.Join()
}

// Verdict returns the unresponsive brokers, as last read.
func (w *Witness) Verdict() journal.Verdict { return w.view.Load().verdict }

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
func (w *Witness) Brokers() []cluster.Broker { return w.view.Load().brokers }

func (w *Witness) watch(ctx context.Context) {
	runner := w.config.Runner
	for due := runner.Now(); runner.Wait(ctx, due, w.viewChanged.Ready()); {
		alone := len(w.peers) == 0
		w.follow(ctx, w.view.Load())
		w.tellVerdict(runner.Now())
		if alone && len(w.peers) > 0 {
			due = runner.Now().Add(w.interval)
		}
		if now := runner.Now(); !now.Before(due) {
			w.tick(ctx, now, now.Sub(due) > w.interval)
			if due = runner.NextTick(now, w.interval); len(w.peers) == 0 {
				due = now.Add(max(w.interval, idleInterval))
			}
		}
		w.conclude(ctx)
	}
	for _, p := range w.peers {
		p.close()
	}
}

// follow adapts to a new view.
func (w *Witness) follow(ctx context.Context, next *view) {
	before := w.seen
	if w.seen = next; next == before {
		return
	}
	for i := range before.brokers {
		b := &before.brokers[i]
		returned := func(epoch cluster.BrokerEpoch) bool {
			return before.verdict.Of(epoch) != nil && next.verdict.Of(epoch) == nil
		}
		if endpoint, ok := b.Endpoint(w.config.Listener); ok && (returned(b.Epoch) || returned(w.config.Epoch())) {
			w.config.Reconnect(endpoint)
		}
	}
	if w.config.Timeout == 0 || next.broker(w.config.Self) == nil { // between two sessions, the peers stay
		return
	}
	gone := w.peers
	w.peers = nil
	for _, b := range next.watchedBy(w.config.Self) {
		endpoint, ok := b.Endpoint(w.config.Listener)
		if at := slices.IndexFunc(gone, func(p *peer) bool { return p.broker.Epoch == b.Epoch && p.endpoint == endpoint }); at >= 0 {
			w.peers = append(w.peers, gone[at])
			gone = slices.Delete(gone, at, at+1)
		} else if ok {
			p := &peer{w: w, broker: b, endpoint: endpoint}
			if p.mu.floor = w.config.Timeout; !b.Ours {
				p.mu.floor = max(w.config.Timeout, jvmFloor)
			}
			w.peers = append(w.peers, p)
			p.tick(ctx, w.config.Runner.Now(), false, false) // its limit is long until it has answered
		}
	}
	for _, p := range gone {
		p.close()
	}
}

// tick pings the peers, and decides on this witness's reports.
func (w *Witness) tick(ctx context.Context, now time.Time, late bool) {
	self, before := w.config.Self, *w.wanted.Load()
	w.silent, w.peersMax = nil, max(w.peersMax, len(w.peers))
	w.evidence = evidence{
		connected: w.config.Connected(), peers: len(w.peers), peersLeft: len(w.peers) < w.peersMax,
		unstoredFor: w.evidence.unstoredFor, cutOffFor: w.evidence.cutOffFor, listedAt: now,
	}
	unstored := func(report journal.Silence) bool { return !slices.ContainsFunc(w.seen.reports, sameAs(report)) }
	if w.evidence.unstoredFor++; !slices.ContainsFunc(before, unstored) {
		w.evidence.unstoredFor = 0
	}
	links, observed := w.seen.brokenLinks(), make([]observation, len(w.peers))
	for i, p := range w.peers {
		// A link that stays broken says nothing new of the broker, and must not undo the damping of other links.
		p.setReportedByOther(w.brokenFor < 2*brokenAfter && slices.ContainsFunc(links, func(link journal.Silence) bool {
			return link.Broker == p.broker.ID && link.Witness != self
		}))
		seen := p.tick(ctx, now, late, !w.evidence.connected)
		if seen.silentSince.IsZero() && !seen.heard && journal.Confirmed(w.seen.reports, p.broker.Epoch) {
			seen.silentSince = now // it is not just starting
		}
		if seen.silentSince.IsZero() && w.config.Stalled(p.broker.ID) {
			if seen.silentSince = now; seen.returned { // the stall would last until TCP tries again, up to minutes
				w.config.Reconnect(p.endpoint)
			}
		}
		if !seen.silentSince.IsZero() {
			w.silent = append(w.silent, p.broker.ID)
			if w.evidence.silent++; w.seen.verdict.Of(p.broker.Epoch) != nil {
				w.evidence.reported++
			}
		} else if w.evidence.noteListing(seen.listedAt); seen.isolated {
			seen.silentSince = now
		}
		w.evidence.answered = w.evidence.answered || seen.heard && seen.silentSince.IsZero()
		if seen.heard && seen.silentSince.IsZero() && !seen.diskHung {
			w.evidence.working++
		}
		w.evidence.unlisted = w.evidence.unlisted || seen.unlisted
		observed[i] = seen
	}
	var reports []journal.Silence
	for i, p := range w.peers {
		if w.decide(ctx, p, &observed[i], now) {
			reports = append(reports, journal.Silence{Witness: self, Broker: p.broker.ID, BrokerEpoch: p.broker.Epoch, Since: observed[i].silentSince})
		}
	}
	w.checkControl(ctx)
	pinged := w.pinged.Swap(false)
	reports = slices.Concat(reports, w.linksWithoutPings(ctx, now, before), w.checkDisks(now, before), w.confirmation(now, pinged))
	if !slices.EqualFunc(before, reports, func(a, b journal.Silence) bool { return sameAs(a)(b) }) {
		w.wanted.Store(&reports)
		w.changed.Wake()
	}
	if !w.evidence.hearsNobody() {
		w.oneWayFor = 0
	} else if pinged {
		w.oneWayFor++
	}
	if w.evidence.cutOffFor++; w.evidence.hasEnsemble() || !w.evidence.hearsFew() {
		w.evidence.cutOffFor = 0
	}
	w.returning = max(w.returning-1, 0)
	w.checkLinks(links)
	w.checkSilences()
}

// decide returns whether this witness reports a peer.
func (w *Witness) decide(ctx context.Context, p *peer, seen *observation, now time.Time) bool {
	if seen.suspect {
		w.connects(ctx)
	}
	silent, before := !seen.silentSince.IsZero(), p.reported
	p.reported = silent && (before || !seen.heard || p.withheldFor >= withheldMax || w.mayReport(ctx, &p.broker))
	w.noteWithheld(p, silent && !p.reported)
	switch {
	case p.reported && !before:
		w.log(slog.LevelWarn, "broker does not answer", "broker", p.broker.ID, "for", now.Sub(seen.silentSince).Round(time.Millisecond),
			"isolated", seen.isolated)
	case before && !p.reported:
		w.log(slog.LevelInfo, "broker answers again", "broker", p.broker.ID)
		w.config.Reconnect(p.endpoint)
	}
	return p.reported
}

// linksWithoutPings reports the broken links that no ping shows: to leaders that this broker does not watch, and from
// which no records arrive, and to brokers that it cannot control, or that cannot call it as the controller.
func (w *Witness) linksWithoutPings(ctx context.Context, now time.Time, before []journal.Silence) (reports []journal.Silence) {
	for i := range w.seen.brokers {
		b := &w.seen.brokers[i]
		report := journal.Silence{Witness: w.config.Self, Broker: b.ID, BrokerEpoch: b.Epoch, Since: now, Follower: true}
		stalled := w.config.Timeout > 0 && w.config.Stalled(b.ID) && w.peer(b.ID) == nil
		if stalled && (slices.ContainsFunc(before, sameAs(report)) || w.mayReport(ctx, b)) || w.cannotControl(b) || w.cannotBeCalledBy(b) {
			reports = append(reports, report)
		}
	}
	return reports
}

// peer returns nil for a broker that this one does not watch.
func (w *Witness) peer(id cluster.BrokerID) *peer {
	if at := slices.IndexFunc(w.peers, func(p *peer) bool { return p.broker.ID == id }); at >= 0 {
		return w.peers[at]
	}
	return nil
}

func (w *Witness) checkLinks(links []journal.Silence) {
	if len(links) > 0 {
		if w.brokenFor++; w.brokenFor%brokenAfter == 0 && w.hasItsConnections() {
			w.config.OnBrokenLinks(links)
		}
		return
	}
	if w.brokenFor >= brokenAfter {
		w.config.OnBrokenLinks(nil)
	}
	w.brokenFor = 0
}

// checkSilences frees the clients of a broker whose silence is too long for a false alarm. By then its
// partitions have new leaders.
func (w *Witness) checkSilences() {
	before := w.freeAfter
	w.freeAfter = nil
	for _, found := range w.seen.verdict {
		free, after := w.config.FreeReaders, brokenAfter+w.seen.rank(w.config.Self)%2*secondTurnAfter
		if found.Broker == w.config.Self && !found.Full {
			free, after = w.config.FreeClients, brokenAfter
		} else if found.Cause() != journal.Silent {
			continue
		}
		if w.freeAfter == nil {
			w.freeAfter = map[cluster.BrokerEpoch]int{}
		}
		if left, known := before[found.Epoch]; known {
			after = left
		}
		if w.freeAfter[found.Epoch] = after - 1; after == 1 {
			free()
		}
	}
}

// tellVerdict passes on a new verdict. One that names this broker waits for a timeout, in which another broker
// takes the controller's role. A controller that is deposed just after it has moved its own leaders cannot
// write that to the journal, and nothing then proves that these elections have lost no record.
func (w *Witness) tellVerdict(now time.Time) {
	verdict := w.ownVerdict()
	if verdict.Of(w.config.Epoch()) == nil && w.unreached.found == nil {
		w.namedAt = time.Time{}
	} else if w.namedAt.IsZero() {
		w.namedAt = now
	}
	same := func(a, b journal.UnresponsiveBroker) bool { return a.Epoch == b.Epoch && a.Replicas == b.Replicas }
	if now.Before(w.namedAt.Add(w.config.Timeout)) || slices.EqualFunc(w.told, verdict, same) {
		return
	}
	w.told = verdict
	w.config.OnVerdict(verdict)
}

// conclude tells the broker its standing, and which controller to replace.
func (w *Witness) conclude(ctx context.Context) {
	v, epoch := w.seen, w.config.Epoch()
	controller := v.broker(w.config.Controller())
	unresponsive := v.verdict.Of(epoch) != nil || w.staysExcluded() || w.resignsUntold()
	if unresponsive {
		w.returning = returnAfterMax
	} else if !w.isReported(cluster.NoBroker) {
		w.returning = min(w.returning, returnAfter)
	}
	standing := w.evidence.standing(unresponsive || w.returning > 0, controller == nil || controller.Ours)
	lease := w.config.Timeout
	if len(w.peers) == 0 {
		lease = 0
	}
	alone := standing == cluster.Isolated && w.evidence.hearsNobody()
	silent := w.silent
	if alone { // then the brokers that it does not watch are out of reach, too
		silent = v.others(w.config.Self)
	}
	w.config.OnStanding(standing, lease, silent)
	if w.config.Timeout > 0 && standing == cluster.Doubtful && w.evidence.reliesOnPeers() {
		w.config.OnListed(w.evidence.listedAt)
	}
	// Peers that have just woken answer sooner, and must not report a broker whose ensemble was frozen with them.
	// After a cut, their pings can arrive a second before its own do. Its verdict must not end in between.
	found := v.verdict.Of(epoch)
	cut := found != nil && found.Cause() == journal.Silent && w.evidence.hearsNobody()
	w.isolated.Store(alone && !w.evidence.connected || w.oneWayFor >= ticksPerTimeout || cut)
	w.diskHung.Store(w.disk.hung)
	if before := w.standing; standing != before {
		w.standing = standing
		if max(before, standing) >= cluster.Isolated {
			w.log(slog.LevelWarn, "standing in the cluster changed", "from", before, "to", standing)
		}
	}
	if found != nil || standing >= cluster.Isolated || !w.evidence.fitToControl() {
		return
	}
	for i := range v.verdict {
		if !v.verdict[i].Full {
			w.config.ReplaceController(v.verdict[i].Epoch, true)
		}
	}
	if !w.hasItsConnections() {
		return
	}
	// Leaders remove the followers that they do not hear, but only through a controller that reaches them.
	for _, worse := range v.worseControllers(w.config.Self, w.brokenFor) {
		if controller != nil && controller.Epoch != worse || w.connects(ctx) {
			w.config.ReplaceController(worse, v.reachesNoPeer(worse))
		}
	}
}

// staysExcluded reports whether the cause of this broker's exclusion lasts. The verdict also ends when too few other
// brokers run, as during their restarts. This one would then serve logs and metadata that are outdated.
func (w *Witness) staysExcluded() bool {
	if w.standing != cluster.Excluded {
		return false
	}
	if len(w.seen.others(w.config.Self)) == 0 {
		return w.disk.hung
	}
	return (w.unreached.found != nil || !w.evidence.answered) && w.isReported(cluster.NoBroker)
}

// isReported reports whether another broker than except says that it does not hear this one.
func (w *Witness) isReported(except cluster.BrokerID) bool {
	return slices.ContainsFunc(w.seen.reports, func(r journal.Silence) bool {
		return r.BrokerEpoch == w.config.Epoch() && r.Witness != w.config.Self && r.Witness != except
	})
}

func (e *evidence) noteListing(asked time.Time) {
	if asked.Before(e.listedAt) {
		e.listedAt = asked
	}
}

// reliesOnPeers reports whether the ensemble is away and a peer answers, if there are any.
func (e *evidence) reliesOnPeers() bool { return !e.connected && (e.peers == 0 || e.silent < e.peers) }

// hasEnsemble does not rely on the connection alone. A member that is cut off with this broker keeps it for seconds.
func (e *evidence) hasEnsemble() bool { return e.connected && e.unstoredFor < cutOffAfter }

// lostLastPeer reports whether the one peer that is left is silent. The others may have returned since, and then
// they have replaced this broker.
func (e *evidence) lostLastPeer() bool { return e.peersLeft && e.peers == 1 && e.silent == 1 }

func (e *evidence) hearsNobody() bool { return e.peers > 1 && e.silent == e.peers }

func (e *evidence) hearsFew() bool { return e.peers > 1 && 2*e.silent > e.peers }

// fitToControl reports whether this broker may take the controller's role. Unresponsive peers do not count against it:
// if they are half of the cluster, no broker hears most of its peers.
func (e *evidence) fitToControl() bool {
	return e.connected && (e.peers <= 1 || 2*(e.silent-e.reported) <= e.peers-e.reported)
}

// standing decides whether this broker may have been replaced. Apache's controllers do not heed a verdict.
func (e *evidence) standing(unresponsive, heeded bool) cluster.Standing {
	switch {
	case unresponsive && heeded, e.unlisted:
		return cluster.Excluded
	case !e.hasEnsemble() && (e.hearsNobody() || e.lostLastPeer()), e.cutOffFor >= cutOffAfter:
		return cluster.Isolated
	case unresponsive, !e.connected, e.hearsFew():
		return cluster.Doubtful
	}
	return cluster.Trusted
}

// log does not wait for the line: it may go to the disk that hangs.
func (w *Witness) log(level slog.Level, message string, args ...any) {
	w.config.Runner.Do(func() { w.config.Logger.Log(context.Background(), level, message, args...) })
}
