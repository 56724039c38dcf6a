package kafka

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"understudy/internal/tools/verify"
)

// The rules, each with what violates it.
const (
	ruleLostWrite        = "lost-write"                // a record was acknowledged and is not in the partition at the end
	ruleVanished         = "vanished-read"             // a record without an acknowledgement was read, and is missing at the end
	ruleDuplicate        = "duplicate"                 // a record is at two offsets
	ruleInconsistent     = "inconsistent-offset"       // two readers, or a reader and a producer, saw different records at one offset
	ruleAckedTwice       = "offset-acknowledged-twice" // two records were acknowledged at one offset
	rulePollSkip         = "poll-skip"                 // a consumer, or a group as a whole, skipped a record
	ruleNonmonotonicPoll = "nonmonotonic-poll"         // a consumer got the same or a lower offset again without a reason
	ruleNonmonotonicSend = "nonmonotonic-send"         // records are in another order than they were sent
	ruleAborted          = "aborted-read"              // a record that the broker had refused, or of an aborted transaction, was read
	ruleTorn             = "torn-transaction"          // only a part of a transaction is in the partitions
	ruleUnwritten        = "unwritten-value"           // a record was read that no client sent
	ruleDamaged          = "damaged-value"             // a record was read with other bytes than were sent
	ruleMisplaced        = "wrong-partition"           // a record was read from another partition than it was sent to
	ruleHole             = "offset-hole"               // there is no record at an offset within the log
	ruleUnseen           = "unseen"                    // a consumer did not reach the end within --settle
	ruleCommitBack       = "commit-went-back"          // a group's committed offset is lower than one that was acknowledged or read
)

// observation is a value seen at an offset, and the entry that shows it: a read, or the producer's
// acknowledgement.
type observation struct {
	value string
	entry *Entry
}

// log collects the entries of one partition.
type log struct {
	name  string
	sends []*Entry // acknowledged, in the order of sending
	// at has the first sight of each offset, and place the first offset of each value.
	at    map[int64]observation
	place map[string]int64
	known []int64  // the offsets in at, sorted; set after all sights are in
	polls []*Entry // by consumers, during the run

	whole    *Entry // nil: it was not read back
	readback map[int64]observation
	final    map[string]int64 // the readback by value
}

// index is a history, sorted for the checks.
type index struct {
	history *History
	logs    map[string]*log
	sends   map[string]*Entry // by value
	clients map[string][]*Entry
}

// Check checks a history.
func Check(h *History) *verify.Report {
	report := &verify.Report{}
	x := newIndex(h)
	x.tally(report)
	for _, name := range slices.Sorted(maps.Keys(x.logs)) {
		l := x.logs[name]
		x.checkSights(l, report)
		l.checkAcknowledgements(report)
		x.checkFinal(l, report)
		x.checkReaders(l, report)
	}
	for _, client := range slices.Sorted(maps.Keys(x.clients)) {
		x.checkOrderSent(x.clients[client], report)
		checkPolls(x.clients[client], x, report)
		x.checkTransactions(x.clients[client], report)
	}
	x.checkCommitted(report)
	return report
}

func newIndex(h *History) *index {
	x := &index{history: h, logs: map[string]*log{}, sends: map[string]*Entry{}, clients: map[string][]*Entry{}}
	for i := range h.Entries {
		e := &h.Entries[i]
		x.clients[e.Client] = append(x.clients[e.Client], e)
		if e.Partition == "" || e.Kind == kindTrouble {
			continue
		}
		l := x.logs[e.Partition]
		if l == nil {
			l = &log{name: e.Partition, at: map[int64]observation{}, place: map[string]int64{}, readback: map[int64]observation{}, final: map[string]int64{}}
			x.logs[e.Partition] = l
		}
		switch e.Kind {
		case kindSend:
			x.sends[e.Value] = e
			if e.Outcome == outcomeOK {
				l.sends = append(l.sends, e)
			}
		case kindPoll:
			l.polls = append(l.polls, e)
		case kindWhole:
			l.whole = e // the last one counts
		}
	}
	for _, entries := range x.clients {
		slices.SortStableFunc(entries, func(a, b *Entry) int { return a.N - b.N })
	}
	for i := range h.Entries {
		e := &h.Entries[i]
		if l := x.logs[e.Partition]; e.Kind == kindReadback && l.whole != nil && l.whole.Client == e.Client {
			for i, offset := range e.Offsets {
				l.readback[offset] = observation{e.Values[i], e}
				l.final[e.Values[i]] = offset
			}
		}
	}
	return x
}

