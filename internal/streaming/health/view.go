package health

import (
	"cmp"
	"slices"
	"sort"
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

	about    map[cluster.BrokerEpoch]findings
	oneWay   []Link // see Links.oneWay
	mayPack  bool   // all brokers understand journal.Pack
	mayProbe bool   // all brokers know sickness
}

// findings is what the reports say about one registration.
type findings struct {
	votes      []*journal.Silence // of other brokers that are registered, ordered by their ids
	suspicions []*journal.Silence // the same for reports with a symptom
	disk       *journal.Silence   // its own report of its disk
	disputed   []cluster.BrokerID // it hears most brokers, but not these
	confirmed  bool               // it has stored a journal.Confirmation
	reported   bool               // another broker does not hear it
	named      bool               // it is unresponsive
}

// Summary is what the controller needs of a View.
type Summary struct {
	Verdict journal.Verdict
	Sick    journal.Sickness
	Links   Links
	// RecentLinks also has the links that have just broken or returned, beyond which a follower may lack records. They move no
	// leader, but are a reason to leave one where it is.
	RecentLinks Links
	Order       Order
}

// Judge makes a view of the registrations and the reports.
func Judge(brokers []cluster.Broker, reports []journal.Silence) *View {
	v := &View{Brokers: brokers, Reports: reports, about: map[cluster.BrokerEpoch]findings{}}
	v.mayPack = !slices.ContainsFunc(brokers, func(b cluster.Broker) bool { return b.IgnoresPacked })
	v.mayProbe = !slices.ContainsFunc(brokers, func(b cluster.Broker) bool { return b.IgnoresProbes })
	var links []Link
	for i := range reports {
		links = v.note(&reports[i], links)
	}
	ours := 0 // Apache's brokers watch no other broker
	for i := range brokers {
		if brokers[i].Ours {
			ours++
		}
	}
	v.Verdict = v.verdict(ours)
	v.Sick = v.sickness(ours)
	for _, found := range v.Verdict {
		about := v.about[found.Epoch]
		about.named = !found.Full
		v.about[found.Epoch] = about
	}
	responsive := func(id cluster.BrokerID) bool {
		b := v.Broker(id)
		return b != nil && !v.names(b.Epoch)
	}
	v.Links = NewLinks(slices.DeleteFunc(links, func(link Link) bool { return !responsive(link.Witness) || !responsive(link.Broker) })...)
	v.oneWay = v.Links.oneWay()
	return v
}

// note adds a report to the findings, and appends its links to present registrations.
func (v *View) note(report *journal.Silence, links []Link) []Link {
	about := v.about[report.BrokerEpoch]
	own := report.Witness == report.Broker
	switch {
	case report.Symptom != "":
		about.suspicions = v.withWitness(about.suspicions, report)
		v.about[report.BrokerEpoch] = about
		return links
	case own && report.Follower:
		about.confirmed = true
	case own:
		about.disk = cmp.Or(about.disk, report)
	case !report.Follower:
		about.votes = v.withWitness(about.votes, report)
	}
	about.reported = about.reported || !own
	v.about[report.BrokerEpoch] = about
	if b := v.Broker(report.Broker); !own && b != nil && b.Epoch == report.BrokerEpoch {
		links = append(links, Link{report.Witness, b.ID})
	}
	if witness := v.Broker(report.Witness); witness != nil && report.Packed() {
		ofWitness := v.about[witness.Epoch]
		ofWitness.disputed = slices.AppendSeq(append(ofWitness.disputed, report.Broker), report.Others())
		v.about[witness.Epoch] = ofWitness
	}
	for id := range report.Others() {
		if b := v.Broker(id); b != nil && b.Epoch <= report.AsOf {
			links = append(links, Link{report.Witness, id})
			other := v.about[b.Epoch]
			other.reported = true
			v.about[b.Epoch] = other
		}
	}
	return links
}

// withWitness adds a report to a list that has one for each registered witness, ordered by their ids.
func (v *View) withWitness(list []*journal.Silence, report *journal.Silence) []*journal.Silence {
	at, listed := slices.BinarySearchFunc(list, report.Witness, func(other *journal.Silence, id cluster.BrokerID) int {
		return cmp.Compare(other.Witness, id)
	})
	if listed || v.Broker(report.Witness) == nil {
		return list
	}
	return slices.Insert(list, at, report)
}

// names reports whether a registration is unresponsive.
func (v *View) names(epoch cluster.BrokerEpoch) bool { return v.about[epoch].named }

