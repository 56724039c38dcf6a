package registration

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/txn"
	"understudy/internal/streaming/txn/lifecycle"
)

// compareWithEnsemble compares this broker's logs with what the ensemble knows of them. It runs before
// the broker is registered, because from then on ids and leader epochs are given out. It repairs what has
// one right answer, and logs the rest. docs/after-a-restart.md has the remedies. unbound means that
// no meta.properties had a cluster id, and newDisk that one was missing.
func (k *Keeper) compareWithEnsemble(ctx context.Context, unbound, newDisk bool) error {
	logs := k.logs.All()
	topics, partitions := map[string][]*commitlog.Log{}, make([]cluster.TopicPartition, len(logs))
	for i, l := range logs {
		partitions[i] = l.TopicPartition()
		topics[partitions[i].Topic] = append(topics[partitions[i].Topic], l)
	}
	states, err := k.registry.States(ctx, partitions) // before the ids: a topic may be replaced in between
	if err != nil {
		return err
	}
	names, err := k.registry.Topics(ctx, false)
	if err != nil {
		return err
	}
	known, err := k.registry.TopicAssignments(ctx, names, false)
	if err != nil {
		return err
	}
	clock, err := k.registry.TopicClock(ctx) // after the topics: one may be deleted in between
	if err != nil {
		return err
	}
	if err := k.restoreTopicIDs(ctx, topics, known); err != nil {
		return err
	}
	k.lacksRecords = k.hasLostLogs(known, newDisk)
	exists := func(l *commitlog.Log) bool { _, found := known[l.TopicPartition().Topic]; return found }
	older := unbound && len(logs) > 0 && !slices.ContainsFunc(logs, exists) || k.ensembleIsOlder(logs, known, states, clock)
	k.reportUnassigned(logs, known, older)
	if older {
		k.epochFloor, k.orphanedTopics = latestEpoch(logs)+1, unknownTopics(logs, known, clock)
		k.logger.Warn("the data of ZooKeeper are older than this broker's logs; leader epochs and producer ids continue above those in the logs",
			"leaderEpochsBelow", k.epochFloor)
	}
	return k.skipProducerIDs(ctx, logs, older)
}

// hasLostLogs returns cluster.Broker.LacksRecords.
func (k *Keeper) hasLostLogs(known map[string]registry.TopicAssignment, newDisk bool) bool {
	for name, topic := range known {
		for number, assignment := range topic.Partitions {
			if !slices.Contains(assignment.Replicas, k.id) {
				continue
			}
			l, single := k.logs.Get(cluster.TopicPartition{Topic: name, Partition: number}), len(assignment.Replicas) == 1
			switch {
			case l == nil && (single || newDisk):
				return true
			case l != nil && l.LostTail() && (single || l.LostFolder()): // a second start does not hide a new disk
				return true
			}
		}
	}
	return false
}

// ensembleIsOlder reports whether the ensemble has forgotten a topic, a partition or a leader epoch.
//
// A topic is its id. A folder with another id is left over from a topic that was deleted, unless the id is
// newer than the ensemble. A folder without an id belongs to the topic if the partition is assigned to this broker.
func (k *Keeper) ensembleIsOlder(logs []*commitlog.Log, known map[string]registry.TopicAssignment, states []journal.State, clock registry.TopicClock) bool {
	epochs := make(map[cluster.TopicPartition]cluster.LeaderEpoch, len(states))
	for i := range states {
		epochs[states[i].Partition] = states[i].LeaderEpoch
	}
	return slices.ContainsFunc(logs, func(l *commitlog.Log) bool {
		tp, id := l.TopicPartition(), l.TopicID()
		topic, found := known[tp.Topic]
		assignment, exists := topic.Partitions[tp.Partition]
		switch {
		case isOther(known, l) && clock.Before(id):
			return true
		case !found: // a new ensemble, whose brokers have restarted before the topic was created again
			return clock.Unused() && l.EndOffset() > 0
		case id.IsZero() || topic.ID.IsZero():
			if !slices.Contains(assignment.Replicas, k.id) {
				return false
			}
		case id != topic.ID:
			return false
		}
		epoch, led := epochs[tp]
		return !exists || led && knownEpoch(l) > epoch
	})
}

// isOther reports whether the ensemble has no topic of a log's name, or one with another id.
func isOther(known map[string]registry.TopicAssignment, l *commitlog.Log) bool {
	topic, found := known[l.TopicPartition().Topic]
	return !found || !topic.ID.IsZero() && topic.ID != l.TopicID()
}

// unknownTopicsMax keeps a registration far below the size that a znode can have.
const unknownTopicsMax = 10_000

// unknownTopics returns cluster.Broker.OrphanedTopics.
func unknownTopics(logs []*commitlog.Log, known map[string]registry.TopicAssignment, clock registry.TopicClock) (ids []cluster.TopicID) {
	for _, l := range logs {
		_, exists := known[l.TopicPartition().Topic].Partitions[l.TopicPartition().Partition]
		unknown := isOther(known, l)
		forgotten, maybeDeleted := unknown && clock.Before(l.TopicID()), unknown && clock.After(l.TopicID())
		if forgotten || !exists && !maybeDeleted {
			ids = append(ids, l.TopicID())
		}
	}
	if ids = slices.Compact(ids); len(ids) > unknownTopicsMax {
		return []cluster.TopicID{{}}
	}
	return ids
}

// latestEpoch returns the latest leader epoch that the logs know. Empty ones have had the first, at least.
func latestEpoch(logs []*commitlog.Log) (latest cluster.LeaderEpoch) {
	for _, l := range logs {
		latest = max(latest, knownEpoch(l))
	}
	return latest
}

