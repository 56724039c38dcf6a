package health

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// Status is how sure a broker is that it has not been replaced while its session lives.
type Status struct {
	Standing cluster.Standing
	// Supported is set for a doubtful broker that lacks only the ensemble, and hears a majority.
	Supported bool
	// Unopposed is set for a doubtful broker that has the ensemble, and sees there that the brokers which it does not hear
	// have not reported it in the time that they had. So the failure is theirs.
	Unopposed bool
	// Contested is set while the controller may move its leaders because of broken links.
	Contested bool
	// Lease is 0 without peers. If it passes before the next Status, this process was paused, and may have been reported.
	Lease     time.Duration
	Silent    []cluster.BrokerID
	Sick      []cluster.BrokerID // also this one
	Clogged   []cluster.BrokerID // peers from which no large answer arrives
	Untold    []cluster.BrokerID // peers that the controller cannot reach
	RoundTrip time.Duration      // the usual one to the farthest peer
	// ListedAt is set while the broker has no ensemble, but its peers still list it. They were asked then, or later.
	ListedAt time.Time
}

// position is what a broker knows of itself.
type position struct {
	evidence evidence
	standing cluster.Standing
	confirms *journal.UnresponsiveBroker // see confirmation

	unpingedFor   int // ticks since the last ping of another broker
	unreportedFor int // ticks since a witness last had a report of this broker
	oneWayFor     int // ticks at which others reached it, since it has heard none of them
	// returning is for how many ticks it stays excluded after the verdict. In that time the controller tells it what it
	// leads no longer. While a witness still reports it, that may take another controller.
	returning int
}

// evidence is what the last tick has shown, apart from the verdict.
type evidence struct {
	connected     bool
	peers, silent int
	missing       int  // peers that are silent, or would be if this process had not paused
	reported      int  // of the silent peers, those that are unresponsive
	prompt        int  // peers whose answers are on time; one that is new is neither prompt nor silent
	working       int  // of those, the ones that are not isolated, and whose disks answer
	unstoredFor   int  // ticks in a row at which the ensemble lacked a report of this witness
	cutOffFor     int  // ticks in a row without the ensemble and most peers
	unopposedFor  int  // ticks in a row with the ensemble, without most peers, and without a report of this broker
	recoveringFor int  // ticks for which it still casts no vote, because it has heard no peer
	unlisted      bool // another broker's metadata lacks this one, so its session has ended

	listedAt time.Time // the oldest of the near peers that answer; the time of the tick without any
}

// gatherEvidence lets a tick pass for the position.
func (m *Monitor) gatherEvidence(now time.Time) {
	e := evidence{connected: m.local.Connected, peers: len(m.peers), listedAt: now}
	for _, p := range m.peers {
		if p.unheard || p.overdue(now) {
			e.missing++
		}
		if p.unheard {
			e.silent++
			if m.view.names(p.Epoch) {
				e.reported++
			}
		} else if p.near && p.listedAt.Before(e.listedAt) {
			e.listedAt = p.listedAt
		}
		if m.hears(p) {
			e.prompt++
			if !p.answer.Isolated && !p.answer.DiskHung {
				e.working++
			}
		}
		e.unlisted = e.unlisted || p.answer.Unlisted
	}
	unstored := func(r journal.Silence) bool { return !slices.ContainsFunc(m.view.Reports, r.Same) }
	if slices.ContainsFunc(m.reports, unstored) {
		e.unstoredFor = m.evidence.unstoredFor + 1
	}
	if !e.hasEnsemble() && e.hearsFew() {
		e.cutOffFor = m.evidence.cutOffFor + 1
	}
	if e.hasEnsemble() && e.hearsFew() && !m.view.Reported(m.local.Epoch) {
		e.unopposedFor = m.evidence.unopposedFor + 1
	}
	if e.hearsNobody() {
		e.recoveringFor = ticksPerTimeout
		if m.unpingedFor == 0 {
			m.oneWayFor++
		}
	} else {
		e.recoveringFor = max(m.evidence.recoveringFor-1, 0)
		m.oneWayFor = 0
	}
	m.unpingedFor++
	m.evidence = e
	m.returning = max(m.returning-1, 0)
}

