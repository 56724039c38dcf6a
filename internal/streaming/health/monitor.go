package health

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// All waits are counted in ticks, so that time in which this process did not run is held against no other. The times
// are those of the default timeout.
const (
	ticksPerTimeout = 3                           // 0.3 s: the shortest silence that is reported
	settled         = 3 * ticksPerTimeout         // 0.9 s: every witness has had its say, and a failover is over
	longest         = growthMax * ticksPerTimeout // 3 s: the most that a slow link or disk is granted
	minute          = 200 * ticksPerTimeout       // how long a slow disk is remembered
)

// Interval returns the time between two ticks.
func Interval(timeout time.Duration) time.Duration {
	return max(timeout/ticksPerTimeout, time.Millisecond)
}

// Monitor is one broker's part in finding failures. It takes one call at a time.
type Monitor struct {
	self              cluster.BrokerID
	listener          string
	timeout, interval time.Duration

	view      *View
	local     Local
	out       Decision // of the present step
	ticks     int
	peers     []*Peer           // all other brokers, in the order of View.Ring
	reports   []journal.Silence // of this broker
	provenFor int               // ticks for which the last new connection still counts; see canConnect
	disk      diskWatch
	position

	brokenFor int                         // ticks in a row at which a link was broken
	steadyFor int                         // of those, the ticks since the last one broke
	links     Links                       // those that have settled
	recent    []recentLink                // those that had settled in the last ticks
	told      Summary                     // to the controller
	namedAt   time.Time                   // since when the verdict has named this broker; zero: it does not
	silentFor map[cluster.BrokerEpoch]int // ticks for which the verdict has named each broker

	successions []watchedSuccession
}

// Local is what a broker knows of its place in the cluster.
type Local struct {
	Epoch      cluster.BrokerEpoch // of its present registration
	Controller cluster.BrokerID    // according to its metadata
	Untold     bool                // the ensemble has a newer controller, which has not been heard from
	Connected  bool                // its session has a connection
}

// Tick is what a broker has observed in one interval.
type Tick struct {
	Late    bool                        // this process has not run for a while
	Stalled func(cluster.BrokerID) bool // reports whether no records arrive from a leader that it follows
	Awaited func(cluster.BrokerID) bool // reports whether a follower has just stopped fetching
	Disk    Disk
}

// Decision is what a broker has to do after a step.
type Decision struct {
	Ping, Close []*Peer
	Dial        []Dial
	Reconnect   []cluster.Endpoint // can be reached again; connections from before may never recover
	Reports     *[]journal.Silence // all that the ensemble should have of this broker; nil: as before
	Notes       []Note

	Status  Status
	Summary *Summary // for the controller; nil: as before
	// Useless and Worse are the registrations from which this broker takes the controller's role, if they have it.
	Useless, Worse []cluster.BrokerEpoch
	// Flush follows a peer's silence, which may be the beginning of a power cut.
	Flush bool
	// FreeReaders follows another broker's silence. Nothing else tells a dead machine's consumers of the new leaders.
	FreeReaders bool
	// FreeClients follows this broker's exclusion. Clients that returned before there were new leaders may hang again.
	FreeClients bool
}

// Note is a line for the log.
type Note struct {
	Level   int
	Message string
	Args    []any
}

// The levels of notes have the values of package slog.
const (
	news    = 0
	warning = 4
	failure = 8
)

// NewMonitor takes the listener between brokers, and the shortest silence to report. With 0, it only follows the
// session and the reports of others.
func NewMonitor(self cluster.BrokerID, listener string, timeout time.Duration) *Monitor {
	return &Monitor{self: self, listener: listener, timeout: timeout, interval: Interval(timeout), view: &View{}}
}

// Step is called with a tick in each Interval, and without one when the view has changed.
func (m *Monitor) Step(now time.Time, view *View, local Local, tick *Tick) Decision {
	m.out = Decision{}
	m.local = local
	if view != m.view {
		m.follow(now, view)
	}
	if tick != nil {
		m.ticks++
		m.provenFor = max(m.provenFor-1, 0)
		m.watch(now, tick)
		m.gatherEvidence(now)
		m.report(now, &tick.Disk)
		m.settleLinks()
		m.watchOrder()
		m.freeClients()
	}
	m.conclude()
	m.tellController(now)
	m.replaceController(now)
	return m.out
}

// follow adapts the peers to a new view.
func (m *Monitor) follow(now time.Time, view *View) {
	before := m.view
	m.view = view
	isNew := func(link journal.Silence) bool { return before.Links.Hears(link.Witness, link.Broker) }
	if m.brokenFor < longest && slices.ContainsFunc(view.Links, isNew) {
		m.steadyFor = 0
	}
	m.links = slices.DeleteFunc(slices.Clone(m.links), func(link journal.Silence) bool { return view.Links.Hears(link.Witness, link.Broker) })
	returned := func(epoch cluster.BrokerEpoch) bool {
		return before.Verdict.Of(epoch) != nil && view.Verdict.Of(epoch) == nil
	}
	for _, b := range before.Brokers {
		if endpoint, ok := b.Endpoint(m.listener); ok && (returned(b.Epoch) || returned(m.local.Epoch)) {
			m.out.Reconnect = append(m.out.Reconnect, endpoint)
		}
	}
	if m.timeout > 0 && view.Broker(m.self) != nil { // between two sessions, the peers stay
		m.replacePeers(now, view)
	}
}

