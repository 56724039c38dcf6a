package consumer

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/group/records"
)

// journal has the records that differ from the log. There is one flight at a time. Changes that are
// made in the meantime share the next one, together with those of a flight that failed. So the log
// never has a change without an earlier one on which it depends.
type journal struct {
	changed      []recordName // in the order of the changes
	noted        map[recordName]bool
	waiting      []answer      // for a flight with all changes until now
	pendingWrite *pendingWrite // nil: none is in progress

	// released are the partitions that a member may have given up since the last flight began. The log can
	// still name that member as their owner, so no other gets them: Kafka 4 does not load a partition with
	// two owners.
	released map[partition]bool
	opening  bool // from open until all records are durable
	// loaded is set from Restore until the first flight. The end of the log that was read may not be committed yet.
	loaded bool
}

// recordName names a record of the group. Its content follows from the group's state.
type recordName struct {
	kind records.KeyKind
	name string // see records.EncodeConsumerKey
}

func (j *journal) note(kind records.KeyKind, name string) {
	record := recordName{kind, name}
	if j.noted[record] {
		return
	}
	if j.noted == nil {
		j.noted = map[recordName]bool{}
	}
	j.noted[record] = true
	j.changed = append(j.changed, record)
}

// open makes the next flight replace whatever the log has under the group's id. The caller notes all records.
func (j *journal) open() {
	j.opening = true
	j.note(records.GroupKey, "")
	j.note(records.ConsumerGroupKey, "")
	j.note(records.TargetEpochKey, "")
}

func (j *journal) release(one partition) {
	if j.released == nil {
		j.released = map[partition]bool{}
	}
	j.released[one] = true
}

// releasing reports whether the log may still have an earlier owner of a partition.
func (j *journal) releasing(one partition) bool {
	return j.released[one] || j.pendingWrite != nil && j.pendingWrite.released[one]
}

// again notes changes whose write has failed, or may still fail.
func (j *journal) again(parts ...[]change) {
	for _, part := range parts {
		for i := range part {
			j.note(part[i].name.kind, part[i].name.name)
		}
	}
}

// pendingWrite is a set of changes that is being written, in parts.
type pendingWrite struct {
	parts    [][]change // the first one is being written
	answers  []answer
	released map[partition]bool // see journal
}

type change struct {
	name   recordName
	record Record
}

type answer struct {
	to     Token
	body   any
	refuse func(*kerr.Error) any // makes the answer in case of an error
}

// beforeNews makes an answer with a member's new epoch or partitions wait until what was loaded is committed. Any
// write shows that. Otherwise the next coordinator might not know of them.
func (j *journal) beforeNews(m *member) {
	if j.loaded {
		j.note(records.CurrentMemberKey, m.id)
	}
}

// finish ends an event. It answers when everything that the answer may show is durable.
func (g *Group) finish(to Token, body any, refuse func(*kerr.Error) any, out *Effects) {
	j := &g.journal
	switch {
	case to == nil:
	case len(j.changed) > 0:
		j.waiting = append(j.waiting, answer{to, body, refuse})
	case j.pendingWrite != nil:
		j.pendingWrite.answers = append(j.pendingWrite.answers, answer{to, body, refuse})
	default:
		out.Reply(to, body)
	}
	if j.pendingWrite == nil && len(j.changed) > 0 {
		g.startWrite(out)
	}
}

// startWrite writes what has changed.
func (g *Group) startWrite(out *Effects) {
	f := &pendingWrite{answers: g.journal.waiting, released: g.journal.released}
	g.journal.loaded = false
	size := 0
	headless := g.journal.noted[recordName{kind: records.GroupKey}] // the log would have no group after this part
	for changes := g.takeChanges(); len(changes) > 0; {
		unit := firstUnit(changes)
		added := 0
		for _, c := range unit {
			added += len(c.record.Key) + len(c.record.Value)
		}
		if len(f.parts) == 0 || size+added > g.settings.WriteBytes && !headless {
			f.parts, size = append(f.parts, nil), 0
		}
		last := len(f.parts) - 1
		f.parts[last], size = append(f.parts[last], unit...), size+added
		headless, changes = headless && unit[0].record.Value == nil, changes[len(unit):]
	}
	g.journal.pendingWrite, g.journal.waiting, g.journal.released = f, nil, nil
	g.writePart(out)
}

// firstUnit returns the first change, and those that must be in its batch: the tombstones of one member stay
// together. Otherwise the earlier ones could expire first, and Kafka 4 would refuse the last.
func firstUnit(changes []change) []change {
	count := 1
	for count < len(changes) && changes[0].deletesMember() && changes[count].deletesMember() &&
		changes[count].name.name == changes[0].name.name {
		count++
	}
	return changes[:count]
}

func (c *change) deletesMember() bool {
	return c.record.Value == nil && slices.Contains(ofMembers, c.name.kind)
}

// The order in which records are written. Kafka deletes a group only after its members, and a member
// only after its assignments. If a coordinator dies after some parts, the next one must compute the
// rest again: so the group's epoch comes before the target's, and members reach only a complete
// target.
//
// The classic group's tombstone comes first. Kafka 4 refuses every other record while it has a classic group,
// and at the tombstone it forgets the group, whatever its protocol. In an opening flight the group's own record
// follows those of its members: until then, the classic group counts for the next coordinator. The target's epoch
// still follows the group's, or compaction could leave an earlier group's tombstone without that of its target.
var (
	deletions = []records.KeyKind{
		records.GroupKey, records.CurrentMemberKey, records.TargetMemberKey, records.ConsumerMemberKey, records.RegexKey,
		records.TargetEpochKey, records.PartitionMetadataKey, records.ConsumerGroupKey,
	}
	updates = []records.KeyKind{
		records.ConsumerMemberKey, records.RegexKey, records.ConsumerGroupKey,
		records.TargetMemberKey, records.TargetEpochKey, records.CurrentMemberKey,
	}
)

