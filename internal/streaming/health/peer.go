package health

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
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
	open, pinging, dialling, gone bool
	pingedAt, dialledAt           time.Time
	patience                      time.Duration // added to the timeout of the next attempt to connect
	answer                        Answer        // the last one
	listedAt                      time.Time     // of the last ping whose answer has listed this broker

	// These are from the last tick.
	near     bool
	unheard  bool // it is silent, or sends no records
	stalled  bool // it answers pings, but sends no records
	downFor  int  // ticks in a row at which it was unheard, or asked to be reported
	reported bool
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
	witnesses, alarm := 0, false
	for _, p := range m.peers {
		// A link that stays broken says nothing new of the broker, and must not undo the damping of other links.
		p.reportedByOther = m.brokenFor < 2*settled && slices.ContainsFunc(m.view.Links, func(link journal.Silence) bool {
			return link.Broker == p.ID && link.Witness != m.self
		})
		p.tick(m.interval, tick.Late)
		stalled := !p.silent && tick.Stalled(p.ID)
		if stalled && !p.stalled { // the stall could last until TCP tries again, or a firewall has forgotten the connection
			m.out.Reconnect = append(m.out.Reconnect, p.Address)
		}
		notStarting := !p.heard && journal.Confirmed(m.view.Reports, p.Epoch)
		p.stalled, p.unheard, p.near = stalled, p.silent || stalled || notStarting, witnesses < WitnessesMax
		p.bystander = !p.near && m.view.Verdict.Of(p.Epoch) != nil
		p.downFor++
		if !p.unheard && !p.answer.Isolated {
			p.downFor = 0
		}
		if p.Ours && p.downFor == 0 {
			witnesses++
		}
		p.answer.Unlisted = p.answer.Unlisted && !m.local.Connected
		alarm = alarm || (p.heard && !p.silent && p.nearlyOverdue(m.interval))
	}
	for i, p := range m.peers {
		if p.near || alarm || p.downFor > 0 || !p.open || p.reportedByOther || tick.Awaited(p.ID) || (m.ticks+i)%longest == 0 {
			m.ask(now, p)
		}
	}
	if alarm {
		m.connects(now) // so that no report has to wait for it
	}
}

// ask sends the next ping. A connection that seems dead stays until there is a new one: it may be all that works.
func (m *Monitor) ask(now time.Time, p *Peer) {
	switch {
	case p.open && !p.pinging:
		p.asked(now)
		p.pinging, p.pingedAt = true, now
		m.out.Ping = append(m.out.Ping, p)
	case p.needsConnection(now) && m.dial(now, p, p.heard && !p.silent) && !p.open:
		p.asked(now)
		p.dialled()
	}
}

// needsConnection is true after a cut, too. TCP may then wait for minutes before it sends again.
func (p *Peer) needsConnection(now time.Time) bool {
	return !p.open || (p.silent && now.Sub(p.pingedAt) > p.outage())
}

// dial reports whether it has begun an attempt.
func (m *Monitor) dial(now time.Time, p *Peer, urgent bool) bool {
	pause := settled * m.interval
	if p.dialling || (!urgent && now.Sub(p.dialledAt) < pause-m.interval) {
		return false
	}
	p.dialling, p.dialledAt = true, now
	m.out.Dial = append(m.out.Dial, Dial{p, outageAfter*p.limit() + p.handshake + p.patience + pause})
	return true
}

// connects reports whether a new connection has just worked, and otherwise tries some. Open connections outlast a changed
// password or an expired certificate, but a failover needs new ones. It would stop partitions that a pause only delays.
func (m *Monitor) connects(now time.Time) bool {
	tried := 0
	for _, p := range m.peers {
		if m.provenFor == 0 && tried < WitnessesMax && m.hears(p) {
			m.dial(now, p, false)
			tried++
		}
	}
	return m.provenFor > 0
}

func (m *Monitor) hears(p *Peer) bool { return p.heard && !p.unheard && !p.nearlyOverdue(m.interval) }

// Dialled notes a new connection, and whether the brokers' user has its right there. If it returns true, the connection
// replaces the peer's, and needs a ping.
func (m *Monitor) Dialled(now time.Time, p *Peer, allowed bool) (keep bool) {
	p.dialling, p.patience = false, 0
	if allowed {
		m.provenFor = settled
	}
	if keep = !p.gone && p.needsConnection(now); keep {
		p.asked(now)
		p.open, p.pinging, p.connecting, p.pingedAt = true, true, true, now
	}
	return keep
}

// DialFailed ends an attempt. A slow one has reached the peer, and had too little time for the handshake. One that this
// process has closed is not held against the peer.
func (m *Monitor) DialFailed(d Dial, slow, closedHere bool) {
	d.dialling, d.patience = false, 0
	if slow {
		d.patience = min(2*d.Timeout, minute/2*m.interval)
	}
	if !d.open {
		d.Failed(closedHere)
	}
}

// Failed notes the end of the peer's connection.
func (p *Peer) Failed(closedHere bool) {
	p.open, p.pinging = false, false
	p.failed()
	if closedHere {
		p.excuse()
	}
}

// Answered ends a ping.
func (p *Peer) Answered(now time.Time, answer Answer) {
	p.answered(p.dialledAt, now)
	p.pinging, p.answer = false, answer
	if answer.Listed {
		p.listedAt = p.pingedAt
	}
}
