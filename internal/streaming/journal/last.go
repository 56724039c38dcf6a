package journal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"understudy/internal/streaming/cluster"
)

// Failover is the loss of one or more brokers and what followed from it.
type Failover struct {
	Wave    *Wave // the latest wave
	Victims []cluster.BrokerID
	Changes []Change  // of all waves
	began   time.Time // the time of the first wave
	abrupt  bool      // some change is not orderly
}

func (c *Change) isFailover() bool {
	return c.From >= 0 && slices.Contains([]Cause{Died, Lost, Restarted, Stopped, DiskFailed, Silent, DiskHung, DiskFull, BrokenLink, Sick, Unrecorded}, c.Cause)
}

// failoverGap is the longest time between two waves of one failover. It is more than a session takes to end. A broker
// can fail twice without becoming a leader in between.
const failoverGap = time.Minute

// LastFailover returns the latest failover, or nil if the journal has none. The partitions of one
// broker may have been elected in several waves. The failover begins after the last wave in which
// the broker became a leader.
func (o *Overview) LastFailover() *Failover {
	last := len(o.Waves) - 1
	for last >= 0 && !slices.ContainsFunc(o.Waves[last].Changes, func(c Change) bool { return c.isFailover() }) {
		last--
	}
	if last < 0 {
		return nil
	}
	f := &Failover{Wave: &o.Waves[last]}
	for i := last; i >= 0 && o.Waves[i].isPartOf(f.Wave); i-- {
		for _, change := range o.Waves[i].Changes {
			if change.isFailover() && !slices.Contains(f.Victims, change.From) {
				f.Victims = append(f.Victims, change.From)
			}
		}
	}
	elections := historyOf(o.Waves)
	for i := last; i >= 0; i-- {
		wave := &o.Waves[i]
		returned := slices.ContainsFunc(wave.Changes, func(c Change) bool { return slices.Contains(f.Victims, c.To) })
		if !wave.isPartOf(f.Wave) && (returned || f.began.Sub(wave.At) > failoverGap) {
			break
		}
		for _, change := range wave.Changes {
			if change.isFailover() && slices.Contains(f.Victims, change.From) {
				f.Changes, f.began = append(f.Changes, change), wave.At
				f.abrupt = f.abrupt || !change.allOrderly(elections.after(i))
			}
		}
	}
	return f
}

// ExplainLast explains the latest failover in five lines: what happened, which partitions were
// affected, which brokers took over and why, how long there was no leader, and whether records may
// be lost or the operator has to do something.
func (o *Overview) ExplainLast() string {
	f := o.LastFailover()
	lines := []string{o.Outage()}
	if f != nil {
		lines = append(lines, o.happened(f), f.concerned(), f.successors()+o.endedWaits(f), f.duration())
	} else if lines[0] == "" {
		lines[0] = "No partition has lost its leader, as far as the journal goes back."
	}
	return o.appendUnreachable(strings.TrimPrefix(strings.Join(append(lines, o.outlook(f)), "\n"), "\n") + "\n")
}

// Outage says that no broker works, or is "". The journal and the states of partitions then end before the failure.
func (o *Overview) Outage() string {
	switch {
	case len(o.Brokers) == 0:
		return "No broker runs, so clients can neither write nor read. No controller was left to record why."
	case o.Evidence.Silent:
		return "No broker answers this machine. Brokers that have died stay registered until their sessions end, so what follows can be outdated."
	}
	return ""
}

func (o *Overview) happened(f *Failover) string {
	subject, verb := fmt.Sprintf("Broker %d", f.Victims[0]), " was"
	if len(f.Victims) > 1 {
		subject, verb = "Brokers "+and(f.Victims), " were"
	}
	what, cause, at := "", f.Changes[0].Cause, f.Wave.At
	// The end of a silent broker's session only concerns the partitions that had stayed with it.
	if cause == Lost && f.Changes[len(f.Changes)-1].Cause == Silent {
		cause, at = Silent, f.began
	}
	switch cause {
	case Died:
		what = subject + " died"
	case Silent:
		what = subject + " stopped answering"
	case BrokenLink:
		what = "A link between " + strings.ToLower(subject[:1]) + subject[1:] + " and another broker broke"
		if len(f.Victims) > 1 {
			what = "Links of brokers " + and(f.Victims) + " broke"
		}
	case Sick:
		what = subject + verb + " sick"
	case DiskFull:
		what = "A disk of " + strings.ToLower(subject[:1]) + subject[1:] + " was full"
	case DiskHung:
		what = "A disk of " + strings.ToLower(subject[:1]) + subject[1:] + " stopped answering"
	case Lost:
		what = subject + verb + " lost"
	case Restarted:
		what = subject + " restarted"
	case Stopped:
		what = subject + verb + " shut down"
	case Unrecorded:
		return fmt.Sprintf("%s lost partitions by %s UTC, %s ago; why was not recorded.",
			subject, f.Wave.At.UTC().Format("2006-01-02 15:04:05"), round(o.At.Sub(f.Wave.At)))
	case DiskFailed:
		what = "A disk of " + strings.ToLower(subject[:1]) + subject[1:] + " failed"
	}
	return fmt.Sprintf("%s at %s UTC, %s ago.", what, at.UTC().Format("2006-01-02 15:04:05"), round(o.At.Sub(at)))
}

