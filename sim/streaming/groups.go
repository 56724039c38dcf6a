package streaming

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

// groupTruth is the true state of the groups: the committed records of their partitions, and the
// responses. What is written about a group in another one than its own partition does not count.
type groupTruth struct {
	c        *checker
	seen     map[cluster.TopicPartition]int            // committed records taken in
	offsets  map[offsetKey]*offsetPast                 // by group and partition
	until    map[int]time.Duration                     // when a commit may expire, by its id; without an entry, it does not
	metas    map[string][]groupMeta                    // committed metadata, by group
	joined   map[term]map[string]joined                // the last generation that a coordinator gave out
	owners   map[ownership]string                      // the member that got a partition
	commitTo map[int]cluster.TopicID                   // the topic that a coordinator had when it got a commit, by its id
	fenced   map[string]int32                          // earlier member ids of static members that have restarted, and the generation
	static   map[string]string                         // by group and instance, the member id given out last
	consumed map[cluster.TopicPartition]cluster.Offset // by the group's members, without a gap
	holders  map[cluster.TopicPartition]*consumer      // to which a coordinator gave a partition last
	office   cluster.LeaderEpoch                       // of the last coordinator that has answered a consumer
	worked   map[cluster.TopicPartition]cluster.Offset // how far consumers have come
}

type offsetKey struct {
	group string
	tp    cluster.TopicPartition
}

// offsetPast are the committed commits and deletions of one partition's offset, in order.
type offsetPast struct {
	at    []int // in the ledger
	ids   []int // of the commit; 0: a tombstone
	acked int   // place in the ledger of the latest that was acknowledged, -1: none
}

// groupMeta is a group's committed metadata record.
type groupMeta struct {
	at         int
	generation int32 // -1: the group was deleted
}

// term is a coordinator's time in office.
type term struct {
	broker      cluster.BrokerID
	incarnation int
	epoch       cluster.LeaderEpoch
}

type ownership struct {
	group      string
	life       int // of the group: it may be deleted and come again
	generation int32
	tp         cluster.TopicPartition
}

func newGroupTruth(c *checker) *groupTruth {
	return &groupTruth{
		c: c, seen: map[cluster.TopicPartition]int{}, offsets: map[offsetKey]*offsetPast{},
		until: map[int]time.Duration{}, metas: map[string][]groupMeta{}, joined: map[term]map[string]joined{},
		owners: map[ownership]string{}, commitTo: map[int]cluster.TopicID{}, fenced: map[string]int32{},
		static: map[string]string{}, consumed: map[cluster.TopicPartition]cluster.Offset{},
		holders: map[cluster.TopicPartition]*consumer{}, worked: map[cluster.TopicPartition]cluster.Offset{},
	}
}

// home is the partition that a group belongs to.
func (g *groupTruth) home(name string) *partitionTruth {
	return g.c.live[homeOf(group.Topic, name, g.c.w.config.offsetsPartitions)]
}

// homeOf returns the partition of an internal topic to which the state of a name belongs.
func homeOf(topic, name string, count int) cluster.TopicPartition {
	return cluster.TopicPartition{Topic: topic, Partition: cluster.InternalPartition(name, int32(count))}
}

// describeGroupRecord makes a group coordinator's record readable:
//
//	offset GROUP TOPIC PARTITION OFFSET ID, deleted GROUP TOPIC PARTITION,
//	group GROUP GENERATION, gone GROUP, consumer KIND GROUP NAME VALUE (of the consumer protocol),
//	and markers (describeMarker)
func describeGroupRecord(batch record.Batch, r *record.Record) string {
	if batch.Control() {
		return describeMarker(batch)
	}
	key, err := records.DecodeKey(r.Key)
	switch {
	case err != nil:
		return "unreadable"
	case key.Kind == records.GroupKey && r.Value == nil:
		return "gone " + key.Group
	case key.Kind == records.GroupKey:
		meta, err := records.DecodeGroup(r.Value)
		if err != nil {
			return "unreadable"
		}
		return fmt.Sprintf("group %s %d", key.Group, meta.Generation)
	case key.Kind != records.OffsetKey:
		return fmt.Sprintf("consumer %d %s %q %x", key.Kind, key.Group, key.Name, r.Value)
	case r.Value == nil:
		return fmt.Sprintf("deleted %s %s %d", key.Group, key.Topic, key.Partition)
	default:
		offset, err := records.DecodeOffset(r.Value)
		if err != nil {
			return "unreadable"
		}
		return fmt.Sprintf("offset %s %s %d %d %s", key.Group, key.Topic, key.Partition, offset.Offset, offset.Metadata)
	}
}

func (g *groupTruth) past(key offsetKey) *offsetPast {
	if g.offsets[key] == nil {
		g.offsets[key] = &offsetPast{acked: -1}
	}
	return g.offsets[key]
}

