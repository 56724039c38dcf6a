package consumer

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/group/records"
)

// Image is what the log has of a group, while it is read.
type Image struct {
	group   *records.ConsumerGroup // nil: the group does not exist, or was deleted
	groupMs int64                  // the timestamp of that record
	target  records.TargetEpoch
	members map[string]*memberImage
	regexes map[string]*records.Regex
	records int // read so far
	// live has the records that no tombstone has deleted, and whether Kafka 4 counts them: it forgets them at
	// every record of a classic group.
	live map[recordName]bool
}

type memberImage struct {
	subscription *records.ConsumerMember
	current      records.CurrentMember
	target       records.TargetMember
	at           int // the place of current in the log
}

// Replay takes the next record of the group.
func (i *Image) Replay(key *records.Key, value []byte, timestampMs int64) error {
	i.records++
	if i.live == nil {
		i.live = map[recordName]bool{}
	}
	name := recordName{key.Kind, key.Name}
	if i.live[name] = true; value == nil {
		delete(i.live, name)
	}
	switch key.Kind {
	case records.ConsumerGroupKey:
		i.group, i.groupMs = nil, timestampMs
		if value != nil {
			i.group = &records.ConsumerGroup{}
			return records.Decode(value, i.group)
		}
	case records.TargetEpochKey:
		i.target = records.TargetEpoch{}
		return decode(value, &i.target)
	case records.ConsumerMemberKey:
		if value == nil {
			delete(i.members, key.Name)
			return nil
		}
		m := i.member(key.Name)
		m.subscription = &records.ConsumerMember{}
		return records.Decode(value, m.subscription)
	case records.CurrentMemberKey:
		m := i.member(key.Name)
		m.current, m.at = records.CurrentMember{}, i.records
		return decode(value, &m.current)
	case records.TargetMemberKey:
		m := i.member(key.Name)
		m.target = records.TargetMember{}
		return decode(value, &m.target)
	case records.RegexKey:
		delete(i.regexes, key.Name)
		if value == nil {
			return nil
		}
		if i.regexes == nil {
			i.regexes = map[string]*records.Regex{}
		}
		i.regexes[key.Name] = &records.Regex{}
		return records.Decode(value, i.regexes[key.Name])
	}
	return nil
}

// ReplayClassic takes the next record of the classic group with the same id. A value ends this group. A
// tombstone does not: some logs have it after the records of the group that continues the classic one.
func (i *Image) ReplayClassic(value []byte) {
	for name := range i.live { // any order: each is independent
		i.live[name] = false
	}
	if value != nil {
		*i = Image{live: i.live}
	}
}

// decode reads a value, unless the record is a tombstone.
func decode(value []byte, m records.Message) error {
	if value == nil {
		return nil
	}
	return records.Decode(value, m)
}

func (i *Image) member(id string) *memberImage {
	if i.members == nil {
		i.members = map[string]*memberImage{}
	}
	if i.members[id] == nil {
		i.members[id] = &memberImage{}
	}
	return i.members[id]
}

// Exists reports whether the log has such a group.
func (i *Image) Exists() bool { return i.group != nil }

// Remains reports whether the log has any record of such a group.
func (i *Image) Remains() bool { return len(i.live) > 0 }

// Tombstones delete all that the log has under the group's id.
func (i *Image) Tombstones(id string) []Record {
	g := &Group{id: id, dead: true}
	i.noteAll(g)
	return recordsOf(g.takeChanges())
}

// noteAll makes the group's next flight write or delete every record that the log has.
func (i *Image) noteAll(g *Group) {
	g.journal.open()
	for _, name := range slices.SortedFunc(maps.Keys(i.live), func(a, b recordName) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name))
	}) {
		g.journal.note(name.kind, name.name)
	}
}

// Restore makes the group of an Image. The sessions of the members begin again.
//
// If Kafka 4 would find another group in the log, the group writes all its records again. classicRemains says
// that the log has a classic group of the same id, without a tombstone.
func (i *Image) Restore(id string, settings *Settings, table *offsets.Table, classicRemains bool, now time.Time) *Group {
	g := i.restore(id, settings, table, now)
	g.journal.loaded = true
	differs := classicRemains || len(g.journal.changed) > 0
	for name, counted := range i.live { // any order: one is enough
		differs = differs || !counted || g.content(name) == nil
	}
	if differs {
		for _, m := range g.members { // any order: the largest counts
			g.epoch = max(g.epoch, m.epoch)
		}
		g.epoch = max(g.epoch, g.targetEpoch) + 1 // the log may have a part of a later target
		i.noteAll(g)
		g.schedule(now)
	}
	return g
}

func (i *Image) restore(id string, settings *Settings, table *offsets.Table, now time.Time) *Group {
	g := New(id, settings, table)
	g.epoch, g.metadataHash, g.targetEpoch = i.group.Epoch, i.group.MetadataHash, i.target.Epoch
	g.lastLeft = time.UnixMilli(i.groupMs)
	ids := slices.SortedFunc(maps.Keys(i.members), func(a, b string) int {
		return cmp.Or(cmp.Compare(i.members[a].at, i.members[b].at), cmp.Compare(a, b))
	})
	for _, id := range ids {
		from := i.members[id]
		if from.subscription == nil {
			continue // what is left of a deleted member
		}
		m := from.restore(id)
		if given := m.assigned.where(func(one partition) bool { return g.owners[one] != nil }); len(given) > 0 {
			// The last coordinator died before it wrote that the owner had given them up. So it has not
			// told the new owner either.
			m.state, m.assigned = unreleased, m.assigned.without(given)
			g.journal.note(records.CurrentMemberKey, id)
		}
		m.session = now.Add(m.sessionTimeout(settings))
		if m.state == unrevoked {
			m.rebalance = now.Add(m.rebalanceTimeout())
		}
		g.add(m)
		g.schedule(m.session)
		g.schedule(m.rebalance)
		if expression := m.regex(); expression != "" && g.regexes[expression] == nil {
			r := &regex{}
			if found := i.regexes[expression]; found != nil {
				r.topics, r.searched = found.Topics, time.UnixMilli(found.TimestampMs)
			}
			g.regexes[expression] = r
		}
	}
	return g
}

func (i *memberImage) restore(id string) *member {
	return &member{
		id: id, subscription: *i.subscription, target: fromTopics(i.target.Partitions),
		epoch: i.current.Epoch, previousEpoch: i.current.PreviousEpoch, state: memberState(i.current.State),
		assigned: fromTopics(i.current.Assigned), revoking: fromTopics(i.current.Revoking),
	}
}
