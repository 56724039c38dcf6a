package health

import (
	"cmp"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
)

// WitnessesMax is how many brokers that run report on each other broker.
const WitnessesMax = 4

// View is the health of the cluster according to the ensemble. It is never changed.
type View struct {
	Brokers []cluster.Broker // ordered by id
	Reports []journal.Silence
	Summary
}

// Summary is what the controller needs of a View.
type Summary struct {
	Verdict journal.Verdict
	Links   Links
	// RecentLinks also has the links that have just broken or returned, beyond which a follower may lack records. They move no
	// leader, but are a reason to leave one where it is.
	RecentLinks Links
	Order       Order
}

// Judge makes a view of the registrations and the reports.
func Judge(brokers []cluster.Broker, reports []journal.Silence) *View {
	v := &View{Brokers: brokers, Reports: reports, Summary: Summary{Verdict: verdictOn(brokers, reports)}}
	for _, report := range reports {
		if v.showsBrokenLink(report) {
			v.Links = append(v.Links, report)
		}
	}
	return v
}

// showsBrokenLink reports whether one responsive broker reports the present registration of another.
func (v *View) showsBrokenLink(report journal.Silence) bool {
	responsive := func(b *cluster.Broker) bool { return b != nil && v.Verdict.Of(b.Epoch) == nil }
	witness := v.Broker(report.Witness)
	other := v.Broker(report.Broker)
	if witness == other || !responsive(witness) || !responsive(other) {
		return false
	}
	return other.Epoch == report.BrokerEpoch
}

// equal reports whether the controller has no reason to look at another summary.
func (s *Summary) equal(other *Summary) bool {
	same := func(a, b journal.UnresponsiveBroker) bool { return a.Epoch == b.Epoch && a.Replicas == b.Replicas }
	sameLinks := s.Links.equal(other.Links) && s.RecentLinks.equal(other.RecentLinks)
	return sameLinks && slices.EqualFunc(s.Verdict, other.Verdict, same) && slices.Equal(s.Order, other.Order)
}

// verdictOn decides which of the registered brokers, ordered by id, are unresponsive. All brokers and tools read
// the same reports, so they agree.
//
// A broker and its witnesses are a group, and a majority of the group must report it. So one witness is never
// enough, and a broker that is cut off cannot depose the others. The broker's own Confirmation counts next to a
// witness's report, so a verdict outlasts the restart of other witnesses. A broker's report of its own disk counts
// alone.
//
// At most half of the brokers are unresponsive: with more, the cause is one that they share, and moving
// leaders would only add to it. Disks that hang are the first to be left out for that. Brokers that confirm are the
// last: they failed before the others. Full disks do not count: the controller judges them for each partition.
func verdictOn(brokers []cluster.Broker, reports []journal.Silence) journal.Verdict {
	var silent, failed, full journal.Verdict
	for i := range brokers {
		found, named := judgeOne(&brokers[i], brokers, reports)
		switch {
		case !named:
		case found.Full:
			full = append(full, found)
		case found.Cause() == journal.Silent:
			silent = append(silent, found)
			failed = append(failed, found)
		default:
			failed = append(failed, found)
		}
	}
	confirming := slices.DeleteFunc(slices.Clone(silent), func(u journal.UnresponsiveBroker) bool { return !journal.Confirmed(reports, u.Epoch) })
	for _, verdict := range []journal.Verdict{failed, silent, confirming} {
		if 2*len(verdict) <= len(brokers) {
			return slices.SortedFunc(slices.Values(slices.Concat(verdict, full)), func(a, b journal.UnresponsiveBroker) int { return int(a.Broker - b.Broker) })
		}
	}
	return full
}