func (x *index) tally(report *verify.Report) {
	counts := map[string]int{}
	for i := range x.history.Entries {
		e := &x.history.Entries[i]
		counts[e.Kind]++
		counts[e.Kind+e.Outcome]++
		counts[e.Kind+"ed"] += len(e.Offsets)
	}
	read := 0
	for _, name := range slices.Sorted(maps.Keys(x.logs)) {
		read += len(x.logs[name].readback)
		if x.logs[name].whole == nil {
			report.Undecidable("%s was not read back, so records lost from it were not detected", name)
		}
	}
	report.Fact("records sent", counts[kindSend])
	report.Fact("of them acknowledged", counts[kindSend+outcomeOK])
	report.Fact("refused", counts[kindSend+outcomeRefused])
	report.Fact("without a clear answer", counts[kindSend+outcomeOpen])
	report.Fact("readings by consumers", counts[kindPoll+"ed"])
	report.Fact("records read back", read)
	report.Fact("commits acknowledged", counts[kindCommit+outcomeOK])
	if x.history.Setting.Transactions {
		report.Fact("transactions committed", x.committed())
	}
}

// committed counts the transactions that were certainly committed.
func (x *index) committed() (count int) {
	for _, entries := range x.clients {
		last := 0
		for _, e := range entries {
			if e.Transaction > last && e.Outcome == outcomeOK {
				last = e.Transaction
				count++
			}
		}
	}
	return count
}

// checkSights checks all offsets that clients saw. An offset has one value, a value has one offset,
// and every value was sent.
func (x *index) checkSights(l *log, report *verify.Report) {
	for _, e := range l.sends {
		if before, seen := l.at[e.Offset]; seen {
			report.Add(ruleAckedTwice, l.name, fmt.Sprintf("offset %d was acknowledged to two records", e.Offset), before.entry.String(), e.String())
			continue
		}
		l.at[e.Offset], l.place[e.Value] = observation{e.Value, e}, e.Offset
	}
	for _, e := range l.polls {
		x.see(l, e, report)
	}
	for i := range x.history.Entries {
		if e := &x.history.Entries[i]; e.Kind == kindReadback && e.Partition == l.name {
			x.see(l, e, report)
		}
	}
	l.known = slices.Sorted(maps.Keys(l.at))
}

// see adds a record that was read. Earlier reads of the same offset have been compared already.
func (x *index) see(l *log, e *Entry, report *verify.Report) {
	for i, offset := range e.Offsets {
		value := e.Values[i]
		before, seen := l.at[offset]
		if seen && before.value == value {
			continue
		}
		if seen {
			report.Add(ruleInconsistent, l.name, fmt.Sprintf("offset %d is seen as %q and as %q", offset, before.value, value), before.entry.String(), e.String())
		} else {
			l.at[offset] = observation{value, e}
			x.judgeValue(l, e, offset, value, report)
		}
		if place, known := l.place[value]; known && place != offset {
			report.Add(ruleDuplicate, l.name, fmt.Sprintf("%q is at offset %d and at offset %d", value, place, offset), l.at[place].entry.String(), e.String())
		} else {
			l.place[value] = offset
		}
	}
}

func (x *index) judgeValue(l *log, e *Entry, offset int64, value string, report *verify.Report) {
	sent := x.sends[value]
	switch {
	case strings.HasPrefix(value, damaged):
		report.Add(ruleDamaged, l.name, fmt.Sprintf("offset %d holds other bytes than any record that was sent: %s", offset, value[len(damaged):]), e.String())
	case sent == nil:
		report.Add(ruleUnwritten, l.name, fmt.Sprintf("offset %d holds %q, which no client sent", offset, value), e.String())
	case sent.Partition != l.name:
		report.Add(ruleMisplaced, l.name, fmt.Sprintf("offset %d holds %q, which was sent to %s", offset, value, sent.Partition), sent.String(), e.String())
	case sent.Outcome == outcomeRefused:
		report.Add(ruleAborted, l.name, fmt.Sprintf("offset %d holds %q, which was refused or aborted", offset, value), sent.String(), e.String())
	}
}

// checkAcknowledgements checks the order of records across clients. If a record was sent after
// another one had been acknowledged, it must come after that one in the log.
func (l *log) checkAcknowledgements(report *verify.Report) {
	byReturn := slices.SortedStableFunc(slices.Values(l.sends), func(a, b *Entry) int { return int(a.Return - b.Return) })
	byStart := slices.SortedStableFunc(slices.Values(l.sends), func(a, b *Entry) int { return int(a.At - b.At) })
	var highest *Entry // the highest offset acknowledged before e was sent
	done := 0
	for _, e := range byStart {
		for ; done < len(byReturn) && byReturn[done].Return < e.At; done++ {
			if highest == nil || byReturn[done].Offset > highest.Offset {
				highest = byReturn[done]
			}
		}
		if highest != nil && e.Offset < highest.Offset {
			report.Add(ruleNonmonotonicSend, l.name, fmt.Sprintf("a record got offset %d when offset %d had been acknowledged already", e.Offset, highest.Offset), highest.String(), e.String())
		}
	}
}