const namesMax = 4

func (f *Failover) concerned() string {
	count := 0
	for i := range f.Changes {
		count += f.Changes[i].Count
	}
	return fmt.Sprintf("%s needed a new leader: %s.", plural(count, "partition"), Names(f.Changes))
}

// Names lists the partitions of some changes, with internal topics last. It counts those that do
// not fit: "a-0, a-1 and 7 more".
func Names(changes []Change) string {
	count := 0
	var partitions []cluster.TopicPartition
	for i := range changes {
		change := &changes[i]
		count += change.Count
		for _, topic := range sortedKeys(change.Partitions) {
			for _, span := range change.Partitions[topic] {
				for number := span.First; number <= min(span.Last, span.First+namesMax); number++ {
					partitions = append(partitions, cluster.TopicPartition{Topic: topic, Partition: number})
				}
			}
		}
	}
	slices.SortFunc(partitions, func(a, b cluster.TopicPartition) int {
		return cmp.Or(order(a.Topic)-order(b.Topic), a.Compare(b))
	})
	var names []string
	for _, tp := range partitions[:min(len(partitions), namesMax)] {
		names = append(names, tp.String())
	}
	if len(names) < count {
		names = append(names, fmt.Sprintf("%d more", count-len(names)))
	}
	return and(names)
}

// order sorts Kafka's internal topics last, because users know their own.
func order(topic string) int {
	if cluster.RulesOf(topic).Internal() {
		return 1
	}
	return 0
}

func (f *Failover) successors() string {
	won := map[cluster.BrokerID]int{}
	reasons := map[Rule]bool{}
	for i := range f.Changes {
		won[f.Changes[i].To] += f.Changes[i].Count
		reasons[f.Changes[i].Rule] = true
	}
	var texts []string
	for _, id := range sortedKeys(won) {
		if id >= 0 {
			texts = append(texts, fmt.Sprintf("broker %d (%d)", id, won[id]))
		}
	}
	if len(texts) == 0 {
		return "No replica could take over: none was alive and in sync."
	}
	text := "Taken over by " + and(texts)
	switch {
	case reasons[Unclean]:
		text += ", though not in sync: no replica in sync was alive"
	case reasons[Furthest], reasons[Partial], reasons[Incomplete]:
		text += ": the most complete logs after all in-sync replicas were down"
	case reasons[InSync]:
		text += ": the first replica of each that was alive and in sync"
	}
	if left := won[cluster.NoBroker]; left > 0 {
		text += fmt.Sprintf("; %d found no new leader", left)
	}
	return text + "."
}

// endedWaits names the rules by which partitions have got a leader since a failover, after waiting for their replicas.
func (o *Overview) endedWaits(f *Failover) (text string) {
	counts := map[string]int{}
	for i := range o.Waves {
		if o.Waves[i].Sequence < f.Wave.Sequence && !o.Waves[i].isPartOf(f.Wave) {
			continue
		}
		for _, change := range o.Waves[i].Changes {
			if rule := change.inquiryRule(); rule != "" {
				counts[rule] += change.Count
			}
		}
	}
	for _, rule := range sortedKeys(counts) {
		text += fmt.Sprintf(" For %s, the wait ended by the %s.", plural(counts[rule], "partition"), rule)
	}
	return text
}

func (f *Failover) duration() string {
	longest := &Change{}
	for i := range f.Changes {
		if f.Changes[i].GapMs > longest.GapMs {
			longest = &f.Changes[i]
		}
	}
	if longest.GapMs == 0 {
		return "How long producers had no leader was not measured."
	}
	return fmt.Sprintf("Producers had no leader for %s.", longest.gapText())
}

