package health

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// report decides which reports the ensemble should have of this broker.
func (m *Monitor) report(now time.Time, disk *Disk) {
	if m.timeout == 0 {
		return
	}
	reports := slices.Concat(m.reportPeers(now), m.reportDisk(now, disk), m.confirmation(now), m.reportSuspects(now))
	if !slices.EqualFunc(m.reports, reports, journal.Silence.Same) {
		m.reports = reports
		m.out.Reports = new(reports)
	}
}

// reportPeers votes against the near peers that are down. Of a far one it only reports the link, if no verdict explains it.
// Without the right to vote, it keeps the votes that it has cast, and only reports the links to other peers.
func (m *Monitor) reportPeers(now time.Time) (reports []journal.Silence) {
	var toPack []journal.Silence
	votes := m.evidence.mayVote()
	for i, p := range m.peers {
		concerned := m.concerns(i, p, votes)
		report := journal.Silence{Witness: m.self, Broker: p.ID, BrokerEpoch: p.Epoch, Since: now}
		if p.silent {
			report.Since = p.since
		}
		votedBefore := p.reported && slices.ContainsFunc(m.reports, report.Same)
		report.Follower = !p.near || (!votes && !votedBefore)
		before := p.reported
		p.reported = concerned
		if concerned && !before && p.heard {
			p.reported = m.mayReport(now, p.Epoch)
		}
		packed := p.reported && !p.near && m.view.mayPack
		m.reviewDispute(p)
		if packed || (votes && p.disputeLasts > 0) {
			toPack = append(toPack, report)
		}
		if p.reported && !packed {
			reports = append(reports, report)
		}
		switch {
		case p.reported && !before:
			m.out.Flush = true
			m.note(warning, "broker does not answer", "broker", p.ID, "for", now.Sub(report.Since).Round(time.Millisecond),
				"isolated", p.answer.Isolated)
		case before && p.downFor == 0:
			m.note(news, "broker answers again", "broker", p.ID)
			m.out.Reconnect = append(m.out.Reconnect, p.Address)
		case concerned && !p.reported && p.downFor == settled:
			m.note(warning, "the report of a silent broker waits, because this one cannot connect to any other: run understudy doctor",
				"broker", p.ID)
		}
	}
	if len(toPack) > 0 {
		reports = append(reports, journal.Pack(toPack))
	}
	return reports
}

// reviewDispute lets a tick pass for the dispute of a peer's vote against this broker. One begins if that peer is not heard
// here either. In a large cluster, the witnesses are only a sample: after a cut between two zones, most of them can be beyond
// it, although most brokers hear this one. After the repair, this broker can hear the peer before the peer withdraws its vote.
func (m *Monitor) reviewDispute(p *Peer) {
	isOfPeer := func(vote *journal.Silence) bool { return vote.Witness == p.ID }
	switch {
	case !m.mayDispute() || !slices.ContainsFunc(m.view.about[m.local.Epoch].votes, isOfPeer):
		p.disputeLasts = 0
	case p.unheard:
		p.disputeLasts = longest
	case p.disputeLasts > 0:
		p.disputeLasts--
	}
}

func (m *Monitor) mayDispute() bool { return len(m.peers) > WitnessesMax && m.view.mayPack }

// concerns reports whether this broker has to report the peer at a place in its ring.
func (m *Monitor) concerns(place int, p *Peer, votes bool) bool {
	switch {
	case p.downFor == 0:
		return false
	case place < WitnessesMax: // it is near, whichever peers run
		return true
	case p.near: // because nearer ones are down. If this broker is cut off, that holds for all
		return votes || p.reported
	}
	lasts := p.stalled || p.downFor >= ticksPerTimeout
	return votes && lasts && !m.view.names(p.Epoch)
}

// mayReport reports whether a failover would get its connections, or no peer is left to try. Another witness's report
// counts as a proof. Otherwise it tries connections, so that a later tick has one.
func (m *Monitor) mayReport(now time.Time, epoch cluster.BrokerEpoch) bool {
	if m.view.Reported(epoch) {
		return true
	}
	m.tryConnections(now)
	answers := func(p *Peer) bool { return p.heard && !p.unheard }
	return m.canConnect() || !slices.ContainsFunc(m.peers, answers)
}

// reportDisk returns this broker's report of a log directory that hangs or is full.
func (m *Monitor) reportDisk(now time.Time, disk *Disk) []journal.Silence {
	at := slices.IndexFunc(m.reports, func(r journal.Silence) bool { return r.Broker == m.self && !r.Follower })
	hungBefore := at >= 0 && m.reports[at].Full == ""
	mayFailOver := hungBefore
	if !hungBefore && disk.WriteFor >= settled-2 { // two ticks before a write hangs, so that the connections are tried by then
		mayFailOver = m.mayReport(now, m.local.Epoch)
	}
	hangs := m.disk.hangs(disk, m.interval)
	hung := hangs && mayFailOver
	report := journal.Silence{Witness: m.self, Broker: m.self, BrokerEpoch: m.local.Epoch, Since: now, Directory: disk.FullDirectory, Full: disk.Full}
	if hung {
		report.Since = now.Add(-time.Duration(disk.WriteFor) * m.interval)
		report.Directory = disk.Directory
		report.Full = ""
	}
	switch {
	case hungBefore && !hung:
		m.note(news, "disk answers again", "directory", m.reports[at].Directory, "after", now.Sub(m.reports[at].Since).Round(time.Millisecond))
	case hung && !hungBefore:
		m.note(failure, "disk does not answer", "directory", report.Directory)
	case at >= 0:
		report.Since = m.reports[at].Since
	}
	if report.Directory == "" {
		return nil
	}
	return []journal.Silence{report}
}

// confirmation returns this broker's report that no ping has reached it since it was found silent. A verdict would otherwise
// end when a witness stops. A broker with a closed port could then join the ISRs, because it can still dial out, and be left
// as their only member. Peers that do not report it for long send no pings.
func (m *Monitor) confirmation(now time.Time) []journal.Silence {
	m.unreportedFor++
	if len(m.peers) == 0 || m.view.Reported(m.local.Epoch) {
		m.unreportedFor = 0
	}
	if found := m.view.Verdict.Of(m.local.Epoch); found != nil && found.Cause() == journal.Silent {
		m.confirms = found
	}
	if m.unpingedFor <= ticksPerTimeout || m.unreportedFor >= longest {
		m.confirms = nil
	}
	if m.confirms == nil {
		return nil
	}
	report := journal.Confirmation(m.self, m.local.Epoch)
	report.Since = now
	return []journal.Silence{report}
}

// ownVerdict is the verdict for this broker's controller. If the others have all been away, this broker has that role
// when they return, and would elect itself before they can report it.
func (m *Monitor) ownVerdict() journal.Verdict {
	if m.confirms == nil || len(m.peers) == 0 || m.view.Verdict.Of(m.local.Epoch) != nil {
		return m.view.Verdict
	}
	own := *m.confirms
	own.Epoch = m.local.Epoch
	return append(slices.Clone(m.view.Verdict), own)
}
