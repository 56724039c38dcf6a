package streaming

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/znode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/txn"
)

// checker sees the state of all processes. It looks after every step of a broker and every entry of
// the ensemble. The package comment lists the invariants.
type checker struct {
	w            *world
	parts        []*partitionTruth // of all topics there have been, in the order of their creation
	live         map[cluster.TopicPartition]*partitionTruth
	groups       *groupTruth
	transactions *transactionTruth
	copies       []*remoteCopy
	writer       cluster.ControllerEpoch // of the broker whose write is being applied; 0: it has none
	// believed are the incarnations of brokers on which the writer based its decision.
	believed   map[cluster.BrokerID]cluster.BrokerEpoch
	epoch      cluster.ControllerEpoch
	controller *zkSession // of the broker that was elected last
	deposed    int        // controllers that were replaced because their process had died
}

// partitionTruth is the true state of a partition, which no process may know. A topic that is
// created again with the same name is another one.
type partitionTruth struct {
	tp       cluster.TopicPartition
	id       cluster.TopicID
	data     bool // its records are those of the producers without transactions
	deleting bool // the topic is marked for deletion: losses no longer matter
	gone     bool // the topic's nodes are deleted
	replicas []cluster.BrokerID
	trimmed  int                       // records below it may be deleted
	moving   bool                      // a reassignment is in progress
	target   []cluster.BrokerID        // of the last reassignment
	askedFor map[string]int            // how often the simulator has asked for each target
	joined   map[cluster.BrokerID]bool // brokers that have been in the ISR since it began
	added    []cluster.BrokerID        // by it
	removed  []cluster.BrokerID        // by it
	states   []cluster.PartitionState  // by partition epoch
	ledger   []entry                   // committed records
	leaders  map[cluster.LeaderEpoch]cluster.BrokerID
	chains   map[place]uint64 // of the log up to a record
	mirrors  []*mirror        // by broker, from 1

	dropped   int   // the highest local start of a tiered log
	mostBytes int64 // that a log has had, with its deleted records

	compacted      bool
	keepsDeletions bool // its tombstones
	// outdated: the state is that of a restored backup, or follows from it. No process has been elected since.
	outdated        bool
	fromBackup      bool // the same for the state before the one that is being checked
	leaderlessSince time.Duration
	newest          map[int]int // by producer, the serial of its newest committed record
	fates           *fates      // of the transactional topic's records
	// shown are records that clients got, or had acknowledged, from behind a damaged batch. The ledger has them after the repair.
	shown []shownRecord
}

type place struct {
	offset cluster.Offset
	epoch  cluster.LeaderEpoch
}

type entry struct {
	epoch cluster.LeaderEpoch
	value string
	chain uint64 // hash of everything up to here

	timeMs int64
	bytes  int64 // of all batches up to its own
}

// mirror is a replica's log as last seen.
type mirror struct {
	entries []entry
	places  map[string]int
	last    map[int]int // by producer, the serial of its last record
	led     int         // incarnation in which it was seen leading without a break
	hw      cluster.Offset
	ledEnd  int          // of its log, as a leader
	looked  uint64       // how often it was looked at
	cleaned map[int]bool // offsets that a cleaner has removed
	// lacksMarker: it has records of a transaction whose marker was cleaned away elsewhere while the
	// broker was away for longer than delete.retention.ms. It never learns how that transaction ended.
	lacksMarker bool
}

func newMirror() *mirror {
	return &mirror{places: map[string]int{}, last: map[int]int{}, cleaned: map[int]bool{}}
}

func newChecker(w *world) *checker {
	c := &checker{w: w, live: map[cluster.TopicPartition]*partitionTruth{}}
	c.groups = newGroupTruth(c)
	c.transactions = newTransactionTruth(c)
	return c
}

// partOf returns the partition with a topic id.
func (c *checker) partOf(tp cluster.TopicPartition, id cluster.TopicID) *partitionTruth {
	if p := c.live[tp]; p != nil && p.id == id {
		return p
	}
	for _, p := range c.parts {
		if p.tp == tp && p.id == id {
			return p
		}
	}
	return nil
}

func (c *checker) newPart(tp cluster.TopicPartition, id cluster.TopicID) *partitionTruth {
	p := &partitionTruth{
		tp: tp, id: id, data: ofProducers(tp.Topic), leaders: map[cluster.LeaderEpoch]cluster.BrokerID{}, chains: map[place]uint64{},
		mirrors: make([]*mirror, c.w.config.brokers+1), compacted: c.w.config.compactsTopic(tp.Topic),
		keepsDeletions: c.w.config.keepsDeletions, newest: map[int]int{},
	}
	if tp.Topic == transactional {
		p.fates = c.transactions.fatesOf(tp)
	}
	c.parts = append(c.parts, p)
	c.live[tp] = p
	return p
}

func (p *partitionTruth) String() string { return p.tp.String() }

func (p *partitionTruth) state() *cluster.PartitionState {
	if len(p.states) == 0 {
		return nil
	}
	return &p.states[len(p.states)-1]
}

func (p *partitionTruth) mirror(id cluster.BrokerID) *mirror {
	if p.mirrors[id] == nil {
		p.mirrors[id] = newMirror()
	}
	return p.mirrors[id]
}

// logOf is a broker's log of a partition: not of an earlier topic of that name.
func (p *partitionTruth) logOf(b *broker) *commitlog.Log {
	if log := b.logs.Get(p.tp); log != nil && (log.TopicID() == p.id || log.TopicID().IsZero() && !p.gone) {
		return log
	}
	return nil
}

func chainOf(before uint64, epoch cluster.LeaderEpoch, value string) uint64 {
	h := before*1099511628211 ^ uint64(uint32(epoch))
	for i := range len(value) {
		h = (h ^ uint64(value[i])) * 1099511628211
	}
	return h
}

