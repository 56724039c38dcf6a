// Package kafka4 reports whether Apache Kafka 4 can load a partition of __consumer_offsets. Kafka's coordinator
// checks the order of a group's records while it replays them (GroupMetadataManager.replay of 4.2). After one
// record that it refuses, it serves no group of the partition. Later records do not help; only compaction does.
//
// The package is deterministic. It reads batches, and keeps the members of groups and the keys of some offsets.
package kafka4

import (
	"encoding/binary"
	"fmt"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

// decompressedBytesMax bounds one batch; Kafka's default for a batch is 1 MiB.
const decompressedBytesMax = 64 << 20

// Refusal is a record at which Kafka 4 stops.
type Refusal struct {
	Offset cluster.Offset
	Group  string
	Reason string
}

func (r *Refusal) Error() string {
	return fmt.Sprintf("the record at offset %d, of the group %q, %s", r.Offset, r.Group, r.Reason)
}

// Loader replays a partition from its start. The zero value is ready.
type Loader struct {
	// classic says of each classic group with a record whether it has had members. The others give way to any record of
	// the consumer protocol, as the simple ones do. A group is in only one of these three.
	classic   map[string]bool
	simple    simpleGroups
	consumers map[string]*group
}

type group struct {
	members       map[string]*records.CurrentMember
	targets       map[string]bool
	targetDeleted bool
	epochs        map[partition]int32 // of their owners
}

type partition struct {
	topic  cluster.TopicID
	number int32
}

// deletedEpoch is the epoch of a member whose current assignment was deleted.
const deletedEpoch = -1

// Batch takes the next batch. The error is a *Refusal, or says that the batch cannot be read.
func (l *Loader) Batch(batch record.Batch) error {
	if batch.Control() {
		if marker, known, err := batch.Marker(); known && err == nil {
			l.simple.endTransaction(batch.ProducerID(), marker.Type == record.Commit)
		}
		return nil
	}
	producer := noTransaction
	if batch.Transactional() {
		producer = batch.ProducerID()
	}
	for r, err := range batch.Records(decompressedBytesMax) {
		if err != nil {
			return fmt.Errorf("batch at offset %d: %w", batch.BaseOffset(), err)
		}
		if err := l.replay(r.Offset, r.Key, r.Value, producer); err != nil {
			return err
		}
	}
	return nil
}

// Record takes the next record, which is not part of a transaction. The error is a *Refusal.
func (l *Loader) Record(offset cluster.Offset, rawKey, value []byte) error {
	return l.replay(offset, rawKey, value, noTransaction)
}

// Prune forgets the simple groups that have no offsets left. Kafka keeps those until the end of its replay, so a caller that
// follows a log calls Prune at the log's end.
func (l *Loader) Prune() { l.simple.prune() }

func (l *Loader) replay(offset cluster.Offset, rawKey, value []byte, producer int64) error {
	if l.classic == nil {
		l.classic, l.consumers = map[string]bool{}, map[string]*group{}
	}
	if id, isOffset := groupOfOffset(rawKey); isOffset {
		switch _, known := l.classic[string(id)]; {
		case known, l.consumers[string(id)] != nil:
		case value == nil:
			l.simple.remove(string(id), string(partitionOfOffset(rawKey, id)))
		default:
			l.simple.commit(id, partitionOfOffset(rawKey, id), producer)
		}
		return nil
	}
	key, err := records.DecodeKey(rawKey)
	reason := ""
	switch {
	case err != nil, key.Kind == records.OtherKey:
	case key.Kind == records.GroupKey:
		err = l.replayClassic(key.Group, value)
	default:
		reason, err = l.replayConsumer(&key, value)
	}
	if err != nil {
		reason = "cannot be read: " + err.Error()
	}
	if reason != "" {
		return &Refusal{offset, key.Group, reason}
	}
	return nil
}

// groupOfOffset takes no memory, because nearly all records are committed offsets.
func groupOfOffset(key []byte) (id []byte, isOffset bool) {
	if len(key) < 4 || binary.BigEndian.Uint16(key) > uint16(records.OffsetKey) {
		return nil, false
	}
	return key[4:min(len(key), 4+int(binary.BigEndian.Uint16(key[2:])))], true
}

// partitionOfOffset returns the rest of the key: the topic and the number.
func partitionOfOffset(key, id []byte) []byte { return key[4+len(id):] }

func (l *Loader) replayClassic(id string, value []byte) error {
	delete(l.simple.groups, id)
	delete(l.consumers, id)
	delete(l.classic, id)
	if value == nil {
		return nil
	}
	metadata, err := records.DecodeGroup(value)
	if err == nil {
		l.classic[id] = metadata.ProtocolType != "" || len(metadata.Members) > 0
	}
	return err
}

func (l *Loader) replayConsumer(key *records.Key, value []byte) (reason string, err error) {
	g := l.consumers[key.Group]
	hadMembers, isClassic := l.classic[key.Group]
	switch {
	case hadMembers:
		return "is of the consumer protocol, and the classic group has no tombstone before it", nil
	case g == nil && value == nil && !isClassic && l.simple.groups[key.Group] == nil:
		return "", nil
	case g == nil:
		g = &group{members: map[string]*records.CurrentMember{}, targets: map[string]bool{}, epochs: map[partition]int32{}}
		l.consumers[key.Group] = g
		delete(l.classic, key.Group)
		delete(l.simple.groups, key.Group)
	}
	if value == nil {
		if key.Kind == records.ConsumerGroupKey {
			delete(l.consumers, key.Group)
		}
		return g.remove(key), nil
	}
	switch key.Kind {
	case records.ConsumerMemberKey:
		m := g.members[key.Name]
		if m == nil {
			m = &records.CurrentMember{}
		}
		return g.update(key.Name, m), nil
	case records.CurrentMemberKey:
		m := &records.CurrentMember{}
		if err := records.Decode(value, m); err != nil {
			return "", err
		}
		return g.update(key.Name, m), nil
	case records.TargetMemberKey:
		g.targets[key.Name] = true
	case records.TargetEpochKey:
		g.targetDeleted = false
	}
	return "", nil
}

// remove replays a tombstone.
func (g *group) remove(key *records.Key) (reason string) {
	m := g.members[key.Name]
	switch key.Kind {
	case records.CurrentMemberKey:
		if m != nil {
			return g.update(key.Name, &records.CurrentMember{Epoch: deletedEpoch})
		}
	case records.TargetMemberKey:
		delete(g.targets, key.Name)
	case records.ConsumerMemberKey:
		if m != nil && (m.Epoch != deletedEpoch || g.targets[key.Name]) {
			return "deletes a member before its assignments"
		}
		delete(g.members, key.Name)
	case records.TargetEpochKey:
		if len(g.targets) > 0 {
			return "deletes the target assignment before its members"
		}
		g.targetDeleted = true
	case records.ConsumerGroupKey:
		if len(g.members) > 0 || len(g.targets) > 0 || !g.targetDeleted {
			return "deletes the group before its members or its target assignment"
		}
	}
	return ""
}

// update replaces a member. A partition can pass only to a member of a later epoch.
func (g *group) update(id string, m *records.CurrentMember) (reason string) {
	if old := g.members[id]; old != nil {
		for _, one := range owned(old) {
			if g.epochs[one] == old.Epoch {
				delete(g.epochs, one)
			}
		}
	}
	g.members[id] = m
	for _, one := range owned(m) {
		if epoch, taken := g.epochs[one]; taken && epoch >= m.Epoch {
			return "gives a member a partition that another one still has"
		}
		g.epochs[one] = m.Epoch
	}
	return ""
}

func owned(m *records.CurrentMember) (all []partition) {
	for _, topic := range slices.Concat(m.Assigned, m.Revoking) {
		for _, number := range topic.Partitions {
			all = append(all, partition{topic.Topic, number})
		}
	}
	return all
}