// judgeOne decides whether a majority of its group reports a broker, or the broker itself reports its disk.
func judgeOne(b *cluster.Broker, brokers []cluster.Broker, reports []journal.Silence) (_ journal.UnresponsiveBroker, named bool) {
	voteOf := func(witness cluster.BrokerID) int {
		return slices.IndexFunc(reports, func(r journal.Silence) bool { return r.Witness == witness && r.BrokerEpoch == b.Epoch && !r.Follower })
	}
	silent := journal.UnresponsiveBroker{Broker: b.ID, Epoch: b.Epoch, KeepsLeaders: !b.Ours}
	var times []time.Time
	witnesses := 0
	for i := range brokers {
		other := &brokers[i]
		if other.ID == b.ID {
			continue
		}
		if other.Ours { // Apache's brokers watch no other broker
			witnesses++
		}
		if at := voteOf(other.ID); at >= 0 {
			silent.Witnesses = append(silent.Witnesses, other.ID)
			times = append(times, reports[at].Since)
		}
	}
	group := min(witnesses, WitnessesMax) + 1
	votes := len(silent.Witnesses)
	if votes > 0 && journal.Confirmed(reports, b.Epoch) {
		votes++
	}
	if 2*votes > group {
		// The first report may be from a witness that was cut off itself. This one completed the majority.
		slices.SortFunc(times, time.Time.Compare)
		silent.Since = times[min(group/2, len(times)-1)]
		return silent, true
	}
	at := voteOf(b.ID)
	if at < 0 {
		return journal.UnresponsiveBroker{}, false
	}
	disk := &reports[at]
	return journal.UnresponsiveBroker{
		Broker: b.ID, Epoch: b.Epoch, Since: disk.Since, Directory: disk.Directory, Replicas: disk.Full, Full: disk.Full != "",
	}, true
}

// Broker returns a registration, or nil.
func (v *View) Broker(id cluster.BrokerID) *cluster.Broker {
	if at := slices.IndexFunc(v.Brokers, func(b cluster.Broker) bool { return b.ID == id }); at >= 0 {
		return &v.Brokers[at]
	}
	return nil
}

// Ring returns the other brokers, the nearest first. That is not the order of the ids, because neighbours often share a rack.
func (v *View) Ring(self cluster.BrokerID) []cluster.Broker {
	distance := func(b cluster.Broker) uint32 { return uint32(self-b.ID) * 0x9E3779B1 }
	others := slices.DeleteFunc(slices.Clone(v.Brokers), func(b cluster.Broker) bool { return b.ID == self })
	slices.SortFunc(others, func(a, b cluster.Broker) int { return cmp.Compare(distance(a), distance(b)) })
	return others
}

// Reported reports whether another broker says that it does not hear a registration.
func (v *View) Reported(epoch cluster.BrokerEpoch) bool {
	return slices.ContainsFunc(v.Reports, func(r journal.Silence) bool { return r.BrokerEpoch == epoch && r.Witness != r.Broker })
}

// bestController reports whether no responsive broker of understudy has fewer broken links than this one.
func (v *View) bestController(id cluster.BrokerID) bool {
	own := v.Links.Count(id)
	return own == 0 || !slices.ContainsFunc(v.Brokers, func(b cluster.Broker) bool {
		return b.Ours && v.Verdict.Of(b.Epoch) == nil && v.Links.Count(b.ID) < own
	})
}

// Links are the reports in which one responsive broker does not hear another.
type Links []journal.Silence

func (l Links) equal(other Links) bool { return slices.EqualFunc(l, other, journal.Silence.Same) }

// Hears reports whether a broker gets answers from another.
func (l Links) Hears(witness, other cluster.BrokerID) bool {
	return !slices.ContainsFunc(l, func(link journal.Silence) bool { return link.Witness == witness && link.Broker == other })
}

// Cut reports whether one of two brokers does not hear the other.
func (l Links) Cut(a, b cluster.BrokerID) bool { return !l.Hears(a, b) || !l.Hears(b, a) }

// Count returns the number of links with a broker at one end.
func (l Links) Count(id cluster.BrokerID) (count int) {
	for i := range l {
		if l[i].Witness == id || l[i].Broker == id {
			count++
		}
	}
	return count
}