// afterStep looks at a broker that has done something.
func (c *checker) afterStep(b *broker) {
	if b.rep == nil || c.w.config.losesRecords {
		return
	}
	if c.w.sites != nil {
		c.w.sites.afterStep(b)
		return
	}
	large := c.w.config.brokers >= brokersPerScale // there, a look for logs that nobody assigned takes a third of a run
	for _, p := range c.parts {
		if large && p.mirrors[b.id] == nil && !slices.Contains(p.replicas, b.id) {
			continue
		}
		log := p.logOf(b)
		if log == nil {
			if m := p.mirrors[b.id]; m != nil && len(m.entries) > 0 && !b.offline(p.tp) {
				c.deleted(p, b, m)
			}
			continue
		}
		if log.Failed() != nil { // it can no longer be read
			if c.w.config.tier.Enabled {
				p.takeUnseen(p.mirror(b.id), log)
				if !p.deleting {
					c.lookAtStarts(p, b, log) // retention may have moved them in the step of the failure
				}
			}
			c.lookAtRole(p, b)
			continue
		}
		changed := c.refresh(p, b, log)
		if m := p.mirror(b.id); changed {
			if m.looked++; m.looked%32 == 0 {
				c.lookInside(p, b, log, m)
			}
		}
		c.lookAtRole(p, b)
		if p.tp.Topic == transactional {
			c.transactions.lookAtStable(p, b, log)
		}
	}
	c.settleLostData(b)
}

// deleted: the controller had a replica removed.
func (c *checker) deleted(p *partitionTruth, b *broker, m *mirror) {
	c.w.Trace("deleted", "broker %d %v with %d records", b.id, p, len(m.entries))
	if state := p.state(); !b.lostData && !p.deleting && slices.Contains(state.ISR, b.id) {
		c.w.Fail("committed-lost", "broker %d is in the ISR %v of %v and its log is deleted", b.id, state.ISR, p)
	}
	p.mirrors[b.id] = newMirror()
	p.mirrors[b.id].led = -1
}

// refresh brings the mirror up to the log.
func (c *checker) refresh(p *partitionTruth, b *broker, log *commitlog.Log) (changed bool) {
	tiered := c.w.config.tiers(p.tp.Topic)
	if p.deleting && (p.compacted || tiered) {
		return false // the ledger no longer grows, so it does not show what may be removed
	}
	if tiered {
		c.lookAtStarts(p, b, log)
	}
	m := p.mirror(b.id)
	end := int(log.EndOffset())
	if end < len(m.entries) {
		c.w.Trace("truncated", "broker %d %v from %d to %d", b.id, p, len(m.entries), end)
		if state := p.state(); end < len(p.ledger) && !b.lostData && !p.deleting && state != nil && slices.Contains(state.ISR, b.id) {
			c.w.Fail("committed-lost", "broker %d is in the ISR %v of %v and cut its log to %d; %d records are committed",
				b.id, state.ISR, p, end, len(p.ledger))
		}
		m.cut(end)
		c.lookInside(p, b, log, m)
	}
	c.skipDeleted(p, b, log, m)
	for len(m.entries) < end {
		changed = true
		from := cluster.Offset(len(m.entries))
		slice, err := log.Read(from, 1<<20, cluster.Offset(end), true)
		if err != nil {
			if p.takeDeleted(m) {
				continue
			}
			if c.corrupted(b) {
				return changed
			}
			c.w.Fail("read", "broker %d %v at %d: %v", b.id, p, from, err)
		}
		data, err := slice.ReadAll()
		if err != nil {
			c.w.Fail("read", "broker %d %v at %d: %v", b.id, p, from, err)
		}
		for found, err := range record.All(data) {
			if err == nil {
				err = found.Check()
			}
			if err != nil {
				if c.corrupted(b) {
					return changed // eachRecord checks that damaged batches are not served
				}
				c.w.Fail("read", "broker %d %v at %d: %v", b.id, p, from, err)
			}
			for r, err := range found.Records(1 << 20) {
				if err != nil {
					c.w.Fail("read", "broker %d %v at %d: %v", b.id, p, r.Offset, err)
				}
				p.takeCompacted(m, int(r.Offset))
				if c.corrupted(b) && !p.fits(m, r.Offset, found.LeaderEpoch(), p.valueOf(found, &r)) {
					return changed // checksums do not cover offsets and epochs; it must not get any further
				}
				if int(r.Offset) >= len(m.entries) {
					c.noteRecord(p, b, m, r.Offset, found.LeaderEpoch(), p.valueOf(found, &r))
					p.measure(m, found, &r)
				}
			}
		}
		p.takeCompacted(m, int(slice.NextOffset()))
		_ = slice.Close()
		if cluster.Offset(len(m.entries)) == from {
			if c.corrupted(b) {
				return changed
			}
			c.w.Fail("read", "broker %d %v: nothing at %d below the end %d", b.id, p, from, end)
		}
	}
	return changed
}

// skipDeleted copies the records below a log's local start from the ledger, because only committed
// records are deleted. A replica that has joined since then never had them.
func (c *checker) skipDeleted(p *partitionTruth, b *broker, log *commitlog.Log, m *mirror) {
	start := int(log.LocalStartOffset())
	if start == 0 || len(m.entries) >= start && m.entries[start-1].chain == p.ledger[start-1].chain {
		return
	}
	if int(log.StartOffset()) > p.trimmed {
		c.w.Fail("committed-lost", "the log of broker %d %v begins at %d; records were deleted up to %d", b.id, p, start, p.trimmed)
	}
	p.takeLedger(m, start)
}

// takeLedger replaces a mirror's records by the committed ones before an offset.
func (p *partitionTruth) takeLedger(m *mirror, end int) {
	m.entries, m.places = slices.Clone(p.ledger[:end]), map[string]int{}
	for at := range m.entries {
		m.places[m.entries[at].value] = at
	}
	m.cut(end)
}