func (j *journal) rank(c *change) int {
	switch {
	case c.record.Value == nil:
		return slices.Index(deletions, c.name.kind)
	case c.name.kind == records.ConsumerGroupKey && j.opening:
		return len(deletions) + len(updates)
	case c.name.kind == records.TargetEpochKey && j.opening:
		return len(deletions) + len(updates) + 1
	}
	return len(deletions) + slices.Index(updates, c.name.kind)
}

// takeChanges returns the records that differ from the log, in the order in which to write them.
func (g *Group) takeChanges() []change {
	names := g.journal.changed
	g.journal.changed, g.journal.noted = nil, nil
	changes := make([]change, len(names))
	for i, name := range names {
		changes[i] = change{name, Record{Key: records.EncodeConsumerKey(name.kind, g.id, name.name), Value: g.content(name)}}
	}
	slices.SortStableFunc(changes, func(a, b change) int {
		if a.deletesMember() && b.deletesMember() && a.name.name != b.name.name {
			return cmp.Compare(a.name.name, b.name.name) // see firstUnit
		}
		return cmp.Compare(g.journal.rank(&a), g.journal.rank(&b))
	})
	return changes
}

// dissolve ends the group, and returns the tombstones of all its records.
func (g *Group) dissolve(out *Effects) []change {
	g.journal.abandonWrite(out)
	for _, m := range g.inOrder() {
		g.drop(m)
		g.forgetRegex(m.regex())
	}
	for _, kind := range []records.KeyKind{records.TargetEpochKey, records.PartitionMetadataKey, records.ConsumerGroupKey} {
		g.journal.note(kind, "")
	}
	g.dead = true
	return g.takeChanges()
}

func recordsOf(changes []change) []Record {
	of := make([]Record, len(changes))
	for i := range changes {
		of[i] = changes[i].record
	}
	return of
}

func (g *Group) writePart(out *Effects) {
	f := g.journal.pendingWrite
	out.Write(Write{Records: recordsOf(f.parts[0]), Acknowledged: true, OnComplete: func(now time.Time, err error, out *Effects) {
		if g.journal.pendingWrite == f {
			g.partWritten(now, err, out)
		}
	}})
}

// partWritten is called when the first part of the flight is durable or has failed.
func (g *Group) partWritten(now time.Time, err error, out *Effects) {
	j := &g.journal
	f := j.pendingWrite
	if err == nil && len(f.parts) > 1 {
		f.parts = f.parts[1:]
		g.writePart(out)
		return
	}
	j.pendingWrite = nil
	for _, a := range f.answers {
		if err != nil {
			a.body = a.refuse(writeError(err))
		}
		out.Reply(a.to, a.body)
	}
	if err != nil {
		j.again(f.parts...)
		for one := range f.released { // any order: a set
			j.release(one)
		}
	}
	if j.opening = j.opening && err != nil; j.opening {
		g.schedule(now.Add(records.RewriteRetry)) // a group without members has no other events
	}
	if len(j.waiting) > 0 || err == nil && len(j.changed) > 0 {
		g.startWrite(out) // after a failure, it waits for the next event
	}
}

// abandonWrite ends the flight, because the group ends. All its changes are noted again: a part that is being
// written may fail. The clients that wait have to ask again.
func (j *journal) abandonWrite(out *Effects) {
	waiting := j.waiting
	if f := j.pendingWrite; f != nil {
		j.again(f.parts...)
		waiting = append(f.answers, waiting...)
	}
	j.pendingWrite, j.waiting = nil, nil
	for _, a := range waiting {
		out.Reply(a.to, a.refuse(kerr.CoordinatorNotAvailable))
	}
}

func writeError(err error) *kerr.Error {
	code := records.GroupError(err)
	if code == kerr.RebalanceInProgress { // of a timeout, for classic members
		return kerr.CoordinatorNotAvailable
	}
	return code
}

// content returns a record's value according to the group's state; nil deletes the record.
func (g *Group) content(record recordName) []byte {
	m := g.members[record.name]
	switch record.kind {
	case records.ConsumerGroupKey:
		if !g.dead {
			return records.Encode(&records.ConsumerGroup{Epoch: g.epoch, MetadataHash: g.metadataHash})
		}
	case records.TargetEpochKey:
		if !g.dead {
			return records.Encode(&records.TargetEpoch{Epoch: g.targetEpoch})
		}
	case records.ConsumerMemberKey:
		if m != nil {
			return records.Encode(&m.subscription)
		}
	case records.TargetMemberKey:
		if m != nil {
			return records.Encode(&records.TargetMember{Partitions: m.target.byTopic()})
		}
	case records.CurrentMemberKey:
		if m != nil {
			return records.Encode(&records.CurrentMember{
				Epoch: m.epoch, PreviousEpoch: m.previousEpoch, State: int8(m.state),
				Assigned: m.assigned.byTopic(), Revoking: m.revoking.byTopic(),
			})
		}
	case records.RegexKey:
		if r := g.regexes[record.name]; r != nil {
			return records.Encode(&records.Regex{Topics: r.topics, TimestampMs: r.searched.UnixMilli()})
		}
	}
	return nil
}
