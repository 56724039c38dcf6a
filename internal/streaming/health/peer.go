package health

import (
	"time"

	"understudy/internal/streaming/cluster"
)

// The witnesses of a broker are the next WitnessesMax in the ring that run. So it has enough whichever others fail with
// it, and no rack has to be known. A witness pings its near peers at each tick, and the far ones every few seconds.
// When an answer is late, it pings all, because far ones may be about to become near.

// The times that all parts of failure handling share.
const (
	// JVMPause is how long one of Apache's brokers may pause to collect garbage.
	JVMPause = 2 * time.Second
	// ApacheSession is how long its session outlasts it, with a tick of ZooKeeper.
	ApacheSession = cluster.KafkaSession + 2*time.Second
	// FirstAnswer is how long a new connection may take until its first answer. A broker registers before it serves,
	// and TCP can send a lost first packet twice more.
	FirstAnswer = 5 * time.Second
	// Redial is the pause between two attempts to connect to a process that may be dying. It closes its sockets one by one.
	Redial = 2 * time.Millisecond
	// Recheck is how often a broker looks again at a state whose change no event announces.
	Recheck = 500 * time.Millisecond
)

// Peer is one registration of another broker, with one connection and one ping at a time. The exported fields never change.
type Peer struct {
	cluster.Broker
	Address cluster.Endpoint

	detector
	examination
	open                bool // it has a connection
	pinging             bool // a ping on that connection has no answer yet
	dialling            bool // an attempt to connect is in progress
	gone                bool // its registration has ended
	pingedAt, dialledAt time.Time
	patience            time.Duration // added to the timeout of the next attempt to connect
	answer              Answer        // the last one
	listedAt            time.Time     // of the last ping whose answer has listed this broker

	// These are from the last tick.
	near     bool // this broker is one of its witnesses
	unheard  bool // it is silent, or sends no records
	stalled  bool // it answers pings, but sends no records
	downFor  int  // ticks in a row at which it was unheard, or asked to be reported
	reported bool // by this broker

	disputeLasts int // for so many more ticks, this broker disputes its vote
}

// Answer is what a peer says to a ping. A broker without its ensemble asks for the list of brokers instead.
type Answer struct {
	// Isolated asks for a report. A broker that reaches no other can neither follow nor lead transactions, and its own word
	// does not count. Silence would get it reported, too, but isolated brokers would then never hear each other again.
	Isolated bool
	DiskHung bool
	// Listed and Unlisted say whether the asking broker's session lives, as far as the peer knows.
	Listed, Unlisted bool
}

// Dial asks for a new connection, and then for a call of Dialled or DialFailed.
type Dial struct {
	*Peer
	Timeout time.Duration
}

func newPeer(b cluster.Broker, address cluster.Endpoint, floor time.Duration) *Peer {
	if !b.Ours {
		floor = max(floor, JVMPause)
	}
	return &Peer{Broker: b, Address: address, detector: detector{floor: floor}}
}

// watch lets a tick pass for all peers, and pings those whose turn it is.
func (m *Monitor) watch(now time.Time, tick *Tick) {
	nearer := 0    // the peers so far that run, and so are witnesses of the next ones, too
	alarm := false // a peer is about to be reported
	for _, p := range m.peers {
		p.near = nearer < WitnessesMax
		m.observe(p, tick)
		if p.Ours && p.downFor == 0 {
			nearer++
		}
		aboutToFail := p.heard && !p.silent && p.nearlyOverdue(m.interval)
		alarm = alarm || aboutToFail
	}
	for i, p := range m.peers {
		farTurn := (m.ticks+i)%longest == 0
		routine := p.near || farTurn
		inDoubt := p.downFor > 0 || !p.open || p.reportedByOther
		needed := routine || inDoubt || alarm
		if needed || tick.Awaited(p.ID) {
			m.ask(now, p)
		}
	}
	if alarm {
		m.tryConnections(now) // so that no report has to wait for that
	}
}

