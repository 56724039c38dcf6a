package streaming

import (
	"slices"
	"strconv"
	"strings"
)

// In a compacted topic, a producer's records are the rows of a table. The log cleaner may remove each
// one that a committed record has replaced. All transactional producers write to the same table.

// rows is how many rows a table has.
const rows = 7

// compactsTopic reports whether a topic has cleanup.policy=compact.
func (c *config) compactsTopic(name string) bool {
	return c.compacts && ofProducers(name) || c.compactsTransactions && name == transactional
}

// compact runs the cleaner, and counts what it has removed.
func (b *broker) compact() {
	logs := b.logs.All()
	sizes := make([]int64, len(logs))
	for i, l := range logs {
		// The cleaner stops at the recovery point. A round of flushes moves that every 30 s, but few runs last as long.
		if l.Compacted() && b.w.OneIn(2) {
			_ = l.Flush() // a failure takes the log offline
		}
		sizes[i] = l.Size()
	}
	b.logs.Compact()
	for i, l := range logs {
		b.w.Counts["bytes removed by compaction"] += int(max(sizes[i]-l.Size(), 0))
	}
}

// replaced reports whether a cleaner may remove all records in a range of offsets.
func (p *partitionTruth) replaced(from, to int) bool {
	if !p.compacted || to > len(p.ledger) {
		return false
	}
	for at := from; at < to; at++ {
		if !p.removable(at) {
			return false
		}
	}
	return true
}

// removable reports whether a cleaner may remove a record: a newer committed one has replaced it, or its
// transaction was aborted. The transaction's marker may follow.
func (p *partitionTruth) removable(at int) bool {
	value := p.ledger[at].value
	if p.fates == nil {
		return p.newest[ownerOf(value)] >= serialOf(value)+rows
	}
	switch p.fates.of[at] {
	case aborted:
		return true
	case committed:
		return p.fates.newest[keyOf(value)] > at || deletes(numberOf(value)) && !p.keepsDeletions || p.aboutToBeReplaced(at)
	case noRecord:
		for _, offset := range p.fates.ended[at] {
			if !p.removable(offset) {
				return false
			}
		}
		return true
	default:
		return p.decided(at, aborted) || p.aboutToBeReplaced(at)
	}
}

// decided reports whether the coordinator has stored an outcome for a record whose marker is not committed
// yet. A log that has the marker acts on it; see openFrom.
func (p *partitionTruth) decided(at int, outcome fate) bool {
	t := p.fates.truth
	return t.stored(t.transactionAt(p, at), outcome)
}

// aboutToBeReplaced reports whether the commit of a newer record with the same key is decided.
func (p *partitionTruth) aboutToBeReplaced(at int) bool {
	key := keyOf(p.ledger[at].value)
	for _, offsets := range p.fates.open {
		for _, offset := range offsets {
			if offset > at && keyOf(p.ledger[offset].value) == key && p.decided(offset, committed) {
				return true
			}
		}
	}
	return false
}

// numberOf returns the number of a record that describeTransactional has described.
func numberOf(value string) int {
	number, _ := strconv.Atoi(strings.Fields(value)[3])
	return number
}

// keyOf returns the key of a record that describeTransactional has described.
func keyOf(value string) string { return strings.Fields(value)[4] }

// deletes reports whether a record of the transactional topic is a tombstone, by its number.
func deletes(number int) bool { return number%4 == 3 }

// takeCompacted copies records that a cleaner may have removed from the ledger, up to an offset.
func (p *partitionTruth) takeCompacted(m *mirror, to int) {
	at := len(m.entries)
	if at >= to || !p.replaced(at, to) || at > 0 && m.entries[at-1].chain != p.ledger[at-1].chain {
		return
	}
	for ; at < to; at++ {
		e := p.ledger[at]
		m.places[e.value] = at
		m.last[ownerOf(e.value)] = serialOf(e.value)
		m.entries = append(m.entries, e)
		m.cleaned[at] = true
		if p.fates != nil && slices.ContainsFunc(p.fates.ended[at], func(record int) bool { return !m.cleaned[record] }) {
			m.lacksMarker = true
		}
	}
}