// outlook describes whether acknowledged records may be lost, and what an operator has to do.
func (o *Overview) outlook(f *Failover) string {
	var leaderless, lagging []string
	missing := map[cluster.BrokerID]bool{}
	for i := range o.States {
		s := &o.States[i]
		if !o.Runs(s.Leader) {
			leaderless = append(leaderless, s.Partition.String())
		}
		if len(s.ISR) < len(s.Replicas) || !o.Runs(s.Leader) {
			lagging = append(lagging, s.Partition.String())
		}
		for _, id := range s.Replicas {
			if !o.Runs(id) {
				missing[id] = true
			}
		}
	}
	lost, proven := o.verdict(f)
	rest := "All replicas are in sync now."
	if proven && !o.Evidence.Troubled && len(o.Unreachable)+len(o.Unresponsive)+len(o.Sick) == 0 {
		rest = "Nothing to do: all replicas are in sync."
	}
	start := "Start broker " + and(sortedKeys(missing))
	if len(missing) > 1 {
		start = "Start brokers " + and(sortedKeys(missing))
	}
	cutOff := ""
	if f != nil && slices.ContainsFunc(f.Changes, func(c Change) bool { return missing[c.From] && (c.Cause == Silent || c.Cause == Lost) }) {
		cutOff = " " + RemedyForCutOff
	}
	switch {
	case len(leaderless) > 0 && len(missing) > 0:
		return fmt.Sprintf("%s%s: %s.%s", lost, start, haveNoLeader(leaderless), cutOff)
	case len(leaderless) > 0:
		return fmt.Sprintf("%sLook into the controller's log: %s.", lost, haveNoLeader(leaderless))
	case o.Evidence.Silent:
		return lost + "Check whether the brokers run."
	case len(missing) > 0:
		return fmt.Sprintf("%s%s again: until then, %s.%s", lost, start, underReplicated(len(lagging)), cutOff)
	case len(lagging) > 0 && len(o.Unresponsive) > 0:
		return fmt.Sprintf("%sUntil broker %d works again, %s.", lost, o.Unresponsive[0].Broker, underReplicated(len(lagging)))
	case len(lagging) > 0 && len(o.Sick) > 0:
		return fmt.Sprintf("%sUntil broker %d is well again, %s.", lost, o.Sick[0].Broker, underReplicated(len(lagging)))
	case len(lagging) > 0 && (o.Evidence.BrokenLink || len(o.Unreachable) > 0):
		return fmt.Sprintf("%sRepair the connections between the brokers: %s.", lost, underReplicated(len(lagging)))
	case len(lagging) > 0:
		return fmt.Sprintf("%sWait: %s replicas that are catching up.", lost, partitionsHave(len(lagging)))
	}
	return lost + rest
}

// verdict says what is known about acknowledged records since a failover, and at least for the Recent time. f may be nil.
func (o *Overview) verdict(f *Failover) (text string, proven bool) {
	since := o.At.Add(-Recent)
	if f != nil && f.began.Before(since) {
		since = f.began
	}
	var limit string
	older := func(s State) bool { return s.LeaderEpoch > 0 && s.CreatedAt.Add(time.Minute).Before(o.Began) }
	if o.Began.After(since) && slices.ContainsFunc(o.States, older) {
		limit = "The journal begins at " + o.Began.UTC().Format(time.DateTime) + " UTC. "
	}
	switch account := o.Account(since); {
	case len(account.Losses) > 0 || o.Evidence.Lost:
		return "ACKNOWLEDGED RECORDS MAY BE LOST. ", false
	case account.Doubt != "":
		return "Whether acknowledged records are lost is not known: " + account.Doubt + ". ", false
	case o.Outage() != "":
		return "Whether acknowledged records are lost is not known: the brokers have to tell what their disks have. ", false
	case f == nil:
		return "No election has lost a record written with acks=all. " + limit, true
	case !f.abrupt:
		return "No election has lost a record written with acks=all, and this handover none with acks=1. " + limit, true
	}
	return "No election has lost a record written with acks=all; with acks=1, the last ones may be lost. " + limit, true
}

func plural(count int, noun string) string {
	if count == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", count, noun)
}

func underReplicated(count int) string {
	if count == 1 {
		return "1 partition is under-replicated"
	}
	return fmt.Sprintf("%d partitions are under-replicated", count)
}

func partitionsHave(count int) string {
	if count == 1 {
		return "1 partition has"
	}
	return fmt.Sprintf("%d partitions have", count)
}

func haveNoLeader(names []string) string {
	verb := "have"
	if len(names) == 1 {
		verb = "has"
	}
	if more := len(names) - namesMax; more > 0 {
		names = append(slices.Clone(names[:namesMax]), fmt.Sprintf("%d more", more))
	}
	return and(names) + " " + verb + " no leader"
}

// and joins words with commas and a final "and".
func and[T any](words []T) string {
	texts := make([]string, len(words))
	for i, word := range words {
		texts[i] = fmt.Sprint(word)
	}
	if last := len(texts) - 1; last > 0 {
		return strings.Join(texts[:last], ", ") + " and " + texts[last]
	}
	return strings.Join(texts, "")
}