// conclude decides the status, and the answer to pings.
func (m *Monitor) conclude() {
	if m.view.Verdict.Of(m.local.Epoch) != nil || m.staysExcluded() || m.resignsUntold() {
		m.returning = longest
	} else if m.isToldSoon() {
		m.returning = min(m.returning, ticksPerTimeout)
	}
	status := m.status()
	m.out.Pong = Answer{Isolated: m.asksForReport(status.Standing), DiskHung: m.disk.hung}
	if status.Standing != m.standing && max(status.Standing, m.standing) >= cluster.Isolated {
		m.note(warning, "standing in the cluster changed", "from", m.standing, "to", status.Standing)
	}
	m.standing = status.Standing
	m.out.Status = status
}

// isToldSoon reports whether the controller can tell this broker what it leads no longer. In a large cluster, reports of it
// can last for as long as a cut between zones, and the controller elects it in that time.
func (m *Monitor) isToldSoon() bool {
	return !m.view.Reported(m.local.Epoch) || (m.mayDispute() && !m.missesController())
}

func (m *Monitor) missesController() bool {
	return m.local.Untold || !m.view.Links.Hears(m.local.Controller, m.self)
}

func (m *Monitor) status() Status {
	e := &m.evidence
	controller := m.view.Broker(m.local.Controller)
	verdictsCount := controller == nil || controller.Ours // Apache's controllers do not read them
	status := Status{Standing: e.standing(m.returning > 0, verdictsCount), Contested: m.contested()}
	// If the controller cannot reach this broker, it could replace it without telling it.
	untold := e.peers > 1 && m.missesController()
	if untold || m.isSick() || m.isClogged() { // a sick broker can miss its replacement, too
		status.Standing = max(status.Standing, cluster.Doubtful)
	}
	if status.Standing == cluster.Doubtful {
		status.Unopposed = e.unopposedFor >= longest && !m.view.Reported(m.local.Epoch)
		status.Supported = m.returning == 0 && !untold && e.hearsMajority()
		status.Supported = status.Supported && !m.isSick() && !m.isClogged()
		hearsAny := e.peers == 0 || e.silent < e.peers
		if m.timeout > 0 && !e.connected && hearsAny {
			status.ListedAt = e.listedAt
		}
	}
	status.RoundTrip = m.roundTrip()
	for _, sick := range m.view.Sick {
		status.Sick = append(status.Sick, sick.Broker)
	}
	for _, p := range m.peers {
		status.Lease = m.timeout
		if p.clogged {
			status.Clogged = append(status.Clogged, p.ID)
		}
		if p.unheard {
			status.Silent = append(status.Silent, p.ID)
		}
		if !m.links.Hears(m.local.Controller, p.ID) {
			status.Untold = append(status.Untold, p.ID)
		}
	}
	return status
}

// roundTrip takes only the distance of the slowest of several peers. That one may be sick, and a leader that is cut off
// acknowledges acks=1 for some round trips.
func (m *Monitor) roundTrip() time.Duration {
	var farthest, slowest, next time.Duration
	for _, p := range m.peers {
		farthest = max(farthest, p.nearest)
		next = max(next, min(slowest, p.usual))
		slowest = max(slowest, p.usual)
	}
	if len(m.peers) == 1 {
		return slowest
	}
	return max(farthest, next)
}

// asksForReport decides Answer.Isolated: other brokers reach this one, but it reaches none of them.
func (m *Monitor) asksForReport(standing cluster.Standing) bool {
	if m.oneWayFor >= ticksPerTimeout {
		return true
	}
	cutOff := standing == cluster.Isolated && !m.evidence.connected
	// After a cut, their pings can arrive a second before its own do. Its verdict must not end in between.
	found := m.view.Verdict.Of(m.local.Epoch)
	foundSilent := found != nil && found.Cause() == journal.Silent
	// If its peers and the ensemble were frozen together, the peers answer first when they wake. They must not report it.
	return (cutOff || foundSilent) && m.evidence.hearsNobody()
}

