package journal

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/inquiry"
)

// Overview is the state of a cluster at one moment, with its past elections.
type Overview struct {
	At         time.Time
	ClusterID  string
	Began      time.Time        // see Journal
	Controller cluster.BrokerID // NoBroker: none
	Brokers    []cluster.Broker // registered ones, by id
	States     []State          // by topic and partition
	// Waves are the recorded elections, and those that only the partitions' states reveal, oldest
	// first.
	Waves []Wave
	// Unreachable are the pairs of brokers that cannot connect now.
	Unreachable []Unreachable
	// Displaced are the service addresses that are not with their owners.
	Displaced []Holding
	// Unresponsive are the registered brokers that do not answer now.
	Unresponsive Verdict
	// Sick are those that are much slower than the others now, or were recently.
	Sick Sickness
	// Evidence is for Explain and ExplainLast. The ensemble does not have it.
	Evidence Evidence
}

// Event is the part of a wave that concerns a topic or a partition.
type Event struct {
	Wave   *Wave
	Change Change
}

// Runs reports whether a broker is registered.
func (o *Overview) Runs(id cluster.BrokerID) bool { return o.broker(id) != nil }

func (o *Overview) broker(id cluster.BrokerID) *cluster.Broker {
	for i := range o.Brokers {
		if o.Brokers[i].ID == id {
			return &o.Brokers[i]
		}
	}
	return nil
}

// InSync reports whether every replica of every partition is in sync.
func (o *Overview) InSync() bool {
	stopped := func(id cluster.BrokerID) bool { return !o.Runs(id) } // the last one stays in the ISR
	return o.Outage() == "" &&
		!slices.ContainsFunc(o.States, func(s State) bool { return len(s.ISR) < len(s.Replicas) || slices.ContainsFunc(s.ISR, stopped) })
}

// Partition returns the state of a partition, nil if it does not exist.
func (o *Overview) Partition(tp cluster.TopicPartition) *State {
	at, found := slices.BinarySearchFunc(o.States, tp, func(s State, tp cluster.TopicPartition) int { return s.Partition.Compare(tp) })
	if !found {
		return nil
	}
	return &o.States[at]
}

// Topic returns the states of a topic's partitions.
func (o *Overview) Topic(name string) []State {
	from, _ := slices.BinarySearchFunc(o.States, name, func(s State, name string) int { return strings.Compare(s.Partition.Topic, name) })
	to := from
	for to < len(o.States) && o.States[to].Partition.Topic == name {
		to++
	}
	return o.States[from:to]
}

// Events returns the elections of some partitions of one topic, oldest first. It leaves out those
// of an earlier topic with the same name.
func (o *Overview) Events(states []State) []Event {
	var events []Event
	for w := range o.Waves {
		wave := &o.Waves[w]
		changes := wave.Changes
		if len(states) > 1 {
			changes = wave.Summary()
		}
		for _, change := range changes {
			if len(states) == 0 || change.Partitions[states[0].Partition.Topic] == nil {
				continue
			}
			var numbers []int32
			for i := range states {
				s := &states[i]
				if (wave.Zxid == 0 || wave.Zxid > s.Created) && change.Partitions[s.Partition.Topic].Contains(s.Partition.Partition) {
					numbers = append(numbers, s.Partition.Partition)
				}
			}
			if len(numbers) > 0 {
				change.Partitions = map[string]Spans{states[0].Partition.Topic: spansOf(numbers)}
				change.Count = len(numbers)
				events = append(events, Event{wave, change})
			}
		}
	}
	return events
}

// Summary returns the changes of a wave without their candidates. Changes that differ only in the
// candidates are merged.
func (w *Wave) Summary() []Change {
	type outcome struct {
		from, to cluster.BrokerID
		cause    Cause
		rule     Rule
		drained  bool
	}
	var merged []Change
	places := map[outcome]int{}
	for _, change := range w.Changes {
		change.Replicas, change.Preserved = nil, nil
		key := outcome{change.From, change.To, change.Cause, change.Rule, change.Drained}
		at, found := places[key]
		if !found {
			places[key] = len(merged)
			change.Partitions = maps.Clone(change.Partitions)
			merged = append(merged, change)
			continue
		}
		same := &merged[at]
		same.Count += change.Count
		if same.Inquiry != change.Inquiry {
			same.Inquiry = ""
		}
		same.GapMs, same.AtLeast = max(same.GapMs, change.GapMs), same.AtLeast || change.AtLeast
		if same.Partitions == nil {
			same.Partitions = map[string]Spans{}
		}
		for _, topic := range sortedKeys(change.Partitions) {
			same.Partitions[topic] = same.Partitions[topic].with(change.Partitions[topic])
		}
	}
	return merged
}