// replacePeers keeps the peers whose registration and address are the same, and pings the new ones.
func (m *Monitor) replacePeers(now time.Time, view *View) {
	gone := m.peers
	m.peers = nil
	for _, b := range view.Ring(m.self) {
		endpoint, ok := b.Endpoint(m.listener)
		if at := slices.IndexFunc(gone, func(p *Peer) bool { return p.Epoch == b.Epoch && p.Address == endpoint }); at >= 0 {
			m.peers = append(m.peers, gone[at])
			gone = slices.Delete(gone, at, at+1)
		} else if ok {
			p := newPeer(b, endpoint, m.timeout)
			m.peers = append(m.peers, p)
			m.ask(now, p)
		}
	}
	for _, p := range gone {
		p.gone = true
	}
	m.out.Close = gone
}

// settleLinks waits before a report counts as a broken link. More reports may show that one of its ends has failed. After
// an outage of the whole network, reports come and go for a while, so each new one begins the wait again.
func (m *Monitor) settleLinks() {
	m.steadyFor++
	m.brokenFor++
	if len(m.view.Links) == 0 {
		m.brokenFor = 0
	} else if m.steadyFor%settled == 0 {
		m.links = m.view.Links
	}
	m.recent = slices.DeleteFunc(m.recent, func(r recentLink) bool { return r.until <= m.ticks || !m.links.Hears(r.Witness, r.Broker) })
	for _, link := range m.links {
		m.recent = append(m.recent, recentLink{link, m.ticks + longest})
	}
}

// recentLink stays in Summary.RecentLinks until a tick, so that followers can connect again and catch up.
type recentLink struct {
	journal.Silence
	until int
}

func (m *Monitor) recentLinks() Links {
	links := slices.Clone(m.view.Links)
	for _, r := range m.recent {
		if links.Hears(r.Witness, r.Broker) {
			links = append(links, r.Silence)
		}
	}
	return links
}

// freeClients acts once for each silence that is too long for a false alarm. By then there are new leaders.
func (m *Monitor) freeClients() {
	before := m.silentFor
	m.silentFor = map[cluster.BrokerEpoch]int{}
	for _, found := range m.view.Verdict {
		if found.Full {
			continue
		}
		ticks := before[found.Epoch] + 1
		m.silentFor[found.Epoch] = ticks
		if found.Broker == m.self {
			m.out.FreeClients = ticks == settled
		} else if found.Cause() == journal.Silent && ticks == settled+m.stagger() {
			m.out.FreeReaders = true
		}
	}
}

// stagger returns for how many ticks this broker keeps its consumers longer. Every second responsive broker does, because
// a client that loses all its connections at the same time reports that the cluster is down.
func (m *Monitor) stagger() int {
	lower := 0
	for _, b := range m.view.Brokers {
		if b.ID < m.self && m.view.Verdict.Of(b.Epoch) == nil {
			lower++
		}
	}
	return lower % 2 * 2 * ticksPerTimeout
}

// tellController holds news back while another broker should take the controller's role. A controller that is deposed just
// after it has moved leaders cannot write that to the journal, and nothing then proves that no record was lost.
func (m *Monitor) tellController(now time.Time) {
	next := Summary{Verdict: m.ownVerdict(), RecentLinks: m.recentLinks(), Order: m.order()}
	takeoverOverdue := m.brokenFor > longest+settled
	if takeoverOverdue || m.view.bestController(m.self) {
		next.Links = m.links
	}
	if next.Verdict.Of(m.local.Epoch) == nil && m.confirms == nil {
		m.namedAt = time.Time{}
	} else if m.namedAt.IsZero() {
		m.namedAt = now
	}
	mayBeDeposed := now.Before(m.namedAt.Add(m.timeout))
	if !next.equal(&m.told) && !mayBeDeposed {
		m.told = next
		m.out.Summary = new(next)
	}
}

// replaceController gives the role to a broker with the fewest broken links: leaders change their ISRs only through a
// controller that they reach.
func (m *Monitor) replaceController(now time.Time) {
	v := m.view
	if self := v.Broker(m.self); self == nil || self.Epoch != m.local.Epoch {
		return // the view is from before this session, and its verdicts may be long over
	}
	if v.Verdict.Of(m.local.Epoch) != nil || m.standing >= cluster.Isolated || !m.evidence.fitToControl() {
		return
	}
	for _, found := range v.Verdict {
		if !found.Full {
			m.out.Useless = append(m.out.Useless, found.Epoch)
		}
	}
	if len(m.links) == 0 || !v.bestController(m.self) {
		return
	}
	for _, b := range v.Brokers {
		if !m.hasWorseLinks(b.ID) {
			continue
		}
		m.tryConnections(now)
		if m.canConnect() {
			m.out.Worse = append(m.out.Worse, b.Epoch)
		}
	}
}

// hasWorseLinks reports whether a broker may be the controller, and has more broken links than this one. A link that it
// has reported itself counts as soon as it has settled. Those that only others have reported count after 3 s.
func (m *Monitor) hasWorseLinks(id cluster.BrokerID) bool {
	mayControl := id == m.local.Controller || m.local.Untold
	admitted := slices.ContainsFunc(m.links, func(link journal.Silence) bool { return link.Witness == id })
	due := admitted || m.brokenFor >= longest
	return mayControl && due && m.links.Count(id) > m.view.Links.Count(m.self)
}

func (m *Monitor) note(level int, message string, args ...any) {
	m.out.Notes = append(m.out.Notes, Note{level, message, args})
}