// contested reports whether the links to several responsive brokers seem broken, or that to the controller. A late
// answer is enough: on a busy machine, a silence is reported only after seconds.
func (m *Monitor) contested() bool {
	var cut []cluster.BrokerID
	for _, p := range m.peers {
		prompt := m.hears(p) && p.waited < m.timeout && !p.probeIsLate()
		linkWorks := prompt && m.view.Links.Hears(p.ID, m.self)
		if !linkWorks && !m.view.names(p.Epoch) {
			cut = append(cut, p.ID)
		}
	}
	cutFromController := len(m.peers) > 1 && slices.Contains(cut, m.local.Controller)
	return len(cut) > 1 || cutFromController
}

// staysExcluded reports whether the cause of this broker's exclusion lasts. The verdict also ends when too few other
// brokers run, as during their restarts. This one would then serve logs and metadata that are outdated.
func (m *Monitor) staysExcluded() bool {
	if m.standing != cluster.Excluded {
		return false
	}
	if !slices.ContainsFunc(m.view.Brokers, func(b cluster.Broker) bool { return b.ID != m.self }) {
		return m.disk.hung
	}
	return (m.confirms != nil || m.evidence.prompt == 0) && m.view.Reported(m.local.Epoch)
}

// resignsUntold reports whether this broker must assume that its report of its disk has become a verdict. Its only
// coordinator may be on that disk, and pass the report on, but show no change. As in Judge, half of the brokers must work.
func (m *Monitor) resignsUntold() bool {
	e := &m.evidence
	ensembleHangs := e.connected && !e.hasEnsemble()
	return m.disk.hung && ensembleHangs && 2*e.working > e.peers
}

// hasEnsemble does not rely on the connection alone. A member that is cut off with this broker keeps it for seconds.
func (e *evidence) hasEnsemble() bool { return e.connected && e.unstoredFor < settled }

func (e *evidence) hearsNobody() bool { return e.peers > 1 && e.silent == e.peers }

// hearsMajority counts this broker, too.
func (e *evidence) hearsMajority() bool { return e.peers > 0 && 2*e.missing <= e.peers }

func (e *evidence) hearsFew() bool { return e.peers > 1 && 2*e.silent > e.peers }

// mayVote reports whether a silence is likely to be the peer's fault. If this broker hears no peer, its own network may have
// failed. Its connections then return one by one, and votes against the late ones would depose healthy brokers. In a large
// cluster, a zone that is cut off has enough witnesses for a verdict, so a minority has no votes there.
func (e *evidence) mayVote() bool {
	if e.peers > WitnessesMax && 2*e.prompt < e.peers {
		return false
	}
	return e.peers <= 1 || (e.prompt > 0 && e.recoveringFor == 0)
}

// fitToControl reports whether this broker may take the controller's role. Unresponsive peers do not count against it:
// if they are half of the cluster, no broker hears most of its peers.
func (e *evidence) fitToControl() bool {
	return e.connected && (e.peers <= 1 || 2*(e.silent-e.reported) <= e.peers-e.reported)
}

// standing decides whether this broker may have been replaced.
func (e *evidence) standing(unresponsive, verdictsCount bool) cluster.Standing {
	switch {
	case unresponsive && verdictsCount, e.unlisted:
		return cluster.Excluded
	case !e.hasEnsemble() && e.hearsNobody(), e.cutOffFor >= settled:
		return cluster.Isolated
	case unresponsive, !e.connected, e.unstoredFor >= ticksPerTimeout, e.hearsFew():
		return cluster.Doubtful
	}
	return cluster.Trusted
}