// Explain returns the elections of a topic, or of one of its partitions, as a timeline that begins
// at since.
func (o *Overview) Explain(states []State, since time.Time) string {
	var text strings.Builder
	single := len(states) == 1
	if outage := o.Outage(); outage != "" {
		text.WriteString(outage + "\n")
	}
	if s := &states[0]; single && s.Leader >= 0 && !o.Runs(s.Leader) {
		fmt.Fprintf(&text, "%v has no leader: broker %d does not run; last in sync: %s of %s\n", s.Partition, s.Leader, ids(s.ISR), ids(s.Replicas))
	} else if single {
		fmt.Fprintf(&text, "%v is led by %s; in sync: %s of %s\n", s.Partition, brokerOrNone(s.Leader), ids(s.ISR), ids(s.Replicas))
	} else {
		fmt.Fprintf(&text, "%s has %d partitions\n", states[0].Partition.Topic, len(states))
	}
	events := o.Events(states)
	line := func(at time.Time, format string, args ...any) {
		fmt.Fprintf(&text, "%s  %s\n", at.UTC().Format(timeFormat), fmt.Sprintf(format, args...))
	}
	detail := func(format string, args ...any) {
		fmt.Fprintf(&text, "%*s  %s\n", len(timeFormat), "", fmt.Sprintf(format, args...))
	}
	text.WriteString("\n")
	if created := states[0].CreatedAt; !created.Before(since) {
		line(created, "%s", o.first(states, events))
	}
	for i, event := range events {
		if event.Wave.At.Before(since) {
			continue
		}
		if !single {
			line(event.Wave.At, "%s: %s", event.Change.partitionsText(), event.Change.Sentence())
			if event.Change.Rule.Lossy() || event.Change.Rule == Partial {
				detail("%s", event.Change.why())
			}
			if rule := event.Change.inquiryRule(); rule != "" {
				detail("the wait ended by the %s", rule)
			}
			continue
		}
		line(event.Wave.At, "%s", event.Change.Sentence())
		if why := event.Change.why(); why != "" {
			detail("%s", why)
		}
		if rule := event.Change.inquiryRule(); rule != "" {
			detail("the wait ended by the %s", rule)
		}
		if len(event.Change.Replicas) > 0 {
			detail("replicas: %s", event.Change.candidates())
		}
		until, now := o.At, ", until now"
		if i+1 < len(events) {
			until, now = events[i+1].Wave.At, ""
		} else if event.Change.To >= 0 && !o.Runs(event.Change.To) {
			detail("broker %d is no longer registered; its end is not recorded", event.Change.To)
			continue
		}
		if lasted := round(until.Sub(event.Wave.At)); event.Change.To >= 0 {
			detail("broker %d led for %s%s", event.Change.To, lasted, now)
		} else {
			detail("no leader for %s%s", lasted, now)
		}
	}
	if !single {
		fmt.Fprintf(&text, "\nFor the candidates of an election, name a partition: understudy explain %v\n", states[0].Partition)
	}
	return o.appendUnreachable(text.String())
}

const timeFormat = "2006-01-02 15:04:05.000"

// first returns the text for the creation of the topic or partition, where the timeline begins.
func (o *Overview) first(states []State, events []Event) string {
	if len(states) > 1 {
		return "the topic is created"
	}
	leader := states[0].Leader
	if len(events) > 0 {
		leader = events[0].Change.From
	}
	return "the partition is created; its first known leader is " + brokerOrNone(leader)
}

// Sentence describes why the previous leadership ended, and which broker took over.
func (c *Change) Sentence() string {
	took := c.tookOver(fmt.Sprintf("broker %d", c.To))
	switch {
	case c.Cause == Unrecorded && c.To < 0:
		return fmt.Sprintf("by now broker %d leads no longer, and no replica does; the election was not recorded", c.From)
	case c.Cause == Unrecorded:
		return fmt.Sprintf("by now broker %d leads, and %s no longer; the election was not recorded", c.To, brokerOrNone(c.From))
	case c.To < 0:
		took = "no replica could take over"
	}
	return c.ended() + "; " + took
}

// Sentence describes changes that have ended one broker's leaderships for one cause, and differ in their new leaders.
func Sentence(changes []Change) string {
	longest, leaders := changes[0], map[cluster.BrokerID]bool{}
	for _, c := range changes {
		leaders[c.To] = true
		longest.GapMs, longest.AtLeast = max(longest.GapMs, c.GapMs), longest.AtLeast || c.AtLeast
	}
	if len(leaders) == 1 {
		return longest.Sentence()
	}
	return longest.ended() + "; " + longest.tookOver("brokers "+and(sortedKeys(leaders)))
}

