package main

import (
	"bytes"
	"log"
	"slices"
	"time"

	"understudy/bench/rig"
	"understudy/internal/checks/guarantees"
)

// tally is the account of one client's partition.
type tally struct {
	Acknowledged, Refused    int
	Lost, Doubled, Reordered int
	Corrupted                int
	Compacted                int // they are gone, and later records have their key
	Torn                     int // a transaction is visible only in other partitions, or although it was aborted

	Isolated    int // of the lost records: they were sent while the leader was isolated
	LastMoments int // of the lost records: exception 1 grants them, and they are kept aside
	InFlight    int // of the doubled records: they were in flight when the leader may have stepped aside
	// Age is the longest time from the answer for a lost or torn record to the next power cut, or never.
	Age time.Duration

	// The group has not read a stored record; has read one that is not stored; has read an offset again.
	Skipped, Withdrawn, Repeated int

	Pause time.Duration
	Moved bool // another broker has led it
}

const never = time.Hour

// circumstances are what the rig has done to a partition, and seen of it. Nothing in them is a server's own word.
type circumstances struct {
	history  []rig.Event
	isolated []span
	unsteady []span                  // its leader may have stepped aside
	aside    []byte                  // what brokers have copied before they truncated
	lagged   func(value string) bool // one follower had a record, and another one had not
}

// tally sums up a partition that was read back.
func (l *load) tally(partition int, c circumstances) tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	account := l.ledgers[partition].Account()
	t := tally{Acknowledged: account.Acknowledged, Reordered: account.Reordered, Corrupted: account.Corrupted}
	var uncopied []span // the flights of the lost records that no follower is known to have had
	for number, r := range l.rounds {
		f, value := r.fates[partition], valueOf(partition, number)
		flight := span{r.sent, f.answered}
		if f.refused {
			t.Refused++
		}
		if f.stored > 1 {
			log.Printf("%s has doubled %s, sent at %s, answered after %v", l.topic, value, r.sent.Format("15:04:05.000"), f.answered.Sub(r.sent))
			t.Doubled += f.stored - 1
			t.InFlight += min(f.stored-1, flight.overlaps(c.unsteady))
		}
		switch {
		case !f.acknowledged || f.stored > 0:
		case l.overwritten(number):
			t.Compacted++
		default:
			log.Printf("%s has lost %s, sent at %s, answered after %v", l.topic, value, r.sent.Format("15:04:05.000"), f.answered.Sub(r.sent))
			t.Lost, t.Age = t.Lost+1, max(t.Age, c.untilPowerCut(flight))
			t.Isolated += min(1, span{r.sent, r.sent}.overlaps(c.isolated))
			if kept := bytes.Contains(c.aside, []byte(value)); kept && c.lagged(value) {
				t.LastMoments++
			} else if kept {
				uncopied = append(uncopied, flight)
			}
		}
	}
	t.LastMoments += c.inLastMoments(uncopied)
	l.tallyGroup(partition, &t)
	return t
}

// tallyTransactions adds the rounds of a transactional producer that are not atomic in a partition.
func (l *load) tallyTransactions(partition int, c circumstances, t *tally) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for number, r := range l.rounds[:l.judged] {
		f := r.fates[partition]
		if f.exposed || f.stored == 0 && !l.overwritten(number) && slices.ContainsFunc(r.fates, func(f fate) bool { return f.stored > 0 }) {
			log.Printf("%s has torn round %d, sent at %s: %+v", l.topic, number, r.sent.Format("15:04:05.000"), f)
			t.Torn, t.Age = t.Torn+1, max(t.Age, c.untilPowerCut(span{r.sent, f.answered}))
		}
	}
}

func (l *load) tallyGroup(partition int, t *tally) {
	if l.readings == nil {
		return
	}
	var delivered map[string]bool
	delivered, t.Repeated = l.readings.partitions[partition].values()
	for number, r := range l.rounds[:l.judged] {
		value, stored := valueOf(partition, number), r.fates[partition].stored > 0
		switch {
		case delivered[abortedPrefix+value] && !r.fates[partition].exposed, delivered[value] && !stored && !l.overwritten(number):
			t.Withdrawn++
		case stored && !delivered[value] && !l.overwritten(number):
			t.Skipped++
		}
	}
}

// untilPowerCut returns the time from a record's answer to the next power cut of a broker. The answer may have
// needed a moment, but a record that a broker has taken after its return is not that cut's.
func (c circumstances) untilPowerCut(flight span) time.Duration {
	for _, e := range c.history {
		if strikesBroker(e.Step, rig.PowerOff) && flight.from.Before(e.Done) && flight.until.Before(e.Done.Add(guarantees.LastSecond)) {
			return max(0, e.Began.Sub(flight.until))
		}
	}
	return never
}

// inLastMoments counts the lost records that a replaced leader can have acknowledged in its last 50 ms, for each
// glitch. The client sees only that an acknowledgement lies in a record's flight, so its own delays do not count.
func (c circumstances) inLastMoments(lost []span) (count int) {
	faults := slices.DeleteFunc(slices.Clone(c.history), func(e rig.Event) bool { return !strikesBroker(e.Step, glitches...) })
	for i, fault := range faults {
		var own []span
		for ; len(lost) > 0 && (i+1 == len(faults) || lost[0].from.Before(faults[i+1].Began.Add(-guarantees.LastMoments))); lost = lost[1:] {
			own = append(own, lost[0])
		}
		window := guarantees.LastMoments
		if fault.Action == rig.Separate && len(brokersIn(fault.Servers)) > 1 {
			window = guarantees.LastSecond
		}
		for _, flight := range own {
			if own[len(own)-1].from.Sub(flight.until) <= window {
				count++
			}
		}
	}
	return count
}