// takeDeleted copies a record that cannot be read from the ledger, if it may have been deleted.
// After a kill, a log can start earlier again, and include damage that is no longer repaired.
func (p *partitionTruth) takeDeleted(m *mirror) bool {
	at := len(m.entries)
	if at >= p.trimmed || at > 0 && m.entries[at-1].chain != p.ledger[at-1].chain {
		return false
	}
	m.places[p.ledger[at].value] = at
	m.entries = append(m.entries, p.ledger[at])
	m.cut(at + 1)
	return true
}

// hasNeededDamage reports whether the broker has damaged data that the cluster needs.
func (b *broker) hasNeededDamage() bool { return b.corrupted && !b.stray }

// corrupted reports whether a broker's disk has been damaged.
func (c *checker) corrupted(b *broker) bool { return b.corrupted }

// valueOf identifies a record. The records of coordinators are not unique.
func (p *partitionTruth) valueOf(batch record.Batch, r *record.Record) string {
	switch p.tp.Topic {
	case group.Topic:
		return describeGroupRecord(batch, r)
	case txn.Topic:
		return describeTransactionState(r)
	case transactional:
		return describeTransactional(batch, r)
	}
	return string(r.Value)
}

func (m *mirror) cut(end int) {
	for _, e := range m.entries[end:] {
		delete(m.places, e.value)
	}
	m.entries = m.entries[:end]
	maps.DeleteFunc(m.cleaned, func(at int, _ bool) bool { return at >= end })
	m.last = map[int]int{}
	for i := range m.entries {
		if owner := ownerOf(m.entries[i].value); owner > 0 {
			m.last[owner] = serialOf(m.entries[i].value)
		}
	}
}

// lookInside compares a log's epoch cache and producer state with its records.
func (c *checker) lookInside(p *partitionTruth, b *broker, log *commitlog.Log, m *mirror) {
	if len(m.entries) < int(log.EndOffset()) || c.corrupted(b) {
		return // there is damage
	}
	// A crash can move a tiered log's start back over deleted records. What damage has taken from the small files cannot be
	// rebuilt from remote batches, and followers inherit that. backlog checks that the epochs return.
	start := int(log.LocalStartOffset())
	if !c.w.damaged {
		start = min(start, max(int(log.StartOffset()), p.trimmed))
	}
	if end := len(m.entries); end > start {
		at := end - 1 - c.w.look(min(end-start, 200))
		if got := log.EpochForOffset(cluster.Offset(at)); got != m.entries[at].epoch && !p.replaced(at, at+1) {
			c.w.Fail("epoch-cache", "broker %d %v: offset %d is of epoch %d; the cache says %d", b.id, p, at, m.entries[at].epoch, got)
		}
	}
	if latest := log.LatestEpoch(); len(m.entries) > start && latest < m.entries[len(m.entries)-1].epoch {
		c.w.Fail("epoch-cache", "broker %d %v: the last record is of epoch %d; the cache ends with %d", b.id, p, m.entries[len(m.entries)-1].epoch, latest)
	}
	if !p.data || log.Compacted() && len(m.entries) < len(p.ledger) {
		return // a copy of a compacted log has the last batches of all producers when it is complete
	}
	known := map[int64]int32{}
	for _, state := range log.Producers().List() {
		known[state.ProducerID] = state.LastSequence
	}
	kept := map[int]bool{} // producers that have records from the start on; those of others may be forgotten
	for at := start; at < len(m.entries); at++ {
		kept[ownerOf(m.entries[at].value)] = true
	}
	for owner, serial := range m.last {
		if at := m.places[fmt.Sprintf("%d/%d", owner, serial)]; p.replaced(at, at+1) {
			kept[owner] = false // the replica may have copied the log without that record
		}
		if !kept[owner] {
			delete(known, producerID(owner))
			continue
		}
		if sequence, found := known[producerID(owner)]; !found || sequence != sequenceOf(owner, serial) {
			c.w.Fail("producer-state", "broker %d %v: the last record of producer %d has sequence %d; known is %v (%v)",
				b.id, p, owner, sequenceOf(owner, serial), sequence, found)
		}
	}
	maps.DeleteFunc(kept, func(_ int, has bool) bool { return !has })
	if len(known) != len(kept) {
		c.w.Fail("producer-state", "broker %d %v: records of %d producers, %d are known", b.id, p, len(kept), len(known))
	}
}

// fits reports whether a record can follow those in the mirror.
func (p *partitionTruth) fits(m *mirror, offset cluster.Offset, epoch cluster.LeaderEpoch, value string) bool {
	at := len(m.entries)
	if int(offset) < at {
		return true
	}
	before := uint64(14695981039346656037)
	if at > 0 {
		before = m.entries[at-1].chain
	}
	known, seen := p.chains[place{offset, epoch}]
	return int(offset) == at && (!seen || known == chainOf(before, epoch, value))
}

func (c *checker) noteRecord(p *partitionTruth, b *broker, m *mirror, offset cluster.Offset, epoch cluster.LeaderEpoch, value string) {
	if int(offset) != len(m.entries) {
		c.w.Fail("log-matching", "broker %d %v has offset %d after %d records", b.id, p, offset, len(m.entries))
	}
	if offset > 0 && epoch < m.entries[offset-1].epoch {
		c.w.Fail("log-matching", "broker %d %v: epoch %d at offset %d after %d", b.id, p, epoch, offset, m.entries[offset-1].epoch)
	}
	// A follower cannot compare its log with what its leader has deleted. So it can keep records there
	// that were never committed. After a kill, its log can start before them again.
	at := int(offset)
	divergesBelowStart := at > 0 && at <= p.trimmed && m.entries[at-1].chain != p.ledger[at-1].chain
	if divergesBelowStart && at < len(p.ledger) && p.ledger[at].epoch == epoch && p.ledger[at].value == value {
		p.takeLedger(m, at)
	}
	before := uint64(14695981039346656037)
	if offset > 0 {
		before = m.entries[offset-1].chain
	}
	chain := chainOf(before, epoch, value)
	key := place{offset, epoch}
	if known, seen := p.chains[key]; seen && known != chain {
		c.w.Fail("log-matching", "broker %d %v: the log up to offset %d of epoch %d (%s) differs from another one's", b.id, p, offset, epoch, value)
	}
	p.chains[key] = chain
	if at, twice := m.places[value]; twice && p.data {
		c.w.Fail("duplicate", "broker %d %v has %s at %d and at %d", b.id, p, value, at, offset)
	}
	if p.data {
		owner, serial := ownerOf(value), serialOf(value)
		if before := m.last[owner]; before != 0 && serial != before+1 {
			c.w.Fail("order", "broker %d %v: %s at %d comes after %d of that producer", b.id, p, value, offset, before)
		}
		m.last[owner] = serial
	}
	m.places[value] = int(offset)
	m.entries = append(m.entries, entry{epoch: epoch, value: value, chain: chain})
}

