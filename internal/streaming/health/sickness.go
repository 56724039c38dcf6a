package health

import (
	"cmp"
	"math"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// A sick machine answers, but much more slowly than the others. No fixed limit finds it: any delay is normal somewhere.
// So a witness compares its near peers with each other. It marks each second in which a peer was slow, and reports a peer
// with many marks if most others have few. If all are slow, or this witness's own machine is, it reports none.
//
// Pings are small, and pass where records do not. So each near peer also gets a probe every second: a request and an answer
// that fill a packet, on a connection of their own. Between idle brokers without a symptom, probes are a minute apart.

const (
	second       = 10         // ticks
	examined     = 10         // the last seconds, whose marks count
	sparingPause = 5 * second // between the probes of a sick broker
	// A peer is reported with marksMin marks, if most other peers were slow in a third as many seconds, at a third of its delay.
	marksMin = 5
	contrast = 3
	// An answer is late after a tick, and after so many times the shortest round trip of its link.
	roundTripsMax = 3
	// A disk is slow if a write takes a tick, and so many times as long as at most other peers.
	diskFactor = 10
	// busyRate is the least traffic in a second that can explain a broker's delays. A narrow link carries less.
	busyRate = 512 << 10
	// A report outlasts its symptom by holdFirst, and by twice as long after each relapse, up to about ten minutes.
	holdFirst    = 10 * second
	doublingsMax = 6
	// forgivenAfter is the time without a report after which the next one is no relapse.
	forgivenAfter = 30 * minute
)

// Vitals are what a broker says about its last second, in the answer to a probe.
type Vitals struct {
	Traffic   int64         // bytes of records in a second, in the direction that has more
	DiskDelay time.Duration // of its longest write or fsync; 0: it had none
}

// Traffic has the bytes of records that a broker has received and sent since its start.
type Traffic struct{ In, Out int64 }

// pulse measures this broker's own Vitals.
type pulse struct {
	Vitals
	traffic   Traffic       // a second ago
	idleFor   int           // ticks since it has last moved records
	diskDelay time.Duration // in the present second
	lasts     time.Duration // for how long Vitals.DiskDelay still counts
}

// examination is what a witness knows of a peer's health.
type examination struct {
	probing     bool
	probeWaited time.Duration // in ticks, since the probe was sent; -1: it waits for its connection
	clogged     bool          // the last probe that was sent got no answer in time
	wasLate     bool          // the last answer was
	vitals      Vitals

	ticks   int // of the present second
	present finding
	past    [examined]finding // the latest first
	latest  journal.Symptom

	suspicion *journal.Silence // the report; nil: there is none
	wellFor   int              // ticks since it last stood out
	relapses  int
}

// finding is what a witness has seen of a peer in one second.
type finding struct {
	symptom journal.Symptom // "": the second has no mark
	delay   time.Duration   // of the slowest answer to a ping, beyond the link's shortest round trip
}

// Suspected reports whether this witness reports the peer as slow.
func (p *Peer) Suspected() bool { return p.suspicion != nil }

// ProbeSent notes that the probe has a connection.
func (p *Peer) ProbeSent() { p.probeWaited = 0 }

// ProbeAnswered ends a probe.
func (p *Peer) ProbeAnswered(vitals Vitals) {
	p.probing = false
	p.clogged = false
	p.wasLate = p.isLate(p.probeWaited)
	p.vitals = vitals
}

// ProbeFailed ends a probe without an answer. Only one that was sent and has timed out counts against the peer.
func (p *Peer) ProbeFailed(timedOut bool) {
	p.probing = false
	p.clogged = p.clogged || (timedOut && p.probeWaited > 0)
	p.vitals = Vitals{}
}

// ProbeTimeout returns the time after which a probe's connection is given up.
// That is before a follower finds that its fetch has stalled.
func ProbeTimeout(timeout time.Duration) time.Duration { return 2 * second * Interval(timeout) }

func (p *Peer) isLate(waited time.Duration) bool {
	return waited > 0 && waited > roundTripsMax*p.nearest
}

func (p *Peer) probeIsLate() bool { return p.clogged || (p.probing && p.isLate(p.probeWaited)) }

// takePulse lets a tick pass for this broker's own Vitals.
func (m *Monitor) takePulse(tick *Tick) {
	own := &m.pulse
	own.diskDelay = max(own.diskDelay, tick.Disk.LongestSync, time.Duration(max(tick.Disk.WriteFor-1, 0))*m.interval)
	own.idleFor++
	if tick.Traffic != own.traffic {
		own.idleFor = 0
	}
	if m.ticks%second != 0 {
		return
	}
	moved := max(tick.Traffic.In-own.traffic.In, tick.Traffic.Out-own.traffic.Out)
	own.Traffic = int64(float64(moved) / (second * m.interval).Seconds())
	own.traffic = tick.Traffic
	own.lasts -= second * m.interval
	if own.diskDelay > 0 || own.lasts <= 0 { // on a slow disk, an fsync does not end in each second
		own.DiskDelay = own.diskDelay
		own.lasts = own.diskDelay
	}
	own.diskDelay = 0
}

// examine lets a tick pass for the health of the peers. It follows watch.
func (m *Monitor) examine(now time.Time, tick *Tick) {
	var compared []*Peer
	for i, p := range m.peers {
		if p.probing && p.probeWaited >= 0 && !tick.Late {
			p.probeWaited += m.interval
		}
		// An outage is no sickness: for a silent peer, the time stands still, unless a witness has found it slow.
		outage := p.silent && len(m.view.about[p.Epoch].suspicions) == 0
		takesProbes := m.view.mayProbe && p.Ours
		if !takesProbes || !p.heard || outage {
			continue
		}
		if p.near {
			compared = append(compared, p)
		}
		if !p.probing && m.probeIsDue(p, i, tick) {
			p.probing = true
			p.probeWaited = -1
			m.out.Probe = append(m.out.Probe, p)
		}
		p.wellFor++
	}
	for _, p := range compared {
		if !tick.Late {
			m.mark(p, compared)
		}
	}
	for _, p := range compared {
		if m.standsOut(p, compared) {
			m.suspect(now, p)
		}
	}
}

// standsOut compares a peer's marks with the seconds in which the others were at all slow. Among peers that are all about
// a tick late, chance decides which ones get marks.
func (m *Monitor) standsOut(p *Peer, compared []*Peer) bool {
	marks := p.marks()
	if marks < marksMin {
		return false
	}
	var delays []time.Duration
	for _, f := range p.past {
		delays = append(delays, f.delay)
	}
	slices.Sort(delays)
	similar := max(delays[examined-marksMin], m.interval) / contrast
	return mostOthers(p, compared, func(other *Peer) bool { return contrast*other.slowSeconds(similar) <= marks })
}

func (p *Peer) marks() int { return p.slowSeconds(math.MaxInt64) }

// slowSeconds counts those with a mark, or with at least this delay.
func (p *Peer) slowSeconds(delay time.Duration) (count int) {
	for _, f := range p.past {
		if f.symptom != "" || f.delay >= delay {
			count++
		}
	}
	return count
}

// probeIsDue takes the peer's place in the ring. A follower that has just stopped fetching gets a probe out of turn: if
// that is late, too, a leader does not ask to be kept for its records with acks=1.
func (m *Monitor) probeIsDue(p *Peer, place int, tick *Tick) bool {
	if m.sparesLink(p) {
		return (m.ticks+place)%sparingPause == 0
	}
	pause := second
	if idle := m.pulse.idleFor > minute && p.vitals == (Vitals{}); idle && p.marks() == 0 && p.present.symptom == "" {
		pause = minute
	}
	itsTurn := (m.ticks+place)%pause == 0 && (p.near || p.clogged)
	return itsTurn || tick.Awaited(p.ID)
}

// sparesLink reports whether probes are rare, because they could fill a narrow link. Each result then counts until the next.
func (m *Monitor) sparesLink(p *Peer) bool { return p.suspicion != nil || m.isSick() }

// mark notes a peer's symptom at this tick, and ends its second.
func (m *Monitor) mark(p *Peer, compared []*Peer) {
	switch {
	case p.isLate(p.waited):
		p.present.symptom = journal.LateAnswers
	case p.present.symptom != "":
	case p.probeIsLate(), p.wasLate && m.sparesLink(p):
		p.present.symptom = journal.LateProbes
	case m.hasSlowDisk(p, compared):
		p.present.symptom = journal.SlowDisk
	}
	p.examination.ticks++
	if p.examination.ticks < second {
		return
	}
	if isBusiest(p, compared) {
		p.present = finding{}
	}
	copy(p.past[1:], p.past[:])
	p.past[0] = p.present
	p.latest = cmp.Or(p.present.symptom, p.latest)
	p.examination.ticks = 0
	p.present = finding{}
}

func (m *Monitor) hasSlowDisk(p *Peer, compared []*Peer) bool {
	delay := p.vitals.DiskDelay
	isFaster := func(other *Peer) bool {
		return other.vitals.DiskDelay > 0 && diskFactor*other.vitals.DiskDelay <= delay
	}
	writing := slices.DeleteFunc(slices.Clone(compared), func(other *Peer) bool { return other.vitals.DiskDelay == 0 })
	return delay >= m.interval && mostOthers(p, writing, isFaster)
}

// isBusiest reports whether a peer's work explains its delays, as with a hot partition, or while it is filled.
func isBusiest(p *Peer, compared []*Peer) bool {
	traffic := p.vitals.Traffic
	return traffic >= busyRate && !mostOthers(p, compared, func(other *Peer) bool { return 7*other.vitals.Traffic > 4*traffic })
}

// mostOthers reports whether something holds for more than half of the other peers.
func mostOthers(p *Peer, peers []*Peer, holds func(*Peer) bool) bool {
	balance := 0
	for _, other := range peers {
		switch {
		case other == p:
		case holds(other):
			balance++
		default:
			balance--
		}
	}
	return balance > 0
}

// suspect begins or continues the report of a peer.
func (m *Monitor) suspect(now time.Time, p *Peer) {
	if p.suspicion == nil {
		if p.wellFor > forgivenAfter {
			p.relapses = 0
		}
		p.suspicion = &journal.Silence{Witness: m.self, Broker: p.ID, BrokerEpoch: p.Epoch, Since: now, Symptom: p.latest}
		m.note(warning, "broker is much slower than the others", "broker", p.ID, "symptom", p.latest)
	}
	p.suspicion.Until = time.Time{}
	p.wellFor = 0
}

// reportSuspects returns the reports of the peers that stand out, or have recently.
func (m *Monitor) reportSuspects(now time.Time) (reports []journal.Silence) {
	for _, p := range m.peers {
		if p.suspicion == nil {
			continue
		}
		left := holdFirst<<min(p.relapses, doublingsMax) - p.wellFor
		if left <= 0 || !m.view.mayProbe {
			p.suspicion = nil
			p.relapses++
			m.note(news, "broker is as fast as the others again", "broker", p.ID)
			continue
		}
		if p.wellFor == 2*second { // a mild symptom comes and goes
			p.suspicion.Until = now.Add(time.Duration(left) * m.interval)
		}
		reports = append(reports, *p.suspicion)
	}
	return reports
}

// sickness decides which responsive brokers are sick. That needs as many witnesses as a verdict, and holds for less than
// half of the brokers: the others have to do their work.
func (v *View) sickness(ours int) (sick journal.Sickness) {
	group := min(ours-1, WitnessesMax) + 1
	for i := range v.Brokers {
		b := &v.Brokers[i]
		reports := slices.Clone(v.about[b.Epoch].suspicions)
		if 2*len(reports) <= group {
			continue
		}
		found := journal.SickBroker{Broker: b.ID, Epoch: b.Epoch}
		for _, report := range reports {
			found.Witnesses = append(found.Witnesses, report.Witness)
		}
		slices.SortStableFunc(reports, func(a, b *journal.Silence) int { return a.Since.Compare(b.Since) })
		found.Since = reports[group/2].Since // this one has completed the majority
		found.Symptom = reports[group/2].Symptom
		slices.SortStableFunc(reports, func(a, b *journal.Silence) int { return endOf(b).Compare(endOf(a)) })
		found.Until = reports[group/2].Until // and this one ends it
		sick = append(sick, found)
	}
	if 2*len(sick) >= len(v.Brokers) {
		return nil
	}
	return sick
}

func endOf(suspicion *journal.Silence) time.Time {
	if suspicion.Until.IsZero() {
		return suspicion.Since.AddDate(100, 0, 0)
	}
	return suspicion.Until
}

// isSick reports whether the view says so of this broker.
func (m *Monitor) isSick() bool { return m.view.Sick.Of(m.local.Epoch) != nil }

// isClogged reports whether no large answer reaches this broker. The controller's requests may then not reach it either.
func (m *Monitor) isClogged() bool {
	near := 0
	for _, p := range m.peers {
		if !p.near || !p.Ours || p.unheard {
			continue
		}
		if !p.clogged {
			return false
		}
		near++
	}
	return near > 1
}

// sickController reports whether a broker may be the controller, and should give that role to this one.
func (m *Monitor) sickController(b *cluster.Broker) bool {
	mayControl := b.ID == m.local.Controller || m.local.Untold
	return mayControl && m.view.Sick.Of(b.Epoch) != nil
}
