package group

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/classic"
	"understudy/internal/streaming/group/consumer"
	"understudy/internal/streaming/group/offsets"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/record"
)

// image is the content of a partition of __consumer_offsets while it is replayed.
type image struct {
	settings *classic.Settings
	consumer *consumer.Settings
	groups   map[string]*groupImage
	// open has, by producer, the tables with offsets of its open transaction.
	open    map[int64]map[*offsets.Table]bool
	commits *commits
	skipped int // records of kinds that this broker does not know
}

type groupImage struct {
	// The log can have records of both protocols, for example because one of Apache's brokers was the
	// coordinator for a while. The later group counts, and replaces all these records.
	metadata *kmsg.GroupMetadataValue // nil: none, or deleted
	consumer consumer.Image
	mixed    bool // a record of the consumer protocol follows a classic group without a tombstone
	// deleted is the classic group before its tombstone. It counts if the group that was to continue it is
	// incomplete: its members still use their partitions.
	deleted *kmsg.GroupMetadataValue

	offsets *offsets.Table
}

func newImage(settings *classic.Settings, consumer *consumer.Settings) *image {
	return &image{
		settings: settings, consumer: consumer, groups: map[string]*groupImage{}, open: map[int64]map[*offsets.Table]bool{}, commits: newCommits(),
	}
}

func (i *image) group(id string) *groupImage {
	g := i.groups[id]
	if g == nil {
		g = &groupImage{offsets: offsets.New(id)}
		i.groups[id] = g
	}
	return g
}

// Replay takes the next record.
func (i *image) Replay(batch record.Batch, r *record.Record) error {
	if r.Key == nil {
		return errors.New("a record without a key")
	}
	if known := i.commits.find(r.Key); known != nil {
		return i.replayOffset(batch, known, r)
	}
	key, err := records.DecodeKey(r.Key)
	if err != nil {
		return err
	}
	if key.Kind == records.OffsetKey {
		added := i.commits.add(r.Key, i.group(key.Group).offsets, cluster.TopicPartition{Topic: key.Topic, Partition: key.Partition})
		return i.replayOffset(batch, added, r)
	}
	value := bytes.Clone(r.Value) // the decoded groups refer to it
	switch key.Kind {
	case records.GroupKey:
		g := i.group(key.Group)
		g.consumer.ReplayClassic(value)
		g.metadata, g.deleted, g.mixed = nil, cmp.Or(g.metadata, g.deleted), false
		if value != nil {
			g.deleted = nil
			g.metadata, err = records.DecodeGroup(value)
		}
		return err
	case records.OtherKey:
		i.skipped++
		return nil
	default:
		g := i.group(key.Group)
		g.mixed = g.mixed || g.metadata != nil
		if key.Kind == records.ConsumerGroupKey && value != nil {
			g.metadata, g.deleted = nil, nil
		}
		return g.consumer.Replay(&key, value, r.TimestampMs)
	}
}

func (i *image) replayOffset(batch record.Batch, c *latestCommit, r *record.Record) error {
	value, topicID := r.Value, records.TopicIDOf(r.Headers)
	if len(value) > 0 && !batch.Transactional() {
		c.value, c.topicID = append(c.value[:0], value...), topicID
		return nil
	}
	if err := c.settle(); err != nil { // the table knows the order of changes
		return err
	}
	if value == nil {
		c.table.Remove(c.tp)
		return nil
	}
	offset, err := records.DecodeOffset(value)
	if err != nil {
		return err
	}
	offset.TopicID = topicID
	producerID := batch.ProducerID()
	c.table.PutOpen(producerID, c.tp, offset)
	if i.open[producerID] == nil {
		i.open[producerID] = map[*offsets.Table]bool{}
	}
	i.open[producerID][c.table] = true
	return nil
}

// Lost does nothing. A group whose latest commit is lost continues from an earlier one, or as its
// consumers' auto.offset.reset says.
func (i *image) Lost() {}

// Finish completes the tables of offsets.
func (i *image) Finish() error {
	err := i.commits.settle()
	i.commits = nil
	return err
}

// EndTransaction ends a producer's transaction in all groups.
func (i *image) EndTransaction(producerID int64, committed bool) {
	for table := range i.open[producerID] {
		table.EndTransaction(producerID, committed)
	}
	delete(i.open, producerID)
}

// Machines creates the groups.
func (i *image) Machines(now time.Time) iter.Seq[*Group] {
	return func(yield func(*Group) bool) {
		for _, id := range slices.Sorted(maps.Keys(i.groups)) {
			if g := i.restore(id, now); g != nil && !yield(g) {
				return
			}
		}
	}
}

// restore returns a group, or nil if nothing is left of it.
func (i *image) restore(id string, now time.Time) *Group {
	g := i.groups[id]
	switch {
	case g.consumer.Exists():
		return &Group{g.consumer.Restore(id, i.consumer, g.offsets, g.mixed, now)}
	case g.consumer.Remains() || g.mixed:
		restored := classic.Restore(id, i.settings, cmp.Or(g.metadata, g.deleted), g.offsets, now)
		restored.Supersede(g.consumer.Tombstones(id), now)
		return &Group{restored}
	case g.metadata == nil && g.offsets.Empty():
		return nil
	}
	return &Group{classic.Restore(id, i.settings, g.metadata, g.offsets, now)}
}

func (i *image) String() string {
	count := 0
	for _, g := range i.groups {
		count += g.offsets.Len()
	}
	return fmt.Sprintf("%d groups, %d offsets, %d records of unknown kinds", len(i.groups), count, i.skipped)
}