// lookAtRole checks a replica as the leader or follower that it is.
func (c *checker) lookAtRole(p *partitionTruth, b *broker) {
	d, hosted := b.rep.Describe(p.tp)
	m := p.mirror(b.id)
	if !hosted || d.TopicID != p.id {
		m.led = -1
		return
	}
	if !d.IsLeader {
		m.led = -1
		c.lookAtFollower(p, b, m, int(d.HighWatermark))
		return
	}
	if p.outdated {
		c.w.Fail("isr-by-controller", "broker %d leads %v in epoch %d by the state of a backup", b.id, p, d.LeaderEpoch)
	}
	if other, seen := p.leaders[d.LeaderEpoch]; seen && other != b.id {
		c.w.Fail("one-leader-per-epoch", "brokers %d and %d lead %v in epoch %d", other, b.id, p, d.LeaderEpoch)
	}
	p.leaders[d.LeaderEpoch] = b.id
	if m.led == b.incarnation && d.HighWatermark < m.hw {
		c.w.Fail("hw-goes-back", "leader %d of %v, epoch %d: from %d to %d", b.id, p, d.LeaderEpoch, m.hw, d.HighWatermark)
	}
	least := min(c.w.config.minISROf(p.tp.Topic), len(d.Replicas))
	leadsTooFew := m.led == b.incarnation && len(d.ISR) < least && !p.deleting
	if leadsTooFew && d.HighWatermark > m.hw {
		c.w.Fail("below-min-isr", "leader %d of %v, epoch %d: the high watermark goes from %d to %d with the ISR %v; %d must be in it",
			b.id, p, d.LeaderEpoch, m.hw, d.HighWatermark, d.ISR, least)
	}
	awaits := int(d.PartitionEpoch) < len(p.states) && p.states[max(d.PartitionEpoch, 0)].Eligible.Silent // as in Kafka's ISR
	if leadsTooFew && !awaits && p.data && len(m.entries) > m.ledEnd && !c.corrupted(b) {
		c.w.Fail("below-min-isr", "leader %d of %v, epoch %d: takes records at %d with the ISR %v; %d must be in it",
			b.id, p, d.LeaderEpoch, m.ledEnd, d.ISR, least)
	}
	m.led, m.hw, m.ledEnd = b.incarnation, d.HighWatermark, len(m.entries)
	if p.deleting {
		return
	}
	// This includes an epoch without a record: without its start, a later leader could not find
	// where logs diverge.
	if log := p.logOf(b); log != nil && log.Failed() == nil && !c.corrupted(b) && log.LatestEpoch() != d.LeaderEpoch && !b.heldEmpty(log) {
		c.w.Fail("epoch-cache", "leader %d of %v in epoch %d has noted %d as its latest", b.id, p, d.LeaderEpoch, log.LatestEpoch())
	}
	if int(d.PartitionEpoch) >= len(p.states) || d.PartitionEpoch < 0 {
		c.w.Fail("isr-by-controller", "leader %d of %v has partition epoch %d, which was never written", b.id, p, d.PartitionEpoch)
	}
	if written := p.states[d.PartitionEpoch]; !slices.Equal(written.ISR, d.ISR) {
		c.w.Fail("isr-by-controller", "leader %d of %v has ISR %v at partition epoch %d; written was %v", b.id, p, d.ISR, d.PartitionEpoch, written.ISR)
	}
	c.noteCommitted(p, b, m, int(d.HighWatermark))
	state := p.state()
	if state.Leader != b.id || state.LeaderEpoch != d.LeaderEpoch {
		return
	}
	if b.corrupted && len(m.entries) < int(d.HighWatermark) {
		return // part of its log cannot be read until it is repaired
	}
	for _, id := range slices.Concat(state.ISR, p.eligibleWithoutRestart(c.w)) {
		other := p.mirror(id)
		if c.w.brokers[id-1].lostData || c.w.brokers[id-1].corrupted || d.HighWatermark == 0 {
			continue
		}
		if len(other.entries) < int(d.HighWatermark) || other.entries[d.HighWatermark-1].chain != m.entries[d.HighWatermark-1].chain {
			c.w.Fail("hw-beyond-isr", "leader %d of %v, epoch %d, has high watermark %d; broker %d of the ISR %v has %d records",
				b.id, p, d.LeaderEpoch, d.HighWatermark, id, state.ISR, len(other.entries))
		}
	}
}

// lookAtFollower checks that records below a follower's high watermark are committed, because
// readers see them.
func (c *checker) lookAtFollower(p *partitionTruth, b *broker, m *mirror, hw int) {
	if p.deleting || b.lostData {
		return
	}
	if b.offline(p.tp) {
		return // it serves nothing, and the mirror may lack a truncation
	}
	if hw > len(m.entries) && !c.corrupted(b) {
		c.w.Fail("hw-beyond-log", "follower %d of %v has high watermark %d and %d records", b.id, p, hw, len(m.entries))
	}
	if hw = min(hw, len(m.entries)); hw == 0 {
		return
	}
	if slices.ContainsFunc(p.replicas, func(id cluster.BrokerID) bool { return c.w.brokers[id-1].corrupted }) {
		return // a leader whose log cannot be read here may have committed them
	}
	if hw > len(p.ledger) || m.entries[hw-1].chain != p.ledger[hw-1].chain {
		c.w.Fail("hw-beyond-commit", "follower %d of %v has high watermark %d; %d records are committed, and not all of its below that",
			b.id, p, hw, len(p.ledger))
	}
}

