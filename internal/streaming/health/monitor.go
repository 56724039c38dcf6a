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
	peers     []*Peer // all other brokers, in the order of View.Ring
	peerWith  map[cluster.BrokerID]*Peer
	reports   []journal.Silence // of this broker
	provenFor int               // ticks for which the last new connection still counts; see canConnect
	disk      diskWatch
	pulse     pulse
	position

	brokenFor int                         // ticks in a row at which a link was broken
	steadyFor int                         // of those, the ticks since the last one broke
	links     Links                       // those that have settled
	recent    []recentLinks               // those that had settled in the last ticks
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
	Pinged  bool                        // another broker has sent a ping
	Stalled func(cluster.BrokerID) bool // reports whether no records arrive from a leader that it follows
	Awaited func(cluster.BrokerID) bool // reports whether a follower has just stopped fetching
	Disk    Disk
	Traffic Traffic
}

// Decision is what a broker has to do after a step.
type Decision struct {
	Ping, Probe, Close []*Peer
	Dial               []Dial
	Reconnect          []cluster.Endpoint // can be reached again; connections from before may never recover
	Reports            *[]journal.Silence // all that the ensemble should have of this broker; nil: as before
	Notes              []Note

	Status  Status
	Pong    Answer   // to the pings of other brokers
	Vitals  Vitals   // for their probes
	Summary *Summary // for the controller; nil: as before
	// Useless and Worse are the registrations from which this broker takes the controller's role, if they have it.
	Useless, Worse []cluster.BrokerEpoch
	// Flush follows a peer's silence, which may be the beginning of a power cut.
	Flush bool
	// FreeReaders are other brokers that have gone silent. Nothing else tells a dead machine's consumers of the new leaders.
	FreeReaders []cluster.BrokerID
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
		if tick.Pinged {
			m.unpingedFor = 0
		}
		m.watch(now, tick)
		m.takePulse(tick)
		m.examine(now, tick)
		m.gatherEvidence(now)
		m.report(now, &tick.Disk)
		m.settleLinks()
		m.watchOrder()
		m.freeClients()
	}
	m.out.Vitals = m.pulse.Vitals
	m.conclude()
	m.tellController(now)
	m.replaceController(now)
	return m.out
}

// follow adapts the peers to a new view.
func (m *Monitor) follow(now time.Time, view *View) {
	before := m.view
	m.view = view
	if m.brokenFor < longest && !view.Links.within(before.Links) {
		m.steadyFor = 0
	}
	m.links = m.links.commonWith(view.Links)
	returned := func(epoch cluster.BrokerEpoch) bool { return before.names(epoch) && !view.names(epoch) }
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
	before := m.peers
	known := m.peerWith
	m.peers = nil
	m.peerWith = map[cluster.BrokerID]*Peer{}
	for _, b := range view.Ring(m.self) {
		endpoint, ok := b.Endpoint(m.listener)
		if !ok {
			continue
		}
		p := known[b.ID]
		if p == nil || p.Epoch != b.Epoch || p.Address != endpoint {
			p = newPeer(b, endpoint, m.timeout)
			m.ask(now, p)
		}
		m.peers = append(m.peers, p)
		m.peerWith[b.ID] = p
	}
	for _, p := range before {
		if m.peerWith[p.ID] != p {
			p.gone = true
			m.out.Close = append(m.out.Close, p)
		}
	}
}

// settleLinks waits before a report counts as a broken link. More reports may show that one of its ends has failed. After
// an outage of the whole network, reports come and go for a while, so each new one begins the wait again.
func (m *Monitor) settleLinks() {
	m.steadyFor++
	m.brokenFor++
	if m.view.Links.Len() == 0 {
		m.brokenFor = 0
	} else if m.steadyFor%settled == 0 {
		m.links = m.view.Links
	}
	m.recent = slices.DeleteFunc(m.recent, func(r recentLinks) bool { return r.until <= m.ticks || r.within(m.links) })
	m.recent = append(m.recent, recentLinks{m.links, m.ticks + longest})
}

// recentLinks stay in Summary.RecentLinks until a tick, so that followers can connect again and catch up.
type recentLinks struct {
	Links
	until int
}

func (m *Monitor) recentLinks() Links {
	links := m.view.Links
	for _, r := range m.recent {
		links = links.joinedWith(r.Links)
	}
	return links
}

// freeClients acts once for each silence that is too long for a false alarm. By then there are new leaders.
func (m *Monitor) freeClients() {
	before := m.silentFor
	m.silentFor = map[cluster.BrokerEpoch]int{}
	stagger := m.stagger()
	for _, found := range m.view.Verdict {
		if found.Full {
			continue
		}
		ticks := before[found.Epoch] + 1
		m.silentFor[found.Epoch] = ticks
		if found.Broker == m.self {
			m.out.FreeClients = ticks == settled
		} else if found.Cause() == journal.Silent && ticks == settled+stagger {
			m.out.FreeReaders = append(m.out.FreeReaders, found.Broker)
		}
	}
}

// stagger returns for how many ticks this broker keeps its consumers longer. Every second responsive broker does, because
// a client that loses all its connections at the same time reports that the cluster is down.
func (m *Monitor) stagger() int {
	lower := 0
	for _, b := range m.view.Brokers {
		if b.ID < m.self && !m.view.names(b.Epoch) {
			lower++
		}
	}
	return lower % 2 * 2 * ticksPerTimeout
}

// tellController holds news back while another broker should take the controller's role. A controller that is deposed just
// after it has moved leaders cannot write that to the journal, and nothing then proves that no record was lost.
func (m *Monitor) tellController(now time.Time) {
	next := Summary{Verdict: m.ownVerdict(), Sick: m.view.Sick, RecentLinks: m.recentLinks(), Order: m.order()}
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
	if mayBeDeposed {
		return
	}
	if !next.equal(&m.told) {
		m.out.Summary = new(next)
	}
	m.told = next
}

// replaceController gives the role to a broker with the fewest broken links: leaders change their ISRs only through a
// controller that they reach. A broker that is well also takes it from a sick one.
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
	if (m.links.Len() == 0 && len(v.Sick) == 0) || !v.bestController(m.self) {
		return
	}
	for _, b := range v.Brokers {
		relieves := m.sickController(&b) && !m.isSick()
		if !relieves && !m.hasWorseLinks(b.ID) {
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
	admitted := m.links.ends[id].asWitness > 0
	due := admitted || m.brokenFor >= longest
	return mayControl && due && m.links.Count(id) > m.view.Links.Count(m.self)
}

func (m *Monitor) note(level int, message string, args ...any) {
	m.out.Notes = append(m.out.Notes, Note{level, message, args})
}