// checkOrderSent checks that the records of a producer that keeps the order are in the log in the
// order of sending, acknowledged or not.
func (x *index) checkOrderSent(entries []*Entry, report *verify.Report) {
	type placed struct {
		entry  *Entry
		offset int64
	}
	last := map[string]placed{}
	for _, e := range entries {
		if e.Kind != kindSend || !e.Ordered {
			continue
		}
		offset, known := e.Offset, e.Outcome == outcomeOK
		if !known {
			offset, known = x.logs[e.Partition].place[e.Value]
		}
		if !known {
			continue
		}
		if before, seen := last[e.Partition]; seen && offset < before.offset {
			report.Add(ruleNonmonotonicSend, e.Partition, fmt.Sprintf("a producer's later record is at offset %d, its earlier one at %d", offset, before.offset), before.entry.String(), e.String())
		}
		last[e.Partition] = placed{e, offset}
	}
}

// checkTransactions checks that a transaction without a clear outcome is in the partitions as a whole,
// or not at all. For the others, lost-write and aborted-read say more.
func (x *index) checkTransactions(entries []*Entry, report *verify.Report) {
	type parts struct{ there, missing *Entry }
	transactions := map[int]parts{}
	for _, e := range entries {
		if e.Kind != kindSend || e.Transaction == 0 || e.Outcome != outcomeOpen || x.logs[e.Partition].whole == nil {
			continue
		}
		found := transactions[e.Transaction]
		if _, there := x.logs[e.Partition].final[e.Value]; there {
			found.there = e
		} else {
			found.missing = e
		}
		transactions[e.Transaction] = found
	}
	for _, number := range slices.Sorted(maps.Keys(transactions)) {
		if found := transactions[number]; found.there != nil && found.missing != nil {
			report.Add(ruleTorn, found.missing.Partition, fmt.Sprintf("%q is missing, and %q of the same transaction is in %s",
				found.missing.Value, found.there.Value, found.there.Partition), found.there.String(), found.missing.String())
		}
	}
}

// checkFinal checks the log as it was read back at the end. It must have no holes, and it must
// contain every record that was acknowledged or read.
func (x *index) checkFinal(l *log, report *verify.Report) {
	if l.whole == nil {
		return
	}
	next := l.whole.Start
	for _, offset := range slices.Sorted(maps.Keys(l.readback)) {
		if offset > next && !x.history.Setting.Transactions { // their markers have offsets, too
			report.Add(ruleHole, l.name, fmt.Sprintf("there is no record from offset %d to %d; the log was read from %d to %d", next, offset-1, l.whole.Start, l.whole.Offset), l.whole.String())
		}
		next = offset + 1
	}
	for _, e := range l.sends {
		if _, there := l.final[e.Value]; !there {
			report.Add(ruleLostWrite, l.name, fmt.Sprintf("the record %q was acknowledged at offset %d and is missing; %s", e.Value, e.Offset, l.standsAt(e.Offset)), e.String(), l.whole.String())
		}
	}
	gone := map[string]bool{}
	for _, e := range l.polls {
		for i, value := range e.Values {
			_, there := l.final[value]
			if sent := x.sends[value]; there || gone[value] || sent == nil || sent.Outcome == outcomeOK {
				continue // an acknowledged one is in the report as lost
			}
			gone[value] = true
			report.Add(ruleVanished, l.name, fmt.Sprintf("%q was read at offset %d and is missing; %s", value, e.Offsets[i], l.standsAt(e.Offsets[i])), x.sends[value].String(), e.String(), l.whole.String())
		}
	}
}

// standsAt describes the record that an offset has at the end.
func (l *log) standsAt(offset int64) string {
	if now, there := l.readback[offset]; there {
		return fmt.Sprintf("offset %d holds %q now, and the log ends at %d", offset, now.value, l.whole.Offset)
	}
	return fmt.Sprintf("the log goes from %d to %d now", l.whole.Start, l.whole.Offset)
}