// observe lets a tick pass for one peer.
func (m *Monitor) observe(p *Peer, tick *Tick) {
	// A link that stays broken says nothing new of the broker, and must not undo the damping of other links.
	linksAreFresh := m.brokenFor < 2*settled
	otherReporters := m.view.Links.Reporters(p.ID)
	if !m.view.Links.Hears(m.self, p.ID) {
		otherReporters--
	}
	p.reportedByOther = linksAreFresh && otherReporters > 0
	p.tick(m.interval, tick.Late)

	stalled := !p.silent && tick.Stalled(p.ID)
	if stalled && !p.stalled { // the stall could last until TCP tries again, or a firewall has forgotten the connection
		m.out.Reconnect = append(m.out.Reconnect, p.Address)
	}
	p.stalled = stalled
	// A peer that has never answered gets FirstAnswer to start, unless it says itself that no ping reaches it.
	knownUnreachable := !p.heard && m.view.about[p.Epoch].confirmed
	p.unheard = p.silent || stalled || knownUnreachable
	p.bystander = !p.near && m.view.names(p.Epoch)
	if p.unheard || p.answer.Isolated {
		p.downFor++
	} else {
		p.downFor = 0
	}
	if m.local.Connected { // the ensemble knows better whether the session lives
		p.answer.Unlisted = false
	}
}

// ask sends the next ping. A connection that seems dead stays until there is a new one: it may be all that works.
func (m *Monitor) ask(now time.Time, p *Peer) {
	if p.open && !p.pinging {
		p.asked(now)
		p.pinging = true
		p.pingedAt = now
		m.out.Ping = append(m.out.Ping, p)
		return
	}
	if !p.needsConnection(now) {
		return
	}
	urgent := p.heard && !p.silent // its connection has only just ended, and the wait for its answer runs
	began := m.dial(now, p, urgent)
	if began && !p.open {
		p.asked(now)
		p.dialled()
	}
}

// needsConnection is true after a cut, too. TCP may then wait for minutes before it sends again.
func (p *Peer) needsConnection(now time.Time) bool {
	return !p.open || (p.silent && now.Sub(p.pingedAt) > p.outage())
}

// dial begins an attempt to connect, and reports whether it has. Unless it is urgent, attempts are a second apart.
func (m *Monitor) dial(now time.Time, p *Peer, urgent bool) bool {
	pause := settled * m.interval
	if p.dialling || (!urgent && now.Sub(p.dialledAt) < pause-m.interval) {
		return false
	}
	p.dialling = true
	p.dialledAt = now
	timeout := outageAfter*p.limit() + p.handshake + p.patience + pause
	m.out.Dial = append(m.out.Dial, Dial{p, timeout})
	return true
}

// canConnect reports whether a new connection has just worked. Open connections outlast a changed password or an expired
// certificate, but a failover needs new ones. Without them, it would stop partitions that a pause only delays.
func (m *Monitor) canConnect() bool { return m.provenFor > 0 }

// tryConnections dials some peers that answer, unless canConnect holds already.
func (m *Monitor) tryConnections(now time.Time) {
	if m.canConnect() {
		return
	}
	tried := 0
	for _, p := range m.peers {
		if tried < WitnessesMax && m.hears(p) {
			m.dial(now, p, false)
			tried++
		}
	}
}

// hears reports whether a peer's answers are on time.
func (m *Monitor) hears(p *Peer) bool { return p.heard && !p.unheard && !p.nearlyOverdue(m.interval) }

// Dialled notes a new connection, and whether the brokers' user has its right there. If it returns true, the connection
// replaces the peer's, and needs a ping.
func (m *Monitor) Dialled(now time.Time, p *Peer, allowed bool) (keep bool) {
	p.dialling = false
	p.patience = 0
	if allowed {
		m.provenFor = settled
	}
	keep = !p.gone && p.needsConnection(now)
	if keep {
		p.asked(now)
		p.open = true
		p.pinging = true
		p.connecting = true
		p.pingedAt = now
	}
	return keep
}

// DialFailed ends an attempt. A slow one has reached the peer, and had too little time for the handshake. One that this
// process has closed is not held against the peer.
func (m *Monitor) DialFailed(d Dial, slow, closedHere bool) {
	d.dialling = false
	d.patience = 0
	if slow {
		d.patience = min(2*d.Timeout, minute/2*m.interval)
	}
	if !d.open {
		d.Failed(closedHere)
	}
}

// Gone reports whether the peer's registration has ended.
func (p *Peer) Gone() bool { return p.gone }

// Failed notes the end of the peer's connection.
func (p *Peer) Failed(closedHere bool) {
	p.open = false
	p.pinging = false
	p.failed()
	if closedHere {
		p.excuse()
	}
}

// Answered ends a ping.
func (p *Peer) Answered(now time.Time, answer Answer) {
	p.answered(p.dialledAt, now)
	p.present.delay = max(p.present.delay, p.delay-p.nearest)
	p.pinging = false
	p.answer = answer
	if answer.Listed {
		p.listedAt = p.pingedAt
	}
}