// knownEpoch returns the latest leader epoch of which a log has a trace. That can be the note of an epoch
// without records. If the epoch were given out again, the old note would make a short log win an election.
func knownEpoch(l *commitlog.Log) cluster.LeaderEpoch {
	begin, _ := l.EpochBegin()
	if epoch := l.LatestEpoch(); epoch.Plausible() {
		return max(epoch, begin.Epoch)
	}
	return begin.Epoch
}

// restoreTopicIDs writes the ids of topics back whose znodes have lost them, if the disk has one id.
// Otherwise the next controller would make a new one, and the replicas would refuse it.
func (k *Keeper) restoreTopicIDs(ctx context.Context, topics map[string][]*commitlog.Log, known map[string]registry.TopicAssignment) error {
	for _, topic := range slices.Sorted(maps.Keys(known)) {
		id := commonID(topics[topic])
		if !known[topic].ID.IsZero() || id.IsZero() {
			continue
		}
		restored, err := k.registry.RestoreTopicID(ctx, topic, id)
		if err != nil {
			return err
		}
		if restored {
			k.logger.Warn("ZooKeeper had lost a topic's id; wrote it back", "topic", topic, "topicID", id)
		}
	}
	return nil
}

// commonID returns the topic id that all logs with an id have, or the zero id.
func commonID(logs []*commitlog.Log) (common cluster.TopicID) {
	for _, l := range logs {
		switch id := l.TopicID(); {
		case id.IsZero():
		case common.IsZero():
			common = id
		case common != id:
			return cluster.TopicID{}
		}
	}
	return common
}

// TopicIDOnDisk returns the id that all logs of a topic have, or the zero id.
func (k *Keeper) TopicIDOnDisk(topic string) cluster.TopicID { return commonID(k.logsOf(topic)) }

func (k *Keeper) logsOf(topic string) []*commitlog.Log {
	return slices.DeleteFunc(slices.Clone(k.logs.All()), func(l *commitlog.Log) bool { return l.TopicPartition().Topic != topic })
}

// foldersNamed bounds how many folders a line of the log names.
const foldersNamed = 10

// unassignedLogsMax keeps a registration below the size that a znode can have.
const unassignedLogsMax = 4000

// reportUnassigned names the folders that the ensemble does not know, or has not assigned to this
// broker. They take space, but nothing reads them until leftover.Sweeper deletes them. The registration says where they end.
func (k *Keeper) reportUnassigned(logs []*commitlog.Log, known map[string]registry.TopicAssignment, older bool) {
	var unassigned []string
	var moved, forgotten []cluster.UnassignedLog
	for _, l := range logs {
		tp := l.TopicPartition()
		if assignment, found := known[tp.Topic].Partitions[tp.Partition]; !found || !slices.Contains(assignment.Replicas, k.id) {
			unassigned = append(unassigned, l.Path())
			end := cluster.UnassignedLog{Topic: l.TopicID(), Partition: tp.Partition, Epoch: l.LatestEpoch(), End: l.EndOffset()}
			switch {
			case end.End <= 0:
			case found && end.Topic == known[tp.Topic].ID:
				moved = append(moved, end)
			case older && !end.Topic.IsZero(): // the partition may be created again, on other brokers
				forgotten = append(forgotten, end)
			}
		}
	}
	ends := slices.Concat(moved, forgotten)
	k.unassignedLogs = ends[:min(len(ends), unassignedLogsMax)]
	if len(unassigned) > 0 {
		k.logger.Warn("log directories have partitions that ZooKeeper has not assigned to this broker; they stay on disk, unused, unless their leaders have the records",
			"partitions", len(unassigned), "folders", unassigned[:min(len(unassigned), foldersNamed)])
	}
}

// skipProducerIDs ensures that the cluster gives out no producer id that these logs know already. The
// first records of the second producer would be taken for repetitions, and acknowledged without
// being stored.
func (k *Keeper) skipProducerIDs(ctx context.Context, logs []*commitlog.Log, older bool) error {
	highest := int64(-1)
	for _, l := range logs {
		if producers := l.Producers().List(); len(producers) > 0 {
			highest = max(highest, producers[len(producers)-1].ProducerID)
		}
		if older && l.TopicPartition().Topic == txn.Topic {
			highest = max(highest, highestTransactional(l))
		}
	}
	if highest < 0 {
		return nil
	}
	next, err := k.registry.SkipProducerIDs(ctx, k.id, highest, older)
	if err != nil {
		return fmt.Errorf("skip the producer ids that are in use: %w", err)
	}
	k.logger.Debug("producer ids compared", "highestInLogs", highest, "next", next)
	return nil
}

// highestTransactional returns the highest producer id in a log of __transaction_state, or -1. A
// transactional id keeps its producer id when the producer's batches have expired. Records that
// cannot be read are left out.
func highestTransactional(l *commitlog.Log) int64 {
	highest := int64(-1)
	for at := l.StartOffset(); at < l.EndOffset(); {
		slice, err := l.Read(at, 1<<20, l.EndOffset(), true)
		if err != nil {
			return highest
		}
		data, err := slice.ReadAll()
		next := slice.NextOffset()
		_ = slice.Close()
		if err != nil || next <= at {
			return highest
		}
		at = next
		for batch := range record.All(data) {
			for r, err := range batch.Records(commitlog.DecompressedMax) {
				if err != nil {
					break
				}
				if value, err := lifecycle.DecodeValue(r.Value); err == nil && len(r.Value) > 0 {
					highest = max(highest, value.ProducerID)
				}
			}
		}
	}
	return highest
}