// committed reads the newly committed records of the coordinator.
func (g *groupTruth) committed(p *partitionTruth) {
	for ; g.seen[p.tp] < len(p.ledger); g.seen[p.tp]++ {
		at := g.seen[p.tp]
		fields := strings.Fields(p.ledger[at].value)
		number := func(i int) int {
			n, _ := strconv.Atoi(fields[i])
			return n
		}
		if len(fields) > 1 && g.home(fields[1]) != p {
			continue // it does not count there; other records than a group's are not followed
		}
		switch fields[0] {
		case "offset", "deleted":
			past := g.past(offsetKey{fields[1], cluster.TopicPartition{Topic: fields[2], Partition: int32(number(3))}})
			id := 0
			if fields[0] == "offset" {
				id = number(5)
			}
			past.at, past.ids = append(past.at, at), append(past.ids, id)
		case "group", "gone":
			generation := int32(-1)
			if fields[0] == "group" {
				generation = int32(number(2))
			}
			metas := g.metas[fields[1]]
			if n := len(metas); n > 0 && generation >= 0 && generation < metas[n-1].generation {
				g.c.w.Fail("generation-goes-back", "group %s: generation %d is committed at %d after %d", fields[1], generation, at, metas[n-1].generation)
			}
			g.metas[fields[1]] = append(metas, groupMeta{at, generation})
		case "commit", "abort", "consumer": // a transaction's marker; the consumer protocol
		default:
			g.c.w.Fail("state-node", "%v has a record at %d that cannot be read", p, at)
		}
	}
}

// peek reads a coordinator's log of a group in the middle of its step.
func (g *groupTruth) peek(b *broker, name string) {
	p := g.home(name)
	if log := p.logOf(b); log != nil && log.Failed() == nil {
		g.c.refresh(p, b, log)
		g.c.lookAtRole(p, b)
	}
}

// termOf is the term in which a broker answers for a group now; ok is false if it does not lead the
// group's partition.
func (g *groupTruth) termOf(b *broker, name string) (term, bool) {
	d, hosted := b.rep.Describe(g.home(name).tp)
	return term{b.id, b.incarnation, d.LeaderEpoch}, hosted && d.IsLeader
}

// joined is a generation that a coordinator announced, and the end of its log at that time. A
// tombstone after it ends the group; the next group with the name starts from the beginning.
type joined struct {
	generation int32
	behind     int
}

// joinAnswered: a coordinator gives out a generation.
func (g *groupTruth) joinAnswered(b *broker, name, instance, member string, generation int32) {
	t, ok := g.termOf(b, name)
	if !ok {
		return // it lost its partition with this very step
	}
	if g.joined[t] == nil {
		g.joined[t] = map[string]joined{}
	}
	g.peek(b, name)
	entries := g.home(name).mirror(b.id).entries
	gone := func(e entry) bool { return e.value == "gone "+name }
	if last := g.joined[t][name]; generation < last.generation && !slices.ContainsFunc(entries[min(last.behind, len(entries)):], gone) {
		g.c.w.Fail("generation-goes-back", "group %s: coordinator %d gives out generation %d after %d", name, b.id, generation, last.generation)
	}
	g.joined[t][name] = joined{generation, len(entries)}
	if instance != "" {
		if before := g.static[name+"/"+instance]; before != "" && before != member {
			g.fenced[before] = generation
		}
		g.static[name+"/"+instance] = member
	}
}

// deletedOn reports whether a coordinator's log has a tombstone after an offset, committed or not.
func (g *groupTruth) deletedOn(b *broker, key offsetKey, behind int) bool {
	g.peek(b, key.group)
	tombstone := fmt.Sprintf("deleted %s %s %d", key.group, key.tp.Topic, key.tp.Partition)
	entries := g.home(key.group).mirror(b.id).entries
	return behind < len(entries) && slices.ContainsFunc(entries[behind:], func(e entry) bool { return e.value == tombstone })
}

// given is the last generation that a coordinator gave out in this term.
func (g *groupTruth) given(b *broker, name string) int32 {
	t, ok := g.termOf(b, name)
	if !ok {
		return -1
	}
	return g.joined[t][name].generation
}

// syncAnswered: a member is given its partitions.
func (g *groupTruth) syncAnswered(b *broker, name, owner string, generation int32, assigned []cluster.TopicPartition) {
	g.peek(b, name)
	t, ok := g.termOf(b, name)
	if !ok {
		return
	}
	if !slices.ContainsFunc(g.metas[name], func(m groupMeta) bool { return m.generation == generation }) {
		// A coordinator goes by all that was in its log when it was elected.
		value := fmt.Sprintf("group %s %d", name, generation)
		if !slices.ContainsFunc(g.home(name).mirror(b.id).entries, func(e entry) bool { return e.value == value && e.epoch < t.epoch }) {
			g.c.w.Fail("commit-unreplicated",
				"group %s: coordinator %d gives out the assignment of generation %d, which is not committed", name, b.id, generation)
		}
		return
	}
	life := 0
	for _, meta := range g.metas[name] {
		if meta.generation < 0 {
			life++
		}
	}
	for _, tp := range assigned {
		o := ownership{name, life, generation, tp}
		if before := g.owners[o]; before != "" && before != owner {
			g.c.w.Fail("double-owner", "group %s, generation %d: %v belongs to %s and to %s", name, generation, tp, before, owner)
		}
		g.owners[o] = owner
	}
}

