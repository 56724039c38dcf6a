package streaming

import (
	"fmt"
	"slices"
	"strings"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/tiering/catalog"
)

// The checks of Tiering. They compare the store's bytes with the ledgers, and use package catalog only to decode events.

// remoteCopy is a copy of a segment, as the committed events describe it.
type remoteCopy struct {
	catalog.Segment
	of       *partitionTruth
	state    catalog.State
	verified bool
}

// copiesRecorded takes the events that a leader of __remote_log_metadata has committed, from an offset on.
func (c *checker) copiesRecorded(events *partitionTruth, leader *broker, from int) {
	if synced := events.logOf(leader).SyncedOffset(); int(synced) < len(events.ledger) && !leader.corrupted {
		c.w.Fail("local-delete-early", "broker %d shows %d events of %v, which let segments go, and has synced %d", leader.id, len(events.ledger), events, synced)
	}
	for _, e := range events.ledger[from:] {
		event, err := catalog.DecodeEvent([]byte(e.value))
		if err != nil {
			c.w.Fail("read", "%v: %v", events, err)
		}
		s := event.Segment
		p := c.partOf(cluster.TopicPartition{Topic: s.Partition.Topic, Partition: s.Partition.Index}, s.Partition.TopicID)
		if event.Kind == catalog.Added {
			c.copies = append(c.copies, &remoteCopy{Segment: s, of: p})
		}
		one := c.copies[slices.IndexFunc(c.copies, func(one *remoteCopy) bool { return one.ID == s.ID })]
		c.w.Trace("copy", "%v of %v, %d to %d, epochs %v: state %d by broker %d", s.ID, p, one.First, one.Last, one.Epochs, event.State, s.Broker)
		if event.State > catalog.CopyFinished {
			c.copyGoes(one)
		}
		one.state = max(one.state, event.State)
	}
}

// objectGoes is called before the store deletes an object.
func (c *checker) objectGoes(key string) {
	for _, one := range c.copies {
		if one.state == catalog.CopyFinished && strings.Contains(key, one.ID.String()) {
			c.copyGoes(one)
		}
	}
}

func (c *checker) copyGoes(one *remoteCopy) {
	if p := one.of; one.state == catalog.CopyFinished && !p.deleting {
		if c.w.Counts["remote segments deleted"]++; int(one.Last) >= p.trimmed {
			c.w.Fail("retention-early", "the copy of %v from %d to %d is deleted; no log starts after %d", p, one.First, one.Last, p.trimmed)
		}
	}
}

// takeUnseen completes the mirror of a failed log from another one. A follower can append to it, fail at the fsync of
// __remote_log_metadata, and report its new end, all in one step.
func (p *partitionTruth) takeUnseen(m *mirror, log *commitlog.Log) {
	end := int(log.EndOffset())
	for _, other := range p.mirrors {
		if other != nil && len(m.entries) < end && end <= len(other.entries) && other.entries[end-1].epoch == log.EpochForOffset(cluster.Offset(end-1)) {
			m.entries = append(m.entries, other.entries[len(m.entries):end]...)
		}
	}
}

// measure notes what retention goes by, for the last record of a mirror.
func (p *partitionTruth) measure(m *mirror, batch record.Batch, r *record.Record) {
	e := &m.entries[len(m.entries)-1]
	if e.timeMs = r.TimestampMs; len(m.entries) > 1 {
		e.bytes = m.entries[len(m.entries)-2].bytes
	}
	if r.Offset == batch.BaseOffset() {
		e.bytes += int64(len(batch))
	}
	p.mostBytes = max(p.mostBytes, e.bytes)
}

// expired reports whether a committed record is past retention, by the fastest clock and the longest log.
func (c *checker) expired(p *partitionTruth, at int) bool {
	e, limits := p.ledger[at], &c.w.config.tier
	return limits.totalBytes >= 0 && p.mostBytes-e.bytes >= limits.totalBytes ||
		limits.totalMs >= 0 && slices.ContainsFunc(c.w.brokers, func(b *broker) bool { return b.clock().UnixMilli()-e.timeMs > limits.totalMs })
}