// noteCommitted adds the records below a leader's high watermark to the ledger.
func (c *checker) noteCommitted(p *partitionTruth, b *broker, m *mirror, hw int) {
	if hw > len(m.entries) {
		if c.corrupted(b) || b.offline(p.tp) {
			m, hw = p.better(b, m, hw)
		} else {
			c.w.Fail("hw-beyond-isr", "leader %d of %v has high watermark %d and %d records", b.id, p, hw, len(m.entries))
		}
	}
	common := min(hw, len(p.ledger))
	if common > 0 && m.entries[common-1].chain != p.ledger[common-1].chain {
		c.w.Fail("committed-lost", "leader %d of %v has other committed records below %d than were committed before", b.id, p, common)
	}
	if hw > len(p.ledger) {
		for _, e := range m.entries[len(p.ledger):hw] {
			p.ledger = append(p.ledger, e)
			if p.data {
				p.newest[ownerOf(e.value)] = serialOf(e.value)
			}
		}
		p.shown = slices.DeleteFunc(p.shown, func(r shownRecord) bool {
			if int(r.offset) < hw {
				c.checkShown(p, r)
			}
			return int(r.offset) < hw
		})
		switch p.tp.Topic {
		case group.Topic:
			c.groups.committed(p)
		case txn.Topic, transactional:
			c.transactions.committed(p)
		case cluster.RemoteMetadataTopic:
			c.copiesRecorded(p, b, common)
		}
	}
}

// better finds a replica that has records which a broker's log can no longer show. If there is none,
// it returns how many records that log can show.
func (p *partitionTruth) better(b *broker, m *mirror, hw int) (*mirror, int) {
	n, log := len(m.entries), p.logOf(b)
	for _, other := range p.mirrors {
		extends := other != nil && len(other.entries) >= hw && (n == 0 || other.entries[n-1].chain == m.entries[n-1].chain)
		if extends && (log == nil || log.Failed() != nil || log.EpochForOffset(cluster.Offset(hw-1)) == other.entries[hw-1].epoch) {
			return other, hw
		}
	}
	return m, n
}

// holds reports whether a replica has everything committed.
func (p *partitionTruth) holds(id cluster.BrokerID) bool {
	m, n := p.mirror(id), len(p.ledger)
	return n == 0 || len(m.entries) >= n && m.entries[n-1].chain == p.ledger[n-1].chain
}

// treeChanged looks at the nodes that an entry has changed.
func (c *checker) treeChanged(events []znode.Event) {
	for _, event := range events {
		if event.Type == jute.EventChildrenChanged {
			continue
		}
		if event.Path == registry.PathStandby {
			c.w.sites.roleWritten(c.w)
		}
		if topic, ok := registry.TopicOfPath(event.Path); ok {
			if event.Type == jute.EventDeleted {
				c.topicGone(topic)
			} else {
				c.assignmentWritten(topic, event.Path)
			}
		}
		if topic, ok := strings.CutPrefix(event.Path, registry.PathDeleteTopics+"/"); ok && event.Type != jute.EventDeleted {
			c.each(topic, func(p *partitionTruth) { p.deleting = true })
		}
	}
	for _, p := range c.parts {
		if p.gone {
			continue
		}
		path := registry.StatePath(p.tp)
		for _, event := range events {
			if event.Path == path && event.Type != jute.EventChildrenChanged && event.Type != jute.EventDeleted {
				c.stateWritten(p, path)
				break
			}
		}
	}
}

// each does something for the partitions of the topic that has this name now.
func (c *checker) each(topic string, do func(*partitionTruth)) {
	for _, p := range c.parts {
		if p.tp.Topic == topic && !p.gone {
			do(p)
		}
	}
}

func (c *checker) topicGone(topic string) {
	c.w.Trace("deleted", "topic %s", topic)
	c.each(topic, func(p *partitionTruth) {
		if !p.deleting {
			c.w.Fail("state-node", "the nodes of %v are deleted without a request", p)
		}
		p.gone = true
		delete(c.live, p.tp)
	})
}

func (c *checker) nodeAt(path string) (data []byte, stat jute.Stat) {
	body := jute.AppendBool(jute.AppendString(nil, path), false)
	reply, code, _ := c.w.ensemble.machine.HandleRead(jute.OpGetData, body, openAuth, 0)
	if code != jute.OK {
		c.w.Fail("state-node", "%s cannot be read: %v", path, code)
	}
	d := jute.NewDecoder(reply)
	data = slices.Clone(d.BufferView())
	stat.Decode(&d)
	return data, stat
}

func (c *checker) assignmentWritten(topic, path string) {
	data, _ := c.nodeAt(path)
	assignment, err := registry.DecodeTopic(topic, data)
	if err != nil {
		c.w.Fail("state-node", "%v", err)
	}
	c.w.Trace("assigned", "%s %s", topic, data)
	for number := range int32(len(assignment.Partitions)) {
		at := assignment.Partitions[number]
		tp := cluster.TopicPartition{Topic: topic, Partition: number}
		p := c.live[tp]
		if p == nil {
			p = c.newPart(tp, assignment.ID)
		}
		if p.id != assignment.ID {
			c.w.Fail("state-node", "%s changes the topic's id from %v to %v", path, p.id, assignment.ID)
		}
		c.reassigned(p, &at)
		p.replicas, p.moving = at.Replicas, at.Reassigning()
	}
}