// memberServed: a heartbeat or a sync of a generation is answered without an error. given is the
// generation that the coordinator had given out when the request arrived.
func (g *groupTruth) memberServed(b *broker, what string, generation, given int32) {
	if generation < given {
		g.c.w.Fail("stale-generation", "coordinator %d takes a %s of generation %d; it had given out generation %d", b.id, what, generation, given)
	}
	// The coordinator learns at its next tick that it no longer leads.
	if log := b.logs.Get(g.home(memberGroup).tp); log != nil && log.Dir() == b.closedDir && g.c.w.Now() > b.closedDirAt+100*time.Millisecond {
		g.c.w.Fail("coordinates-without-disk", "broker %d takes a %s %v after the directory of its group has failed", b.id, what, g.c.w.Now()-b.closedDirAt)
	}
}

// commitAnswered: a commit is acknowledged. given is the generation that the coordinator had
// given out when the request arrived, fenced whether its sender had been replaced by then.
func (g *groupTruth) commitAnswered(b *broker, c *offsetCommit, given int32, fenced bool) {
	g.peek(b, c.key.group)
	past := g.past(c.key)
	i := slices.Index(past.ids, c.id)
	if i < 0 {
		g.c.w.Fail("commit-unreplicated", "group %s: coordinator %d acknowledges offset %d of %v (commit %d), which is not committed",
			c.key.group, b.id, c.offset, c.key.tp, c.id)
	}
	if c.generation >= 0 {
		newest := int32(0)
		for _, meta := range g.metas[c.key.group] {
			if meta.at < past.at[i] {
				newest = meta.generation
			}
		}
		if newest > c.generation {
			g.c.w.Fail("stale-commit", "group %s: commit %d of generation %d comes after generation %d", c.key.group, c.id, c.generation, newest)
		}
		if c.generation < given || fenced {
			g.c.w.Fail("stale-commit", "group %s: coordinator %d takes commit %d of generation %d from %s; it had given out generation %d (member fenced: %v)",
				c.key.group, b.id, c.id, c.generation, c.member, given, fenced)
		}
	}
	past.acked = max(past.acked, past.at[i])
	g.c.w.Trace("committed", "group %s %v offset %d commit %d", c.key.group, c.key.tp, c.offset, c.id)
}

// deleteAnswered: the deletion of an offset is acknowledged.
func (g *groupTruth) deleteAnswered(b *broker, key offsetKey, sent int) {
	g.peek(b, key.group)
	past := g.past(key)
	for i := len(past.at) - 1; i >= 0; i-- {
		if past.ids[i] == 0 {
			past.acked = max(past.acked, past.at[i])
			return
		}
		if past.at[i] < sent {
			return // there was nothing to delete
		}
	}
}

// bound is the oldest commit that a reader of an offset may get if it asks now.
func (g *groupTruth) bound(key offsetKey) int { return g.past(key).acked }

// fetched checks an offset that was read: id is its commit's, 0 if there is none. bound was taken
// when it was asked for.
func (g *groupTruth) fetched(b *broker, key offsetKey, offset int64, id, bound int) {
	past := g.past(key)
	for i := range past.at {
		until, expires := g.until[past.ids[i]]
		if past.at[i] >= bound && (past.ids[i] == id || id == 0 && expires && g.c.w.Now() >= until) {
			return
		}
	}
	if id == 0 {
		if bound < 0 || g.deletedOn(b, key, bound) {
			return
		}
	} else if !slices.Contains(past.ids, id) {
		return // on its way: it may be seen before it is committed, after a change of coordinators
	}
	g.c.w.Fail("commit-lost", "group %s: coordinator %d says offset %d (commit %d) for %v; the latest acknowledged one is %d",
		key.group, b.id, offset, id, key.tp, bound)
}

// fetchedDisposable checks the offset of a topic that can be deleted and created again: id is its commit's, 0 if
// there is none. Deletions may come before what was acknowledged.
func (g *groupTruth) fetchedDisposable(b *broker, tp cluster.TopicPartition, id int) {
	known := b.meta.Image().TopicID(tp.Topic)
	if p := g.c.live[tp]; p != nil && !p.deleting && p.id == known && id != 0 && g.commitTo[id] != known {
		g.c.w.Fail("offset-outlives-topic", "coordinator %d returns commit %d for %v; that was for topic %v, and this is %v",
			b.id, id, tp, g.commitTo[id], known)
	}
}

// settled: every member has its share and has read and committed everything.
func (g *groupTruth) settled() bool {
	w := g.c.w
	covered := map[cluster.TopicPartition]bool{}
	for _, m := range w.members {
		if !m.stable || m.generation != w.members[0].generation {
			return false
		}
		for _, tp := range m.assigned {
			if covered[tp] || int(m.positions[tp]) != len(g.c.live[tp].ledger) || m.committed[tp] != m.positions[tp] {
				return false
			}
			covered[tp] = true
		}
	}
	return len(covered) == w.config.partitions
}