func (c *Change) tookOver(who string) string {
	if gap := c.gapText(); gap != "" {
		return who + " took over after " + gap
	}
	return who + " took over"
}

// ended describes why the previous leadership ended.
func (c *Change) ended() string {
	who := fmt.Sprintf("broker %d", c.From)
	switch c.Cause {
	case Died:
		return who + " died"
	case Silent:
		return who + " stopped answering"
	case BrokenLink:
		return "a link between " + who + " and another broker broke"
	case Sick:
		return who + " was sick"
	case DiskFull:
		return "a disk of " + who + " was full"
	case DiskHung:
		return "a disk of " + who + " stopped answering"
	case Lost:
		return who + " was lost"
	case Restarted:
		return who + " restarted"
	case Stopped:
		return who + " was shut down"
	case DiskFailed:
		return "a disk of " + who + " failed"
	case Leaderless:
		return "there was no leader"
	case Preferred:
		return who + " gave leadership back to the preferred replica"
	case Reassigned:
		return "the partition moves away from " + who
	}
	return who + " leads no longer"
}

func (c *Change) gapText() string {
	switch {
	case c.GapMs == 0:
		return ""
	case c.AtLeast:
		return "at least " + round(c.Gap())
	}
	return round(c.Gap())
}

func (c *Change) why() string {
	switch c.Rule {
	case InSync:
		if c.Cause == Preferred {
			return "" // Sentence already gives the reason
		}
		return fmt.Sprintf("broker %d was the first replica that was alive and in sync", c.To)
	case Furthest:
		return fmt.Sprintf("broker %d had the most complete log after all in-sync replicas were down", c.To)
	case Partial:
		return fmt.Sprintf("broker %d had the most complete log, but an in-sync replica was missing or had lost records: "+
			"if the others had lost power, acknowledged records may be lost", c.To)
	case Incomplete:
		return fmt.Sprintf("broker %d had the most complete log, but it lacks or may lack records: ACKNOWLEDGED RECORDS MAY BE LOST", c.To)
	case Unclean:
		return fmt.Sprintf("broker %d was not in sync, but no replica in sync was alive: ACKNOWLEDGED RECORDS MAY BE LOST", c.To)
	}
	return ""
}

// inquiryRule describes the rule that has ended the wait for replicas, or returns "".
func (c *Change) inquiryRule() string {
	rule := inquiry.RuleNamed(c.Inquiry)
	if rule == nil {
		return ""
	}
	return fmt.Sprintf("rule %s: %s", rule.Name, rule.Text)
}

var candidacies = map[Candidacy]string{
	Ready: "in sync", Behind: "not in sync", Gone: "not running", Leaving: "shutting down",
	NoDisk: "disk failed", NoRoom: "disk full", Unresponsive: "not answering", LogUnknown: "in sync before it restarted",
}

func (c *Change) candidates() string {
	texts := make([]string, len(c.Replicas))
	for i, replica := range c.Replicas {
		candidacy, known := candidacies[replica.Candidacy]
		if !known {
			candidacy = string(replica.Candidacy)
		}
		texts[i] = fmt.Sprintf("%d (%s)", replica.Broker, candidacy)
	}
	return strings.Join(texts, ", ")
}

func (c *Change) partitionsText() string {
	for _, spans := range c.Partitions { // any order: there is one topic
		const spansMax = 12
		text, _ := spans[:min(len(spans), spansMax)].MarshalText() // cannot fail
		listed := strings.ReplaceAll(string(text), ",", ", ")
		switch {
		case c.Count == 1:
			return "partition " + listed
		case len(spans) > spansMax:
			return fmt.Sprintf("%d partitions (%s …)", c.Count, listed)
		}
		return "partitions " + listed
	}
	return ""
}

func brokerOrNone(id cluster.BrokerID) string {
	if id < 0 {
		return "no broker"
	}
	return fmt.Sprintf("broker %d", id)
}

func ids(list []cluster.BrokerID) string {
	texts := make([]string, len(list))
	for i, id := range list {
		texts[i] = strconv.Itoa(int(id))
	}
	return strings.Join(texts, ", ")
}

// round formats a duration with a precision that suits its length.
func round(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f minutes", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0f hours", d.Hours())
	}
	return fmt.Sprintf("%.0f days", d.Hours()/24)
}

// Awaits reports whether an election without a record is so recent that its controller may still be
// writing it.
func (o *Overview) Awaits(bound time.Duration) bool {
	return len(o.Waves) > 0 && o.Waves[len(o.Waves)-1].Zxid == 0 && o.At.Sub(o.Waves[len(o.Waves)-1].At) < bound
}