// checkReaders checks that every consumer reached the end, and that the group got every record.
func (x *index) checkReaders(l *log, report *verify.Report) {
	if l.whole == nil {
		return
	}
	group := x.history.Setting.Group
	end := map[string]*Entry{}
	for i := range x.history.Entries {
		if e := &x.history.Entries[i]; e.Kind == kindEnd && e.Partition == l.name {
			end[e.Client] = e
		}
	}
	for _, consumer := range slices.Sorted(maps.Keys(end)) {
		if at := end[consumer]; at.Offset < l.whole.Offset {
			report.Add(ruleUnseen, l.name, fmt.Sprintf("%s reached only offset %d; the log ends at %d", consumer, at.Offset, l.whole.Offset), at.String(), l.whole.String())
		}
	}
	if end[group] == nil {
		return
	}
	got := map[int64]bool{}
	for _, e := range l.polls {
		if x.isMember(e.Client) {
			for _, offset := range e.Offsets {
				got[offset] = true
			}
		}
	}
	for _, offset := range slices.Sorted(maps.Keys(l.readback)) {
		if offset < end[group].Offset && !got[offset] {
			now := l.readback[offset]
			report.Add(rulePollSkip, l.name, fmt.Sprintf("the group has passed offset %d, which holds %q, and no member received it", offset, now.value), now.entry.String(), end[group].String())
		}
	}
}

// isMember reports whether a client was given positions by its group.
func (x *index) isMember(client string) bool {
	return slices.ContainsFunc(x.clients[client], func(e *Entry) bool { return e.Kind == kindPosition && e.Group != "" })
}

// checkPolls checks that a consumer got every record of a partition once and in order, from its
// position on.
func checkPolls(entries []*Entry, x *index, report *verify.Report) {
	next := map[string]int64{}
	since := map[string]*Entry{} // the entry that set next
	for _, e := range entries {
		switch e.Kind {
		case kindPosition:
			next[e.Partition], since[e.Partition] = e.Offset, e
		case kindPoll:
			before, placed := since[e.Partition]
			for _, offset := range e.Offsets {
				switch expected := next[e.Partition]; {
				case !placed:
				case offset < expected:
					report.Add(ruleNonmonotonicPoll, e.Partition, fmt.Sprintf("%s got offset %d when it was past it, at %d", e.Client, offset, expected), before.String(), e.String())
				case offset > expected:
					x.skipped(e, before, expected, offset, report)
				}
				next[e.Partition], placed = offset+1, true
			}
			since[e.Partition] = e
		}
	}
}

// skipped reports a gap between two records of a consumer, if there are known records in it.
func (x *index) skipped(e, before *Entry, from, to int64, report *verify.Report) {
	l := x.logs[e.Partition]
	i, _ := slices.BinarySearch(l.known, from)
	if i == len(l.known) || l.known[i] >= to {
		return
	}
	missed := l.at[l.known[i]]
	report.Add(rulePollSkip, e.Partition, fmt.Sprintf("%s got offset %d when %d was next, and offset %d holds %q", e.Client, to, from, l.known[i], missed.value), before.String(), e.String(), missed.entry.String())
}

// checkCommitted checks that a group's committed offset never goes back, unless a client has
// committed the lower offset.
func (x *index) checkCommitted(report *verify.Report) {
	commits := map[string][]*Entry{}
	for i := range x.history.Entries {
		if e := &x.history.Entries[i]; e.Kind == kindCommit || e.Kind == kindCommitted {
			commits[e.Partition] = append(commits[e.Partition], e)
		}
	}
	for _, partition := range slices.Sorted(maps.Keys(commits)) {
		checkRegister(partition, commits[partition], report)
	}
}

// checkRegister compares each read of a committed offset with the highest one known when the read
// began. entries are the commits and reads of a partition.
func checkRegister(partition string, entries []*Entry, report *verify.Report) {
	known := slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool { return e.Return == 0 })
	slices.SortStableFunc(known, func(a, b *Entry) int { return int(a.Return - b.Return) })
	slices.SortStableFunc(entries, func(a, b *Entry) int { return int(a.At - b.At) })
	var highest *Entry // of the entries that ended before e began
	var lower []*Entry // commits so far: a group that was set back commits lower offsets itself
	done := 0
	for _, e := range entries {
		for ; done < len(known) && known[done].Return < e.At; done++ {
			if highest == nil || known[done].Offset >= highest.Offset {
				highest = known[done]
			}
		}
		if e.Kind == kindCommit {
			lower = append(lower, e)
			continue
		}
		if highest == nil || e.Offset >= highest.Offset || slices.ContainsFunc(lower, func(c *Entry) bool {
			return c.Offset <= e.Offset && c.At < e.Return && (c.Return == 0 || c.Return > highest.At)
		}) {
			continue
		}
		report.Add(ruleCommitBack, partition, fmt.Sprintf("the group's offset is %d, and was %d before", e.Offset, highest.Offset), highest.String(), e.String())
	}
}