// equal reports whether the controller has no reason to look at another summary.
func (s *Summary) equal(other *Summary) bool {
	same := func(a, b journal.UnresponsiveBroker) bool { return a.Epoch == b.Epoch && a.Replicas == b.Replicas }
	sameLinks := s.Links.equal(other.Links) && s.RecentLinks.equal(other.RecentLinks)
	sameSick := slices.EqualFunc(s.Sick, other.Sick, func(a, b journal.SickBroker) bool { return a.Epoch == b.Epoch })
	sameBrokers := sameSick && slices.EqualFunc(s.Verdict, other.Verdict, same)
	return sameLinks && sameBrokers && slices.Equal(s.Order, other.Order)
}

// verdict decides which of the registered brokers are unresponsive. All brokers and tools read
// the same reports, so they agree.
//
// A broker and its witnesses are a group, and a majority of the group must report it. So one witness is never
// enough, and a broker that is cut off cannot depose the others. The broker's own Confirmation counts next to a
// witness's report, so a verdict outlasts the restart of other witnesses. A broker's report of its own disk counts
// alone. If it hears most brokers, and none of those that vote against it, the votes only show broken links.
//
// At most half of the brokers are unresponsive: with more, the cause is one that they share, and moving
// leaders would only add to it. Disks that hang are the first to be left out for that. Brokers that confirm are the
// last: they failed before the others. Full disks do not count: the controller judges them for each partition.
func (v *View) verdict(ours int) journal.Verdict {
	brokers := v.Brokers
	var silent, failed, full journal.Verdict
	for i := range brokers {
		found, named := judgeOne(&brokers[i], v.about[brokers[i].Epoch], ours)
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
	confirming := slices.DeleteFunc(slices.Clone(silent), func(u journal.UnresponsiveBroker) bool { return !v.about[u.Epoch].confirmed })
	for _, verdict := range []journal.Verdict{failed, silent, confirming} {
		if 2*len(verdict) <= len(brokers) {
			return slices.SortedFunc(slices.Values(slices.Concat(verdict, full)), func(a, b journal.UnresponsiveBroker) int { return int(a.Broker - b.Broker) })
		}
	}
	return full
}

// judgeOne decides whether a majority of its group reports a broker, or the broker itself reports its disk.
func judgeOne(b *cluster.Broker, about findings, ours int) (_ journal.UnresponsiveBroker, named bool) {
	silent := journal.UnresponsiveBroker{Broker: b.ID, Epoch: b.Epoch, KeepsLeaders: !b.Ours}
	var times []time.Time
	for _, vote := range about.votes {
		silent.Witnesses = append(silent.Witnesses, vote.Witness)
		times = append(times, vote.Since)
	}
	witnesses := ours
	if b.Ours {
		witnesses--
	}
	group := min(witnesses, WitnessesMax) + 1
	votes := len(silent.Witnesses)
	if votes > 0 && about.confirmed {
		votes++
	}
	undisputed := slices.ContainsFunc(silent.Witnesses, func(id cluster.BrokerID) bool { return !slices.Contains(about.disputed, id) })
	if 2*votes > group && undisputed {
		// The first report may be from a witness that was cut off itself. This one completed the majority.
		slices.SortFunc(times, time.Time.Compare)
		silent.Since = times[min(group/2, len(times)-1)]
		return silent, true
	}
	disk := about.disk
	if disk == nil {
		return journal.UnresponsiveBroker{}, false
	}
	return journal.UnresponsiveBroker{
		Broker: b.ID, Epoch: b.Epoch, Since: disk.Since, Directory: disk.Directory, Replicas: disk.Full, Full: disk.Full != "",
	}, true
}

// Broker returns a registration, or nil.
func (v *View) Broker(id cluster.BrokerID) *cluster.Broker {
	at := sort.Search(len(v.Brokers), func(i int) bool { return v.Brokers[i].ID >= id })
	if at < len(v.Brokers) && v.Brokers[at].ID == id {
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
func (v *View) Reported(epoch cluster.BrokerEpoch) bool { return v.about[epoch].reported }

// bestController reports whether no responsive broker of understudy has fewer broken links than this one.
func (v *View) bestController(id cluster.BrokerID) bool {
	own := v.Links.Count(id)
	return own == 0 || !slices.ContainsFunc(v.Brokers, func(b cluster.Broker) bool {
		return b.Ours && !v.names(b.Epoch) && v.Links.Count(b.ID) < own
	})
}