// reassigned follows a reassignment from its beginning to its end.
func (c *checker) reassigned(p *partitionTruth, at *registry.Assignment) {
	target := at.Target()
	same := p.moving && slices.Equal(target, p.target)
	// A repeated cancellation drops the former targets at once, as the first one does if there is a leader.
	cancelled := slices.Equal(p.added, p.removed) && p.askedFor[fmt.Sprint(target)] > 1
	if same && !at.Reassigning() && !p.deleting && !cancelled {
		for _, id := range target {
			if !p.joined[id] && !c.mayLagForRoom(p, id) {
				c.w.Fail("reassignment-early", "the reassignment of %v to %v ends, and %d has not been in sync since it began", p, target, id)
			}
		}
	}
	if !same {
		p.target, p.joined = slices.Clone(target), map[cluster.BrokerID]bool{}
		p.added, p.removed = at.Adding, at.Removing
		if state := p.state(); state != nil {
			p.join(state.ISR)
		}
	}
}

// mayLagForRoom reports whether a reassignment may end without a replica: it was there before, and the simulator has
// filled its disk. The write that ended the reassignment must have kept the whole ISR, which has two members or more, and
// an added one for each removed replica.
func (c *checker) mayLagForRoom(p *partitionTruth, id cluster.BrokerID) bool {
	if len(p.states) < 2 || slices.Contains(p.added, id) || len(p.added) < len(p.removed) || !c.w.brokers[id-1].mayCountAsFull() {
		return false
	}
	isr := p.state().ISR
	return len(isr) >= 2 && slices.Equal(isr, p.states[len(p.states)-2].ISR) &&
		!slices.ContainsFunc(p.added, func(added cluster.BrokerID) bool { return !slices.Contains(isr, added) })
}

// dirClosed checks that a broker which has closed the partitions of a failed directory has answered
// the requests that waited for them.
func (c *checker) dirClosed(b *broker) {
	for _, request := range b.producing {
		for _, t := range request.Topics {
			for _, part := range t.Partitions {
				tp := cluster.TopicPartition{Topic: t.Topic, Partition: part.Partition}
				if log := b.logs.Get(tp); log != nil && log.Dir() == b.closedDir {
					c.w.Fail("waits-for-disk", "broker %d: a producer still waits for %v in %s, which has failed", b.id, tp, b.closedDir)
				}
			}
		}
	}
}

// join notes which brokers are in sync during a reassignment.
func (p *partitionTruth) join(isr []cluster.BrokerID) {
	for _, id := range isr {
		if p.joined != nil {
			p.joined[id] = true
		}
	}
}

func (c *checker) stateWritten(p *partitionTruth, path string) {
	data, stat := c.nodeAt(path)
	state, err := registry.DecodePartitionState(p.tp, data, stat.Version)
	if err != nil {
		c.w.Fail("state-node", "%v", err)
	}
	c.w.Trace("state", "%v: %s version %d", p, data, stat.Version)
	before, writes := p.state(), 0
	if before != nil {
		writes = int(before.PartitionEpoch) + 1
	}
	switch {
	case c.writer != c.epoch || state.ControllerEpoch != c.epoch:
		c.w.Fail("isr-by-controller", "%s was written in epoch %d as of controller epoch %d; the controller's epoch is %d",
			path, c.writer, state.ControllerEpoch, c.epoch)
	case int(stat.Version) != writes:
		c.w.Fail("state-node", "%s has version %d after %d writes", path, stat.Version, writes)
	case len(state.ISR) == 0 || state.Leader >= 0 && !slices.Contains(state.ISR, state.Leader):
		c.w.Fail("state-node", "%s: leader %d is not in the ISR %v", path, state.Leader, state.ISR)
	case before != nil && (state.LeaderEpoch < before.LeaderEpoch || state.Leader != before.Leader && state.LeaderEpoch == before.LeaderEpoch):
		c.w.Fail("state-node", "%s: from leader %d epoch %d to leader %d epoch %d", path, before.Leader, before.LeaderEpoch, state.Leader, state.LeaderEpoch)
	}
	p.join(state.ISR)
	p.fromBackup = p.outdated
	if state.Leader >= 0 && c.w.brokers[state.Leader-1].hasRegisteredBy(state.AsOf) { // not a registration from a backup
		p.outdated = false
	}
	if !p.deleting && !p.outdated {
		c.checkISR(p, before, &state)
	}
	if state.Leader < 0 && (before == nil || before.Leader >= 0) {
		p.leaderlessSince = c.w.Now()
	}
	state.PartitionEpoch = cluster.PartitionEpoch(stat.Version)
	p.states = append(p.states, state)
}

// controllerElected: a broker has written the next controller epoch. If it has deposed a controller, that
// process must be dead, or reported as silent.
func (c *checker) controllerElected(winner *zkSession, written string, deposes bool) {
	id := winner.broker.id
	if written != fmt.Sprint(c.epoch+1) {
		c.w.Fail("isr-by-controller", "broker %d is elected controller in epoch %s after %d", id, written, c.epoch)
	}
	if deposes {
		if c.controller.connected() && !c.w.reportedSilent(c.controller.broker.id) {
			c.w.Fail("live-controller", "broker %d deposes controller %d of epoch %d, which is alive", id, c.controller.broker.id, c.epoch)
		}
		c.deposed++
	}
	c.epoch, c.controller = c.epoch+1, winner
	c.w.Trace("elected", "broker %d controller, epoch %d", id, c.epoch)
}

func (c *checker) sessionEnded(id jute.SessionID) {
	if left := c.w.ensemble.machine.Ephemerals(id, "/"); len(left) > 0 {
		c.w.Fail("session-life", "session 0x%x has ended and left %v", id, left)
	}
}