// lookAtStarts checks the two starts of a tiered log.
func (c *checker) lookAtStarts(p *partitionTruth, b *broker, log *commitlog.Log) {
	start, localStart := int(log.StartOffset()), int(log.LocalStartOffset())
	for ; p.trimmed < min(start, len(p.ledger)); p.trimmed++ {
		if !c.expired(p, p.trimmed) {
			c.w.Fail("retention-early", "the log of broker %d %v starts at %d; offset %d is within its retention", b.id, p, start, p.trimmed)
		}
	}
	if localStart <= p.dropped || c.anyCorrupted() { // then the ledgers can lag
		return
	}
	if at := c.uncopied(p, max(p.trimmed, p.dropped)); at < localStart {
		c.w.Fail("local-delete-early", "the segments of broker %d %v begin at %d; offset %d has no right and recorded copy", b.id, p, localStart, at)
	}
	p.dropped = localStart
	c.w.Counts["local starts moved"]++
}

// uncopied returns the first offset, from one on, that is in no right and finished copy.
func (c *checker) uncopied(p *partitionTruth, from int) int {
	for _, one := range c.copies {
		if one.of == p && one.state == catalog.CopyFinished && int(one.First) <= from && from <= int(one.Last) {
			if one.verified = one.verified || c.isStored(one); one.verified {
				return c.uncopied(p, int(one.Last)+1)
			}
		}
	}
	return from
}

// isStored reports whether the store has all objects of a copy, and in them the committed records.
func (c *checker) isStored(one *remoteCopy) bool {
	objects, id := map[string][]byte{}, one.ID.String()
	for key, data := range c.w.bucket.Objects() {
		if _, suffix, found := strings.Cut(key, id); found {
			objects[suffix] = data
		}
	}
	p, next := one.of, int(one.First)
	for batch, err := range record.All(objects[".log"]) {
		if err != nil || batch.Check() != nil {
			return false
		}
		for r, err := range batch.Records(1 << 20) {
			if err != nil || int(r.Offset) != next || next >= len(p.ledger) ||
				next >= p.trimmed && (p.ledger[next].epoch != batch.LeaderEpoch() || p.ledger[next].value != p.valueOf(batch, &r)) {
				return false
			}
			next++
		}
	}
	return next == int(one.Last)+1 && objects[".indexes"] != nil && objects[".rsm-manifest"] != nil
}

// backlog names work that tiered storage has left in a settled cluster, or returns "".
func (c *checker) backlog() string {
	starts := map[*partitionTruth]cluster.Offset{}
	for _, p := range c.parts {
		if p.gone || !c.w.config.tiers(p.tp.Topic) {
			continue
		}
		starts[p] = p.logOf(c.w.brokers[p.state().Leader-1]).StartOffset()
		if at := c.uncopied(p, int(starts[p])); at < len(p.ledger) {
			return fmt.Sprintf("offset %d of %v has no copy", at, p)
		}
		for _, id := range p.state().ISR {
			log := p.logOf(c.w.brokers[id-1])
			if log.Size() > 0 {
				return fmt.Sprintf("broker %d keeps %v from offset %d on", id, p, log.LocalStartOffset())
			}
			for at := p.trimmed; at < len(p.ledger); at++ {
				if log.EpochForOffset(cluster.Offset(at)) != p.ledger[at].epoch {
					return fmt.Sprintf("broker %d lacks the epoch of offset %d of %v", id, at, p)
				}
			}
		}
	}
	for _, one := range c.copies {
		if one.state != catalog.DeletionFinished && (one.Next() <= starts[one.of] || one.of.gone && one.state != catalog.CopyStarted) {
			return fmt.Sprintf("the copy %v of %v, from %d to %d, is not deleted", one.ID, one.of, one.First, one.Last)
		}
	}
	return ""
}

// heldEmpty reports whether a leader without local records has yet to find out where its epoch begins.
func (b *broker) heldEmpty(log *commitlog.Log) bool {
	_, held := b.rep.Held(log)
	return held && log.LocalStartOffset() == log.EndOffset()
}