// started checks a broker after its start: its disk is read with the first step. A log that is
// shorter than before a kill has lost data that the page cache keeps.
func (c *checker) started(b *broker) {
	if c.w.sites != nil || c.w.config.losesRecords {
		return
	}
	for _, p := range c.parts {
		m := p.mirror(b.id)
		if b.offline(p.tp) { // data on the dead disk stays there, unless the broker lost power
			if b.lostData {
				p.mirrors[b.id] = newMirror()
			}
			p.mirror(b.id).led = -1
			continue
		}
		log := p.logOf(b)
		end := 0
		if log != nil {
			end = int(log.EndOffset())
		}
		// If only a restored ensemble has it in the ISR, its records need not be synced.
		state := p.state()
		inSync := !p.outdated && state != nil && slices.Contains(state.ISR, b.id)
		excused := b.lostData || b.corrupted || p.deleting
		if inSync && !excused && end < len(m.entries) && end < len(p.ledger) {
			c.w.Fail("committed-lost", "broker %d was killed with %d records of %v, %d committed, and finds %d", b.id, len(m.entries), p, len(p.ledger), end)
		}
		// Everything is read again: what recovery made of the files is to be seen.
		p.mirrors[b.id] = newMirror()
		p.mirrors[b.id].led = -1
		if log != nil && log.Failed() == nil {
			c.refresh(p, b, log)
			c.lookInside(p, b, log, p.mirror(b.id))
		}
	}
	c.settleLostData(b)
}

// settleLostData forgets that a broker lost power when it has the committed records of each partition
// that counts it in sync.
func (c *checker) settleLostData(b *broker) {
	if b.lostData && !slices.ContainsFunc(c.parts, func(p *partitionTruth) bool {
		return p.state() != nil && !p.deleting && slices.Contains(p.state().ISR, b.id) && (!p.holds(b.id) || b.lostDataSince(p.state()))
	}) {
		b.lostData = false
	}
}

func (c *checker) died(b *broker) {
	for _, p := range c.parts {
		p.mirror(b.id).led = -1
	}
}

// counted reports whether a broker is in the ISR of a partition, which relies on its data. With
// byLeader, only partitions with a leader count.
func (c *checker) counted(id cluster.BrokerID, byLeader bool) bool {
	return slices.ContainsFunc(c.parts, func(p *partitionTruth) bool {
		state := p.state()
		return state != nil && !p.deleting && (state.Leader >= 0 || !byLeader) && slices.Contains(state.ISR, id)
	})
}

// fragile reports whether a broker that has lost power or data is still in an ISR. Until it has
// left, there are no other faults: Kafka's default durability does not survive two such failures.
func (c *checker) fragile() bool {
	return c.anyCorrupted() || slices.ContainsFunc(c.w.brokers, func(b *broker) bool { return b.lostData && c.counted(b.id, false) })
}

// anyCorrupted: some broker's files are damaged and not whole again.
func (c *checker) anyCorrupted() bool {
	return slices.ContainsFunc(c.w.brokers, (*broker).hasNeededDamage)
}

// mayLosePower: nothing that counts can be lost with the broker's power.
func (c *checker) mayLosePower(b *broker) bool { return c.w.config.durable || c.mayBeDamaged(b) }

// mayBeDamaged: another member of each ISR that the broker is in has everything, is up and will
// stay so. A member that has registered since the state was decided does not count: the controller
// may elect the broker over it, whose log is longer, and then no replica has a copy of the damage.
func (c *checker) mayBeDamaged(b *broker) bool {
	if c.fragile() || c.w.ensemble.sessions[b.session] == nil && b.session != 0 {
		return false
	}
	for _, p := range c.parts {
		state := p.state()
		if p.deleting {
			continue
		}
		if state == nil {
			return false
		}
		if !slices.Contains(state.ISR, b.id) {
			if p.outdated {
				return false // the ISR is that of a backup, and the broker may have the only copy
			}
			continue
		}
		if !slices.ContainsFunc(state.ISR, func(id cluster.BrokerID) bool {
			other := c.w.brokers[id-1]
			soundDisk := other.keepsRecords() && !other.corrupted
			runs := other.registered && other.epoch <= state.AsOf && !other.paused && !other.expired
			return other != b && soundDisk && runs && p.holds(id) && !c.w.network.isolated(node(id))
		}) {
			return false
		}
	}
	return true
}

// mayBeChosen: a partition has no leader, and the furthest log may be the broker's, also if it is
// not in the ISR. The controller has perhaps decided so already.
func (c *checker) mayBeChosen(b *broker) bool {
	return slices.ContainsFunc(c.parts, func(p *partitionTruth) bool {
		return !p.deleting && p.state() != nil && p.state().Leader < 0 && slices.Contains(p.replicas, b.id)
	})
}

// ackLeaves checks a broker's right at the moment it acknowledges.
func (c *checker) ackLeaves(b *broker, tp cluster.TopicPartition) {
	if b.offline(tp) {
		c.w.Fail("ack-without-right", "broker %d acknowledges for %v after it has given its disk up", b.id, tp)
	}
	if b.lossSeen && b.named[tp] <= b.lostEpoch {
		c.w.Fail("ack-without-right", "broker %d acknowledges for %v; it knows that its session is lost and was not named leader since", b.id, tp)
	}
	if b.unconfirmed {
		c.w.Fail("ack-without-right", "broker %d acknowledges for %v after a pause, before its session is confirmed", b.id, tp)
	}
}

// acknowledged: the records of a batch are committed from an offset on, in the topic of that
// name that the broker had when it said so.
func (c *checker) acknowledged(client *client, b *batch, by cluster.BrokerID, id cluster.TopicID, first cluster.Offset) {
	p := c.partOf(client.tp, id)
	if p == nil {
		c.w.Fail("ack-uncommitted", "broker %d acknowledged %v for a topic %v that there has never been", by, b.values, id)
	}
	if p.deleting {
		return
	}
	c.w.Trace("acked", "client %d batch %d by broker %d at %d", client.node, b.sequence, by, first)
	for i, value := range b.values {
		at := int(first) + i
		if at >= len(p.ledger) && c.w.brokers[by-1].corrupted { // records after damage cannot be read yet
			p.shown = append(p.shown, shownRecord{by, cluster.Offset(at), value, "ack-uncommitted"})
			continue
		}
		if at >= len(p.ledger) || at < 0 {
			c.w.Fail("ack-uncommitted", "%s was acknowledged by broker %d at %d; %d records are committed", value, by, at, len(p.ledger))
		} else if p.ledger[at].value != value {
			c.w.Fail("ack-uncommitted", "%s was acknowledged by broker %d at %d, where %s is committed", value, by, at, p.ledger[at].value)
		}
	}
}

// producerRefused checks an error after which a producer cannot continue. The error is right if an
// old attempt, late on an earlier connection, has overtaken an earlier batch.
func (c *checker) producerRefused(client *client, b *batch, by cluster.BrokerID, err error) {
	p := c.live[client.tp]
	if p == nil || p.deleting {
		client.stuck = true
		return
	}
	m := p.mirror(by)
	values := b.values
	if _, stored := m.places[values[0]]; !stored {
		last := ""
		for i := len(m.entries) - 1; i >= 0 && last == ""; i-- {
			if ownerOf(m.entries[i].value) == int(client.node) {
				last = m.entries[i].value
			}
		}
		if last == "" || serialOf(last)+1 == serialOf(values[0]) {
			c.w.Fail("producer-forgotten", "broker %d refuses batch %d of client %d (%v), whose last record there is %q: %v",
				by, b.sequence, client.node, values, last, err)
		}
	}
	c.w.Trace("stuck", "client %d batch %d: %v", client.node, b.sequence, err)
	client.stuck = true
}

// wasRead: a reader was shown a record, of the topic that the broker had then.
func (c *checker) wasRead(tp cluster.TopicPartition, id cluster.TopicID, from cluster.BrokerID, offset cluster.Offset, value string) {
	p := c.partOf(tp, id)
	if p == nil {
		c.w.Fail("reader-goes-on", "broker %d showed %s at offset %d of %v for a topic %v that there has never been", from, value, offset, tp, id)
	}
	if int(offset) >= len(p.ledger) && c.w.brokers[from-1].corrupted {
		p.shown = append(p.shown, shownRecord{from, offset, value, "reader-goes-on"})
		return
	}
	c.checkShown(p, shownRecord{from, offset, value, "reader-goes-on"})
}

// shownRecord is a record that a broker has shown to a reader, or acknowledged.
type shownRecord struct {
	by        cluster.BrokerID
	offset    cluster.Offset
	value     string
	invariant string // that is broken if the record is not committed
}

// checkShown fails unless the record is committed.
func (c *checker) checkShown(p *partitionTruth, r shownRecord) {
	if !p.deleting && (int(r.offset) >= len(p.ledger) || p.ledger[r.offset].value != r.value) {
		c.w.Fail(r.invariant, "broker %d vouched for %s at offset %d of %v, which is not committed there", r.by, r.value, r.offset, p.tp)
	}
}

// settled: nothing is left to do after the faults are over.
func (w *world) settled() bool {
	if !w.allProduced() {
		return false
	}
	for _, client := range w.clients {
		if p := w.check.live[client.tp]; p != nil && !client.producer && int(client.position) < len(p.ledger) {
			return false
		}
	}
	for _, p := range w.check.parts {
		if p.gone {
			continue
		}
		state := p.state()
		online := slices.DeleteFunc(slices.Clone(p.replicas), func(id cluster.BrokerID) bool { return w.brokers[id-1].offline(p.tp) })
		if state == nil || !slices.Contains(online, state.Leader) || len(state.ISR) != len(online) || p.moving || p.deleting {
			return false
		}
		length := len(p.mirror(state.Leader).entries)
		if length != len(p.ledger) {
			return false
		}
		for _, id := range online {
			if b := w.brokers[id-1]; !b.registered || b.paused || b.hasNeededDamage() || len(p.mirror(id).entries) != length {
				return false
			}
			// A follower that does not learn the high watermark shows its readers too few records.
			if d, _ := w.brokers[id-1].rep.Describe(p.tp); int(d.HighWatermark) != length {
				return false
			}
			if p.logOf(w.brokers[id-1]) == nil {
				return false
			}
		}
	}
	return (w.members == nil || w.check.groups.settled()) && w.check.transactions.settled() && w.consumersSettled()
}

// final is the look at the end, when the faults are over and everything had time.
func (c *checker) final() {
	c.w.ensemble.compare()
	c.transactions.final()
	if !c.w.settled() {
		for _, p := range c.parts {
			for _, b := range c.w.brokers {
				if b.rep != nil {
					d, _ := b.rep.Describe(p.tp)
					image := b.meta.Image()
					c.w.Trace("stuck", "broker %d: registered %v, controller %v (knows %d), sees %v, %+v", b.id, b.registered, b.controls(),
						image.ControllerID(), image.Brokers(), d)
				}
			}
			c.w.Trace("stuck", "%v (deleting %v, gone %v): %+v, %d committed", p, p.deleting, p.gone, p.state(), len(p.ledger))
		}
		for _, client := range c.w.clients {
			c.w.Trace("stuck", "client %d: leader %d epoch %d window %d position %d waiting %v",
				client.node, client.leader, client.epoch, len(client.window), client.position, client.waiting)
		}
		c.w.Fail("no-convergence", "20 s after the last fault something is still missing (the trace says what)")
	}
	for _, p := range c.parts {
		if p.gone {
			continue
		}
		for _, r := range p.shown {
			c.checkShown(p, r)
		}
		for _, id := range p.replicas {
			if c.w.brokers[id-1].offline(p.tp) {
				continue
			}
			if !p.holds(id) {
				c.w.Fail("committed-lost", "broker %d does not have all of %v in the end", id, p)
			}
			b := c.w.brokers[id-1]
			c.lookInside(p, b, p.logOf(b), p.mirror(id))
		}
	}
}
