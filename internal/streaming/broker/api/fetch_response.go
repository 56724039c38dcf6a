package api

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/replication"
)

// encode writes the response (FetchResponse.json) from the field after the throttle time on.
// Partitions of a topic that follow each other share an entry for the topic.
func (f *fetch) encode(out *fetchBody, sessionID int32, included []fetched) {
	flexible := f.version >= 12
	if f.version >= 7 {
		out.int16(0)
		out.int32(sessionID)
	}
	leaders := leaderEndpoints{metadata: f.h.metadata, listener: f.request.Listener}
	out.arrayLen(countTopics(included), flexible)
	for len(included) > 0 {
		run := topicRun(included)
		if f.version >= 13 {
			out.buffer = append(out.buffer, included[0].partition.Part.TopicID[:]...)
		} else {
			out.string(included[0].partition.Part.TP.Topic, flexible)
		}
		out.arrayLen(run, flexible)
		for i := range included[:run] {
			f.encodePartition(out, &included[i], &leaders)
		}
		out.noTags(flexible)
		included = included[run:]
	}
	if !flexible {
		return
	}
	if f.version < 16 || len(leaders.brokers) == 0 {
		out.noTags(flexible)
		return
	}
	out.tagged(map[int]func(*fetchBody){0: func(tag *fetchBody) {
		tag.arrayLen(len(leaders.brokers), true)
		for _, leader := range leaders.brokers {
			tag.int32(int32(leader.id))
			tag.string(leader.host, true)
			tag.int32(leader.port)
			tag.nullableString(rackOrNil(leader.rack))
			tag.noTags(true)
		}
	}})
}

// noRecords is the result for a partition that has only an error.
func noRecords(err error) replication.FetchResult {
	return replication.FetchResult{Err: err, HighWatermark: cluster.NoOffset, LastStableOffset: cluster.NoOffset, LogStartOffset: cluster.NoOffset}
}

func sameTopic(a, b *replication.SessionPart) bool {
	return a.Part.TP.Topic == b.Part.TP.Topic && a.Part.TopicID == b.Part.TopicID
}

// topicRun counts the partitions at the front that are of the same topic.
func topicRun(included []fetched) int {
	run := 1
	for run < len(included) && sameTopic(included[0].partition, included[run].partition) {
		run++
	}
	return run
}

func countTopics(included []fetched) int {
	count := 0
	for len(included) > 0 {
		included = included[topicRun(included):]
		count++
	}
	return count
}

// encodePartition writes one partition. If its records cannot be copied, it writes an error
// instead.
func (f *fetch) encodePartition(out *fetchBody, p *fetched, leaders *leaderEndpoints) {
	start := len(out.buffer)
	if err := f.tryEncodePartition(out, p, leaders); err != nil {
		f.h.logger.Error("cannot read records for a fetch", "topic", p.partition.Part.TP.Topic, "partition", p.partition.Part.TP.Partition, "error", err)
		out.buffer = out.buffer[:start]
		p.records, p.result = nil, noRecords(kerr.KafkaStorageError)
		_ = f.tryEncodePartition(out, p, leaders)
	}
}

// namesStartWith reports whether an error comes with the log start.
func (f *fetch) namesStartWith(err error) bool {
	if errors.Is(err, kerr.OffsetOutOfRange) { // see peers.MissingError; a tool with the same replica id gets what Apache sends
		return f.caller == replication.Broker && strings.HasPrefix(f.request.ClientID, "broker-")
	}
	return errors.Is(err, kerr.OffsetMovedToTieredStorage) // Apache's follower starts its log there
}

func (f *fetch) tryEncodePartition(out *fetchBody, p *fetched, leaders *leaderEndpoints) error {
	flexible, result := f.version >= 12, &p.result
	out.int32(p.partition.Part.TP.Partition)
	if f.version <= 5 && errors.Is(result.Err, kerr.KafkaStorageError) {
		out.int16(kerr.NotLeaderForPartition.Code) // these clients may not know the other code
	} else {
		out.int16(f.h.code(result.Err))
	}
	out.int64(int64(result.HighWatermark))
	if f.version >= 4 {
		out.int64(int64(result.LastStableOffset))
	}
	if f.version >= 5 {
		if result.Err != nil && !f.namesStartWith(result.Err) {
			out.int64(int64(cluster.NoOffset))
		} else {
			out.int64(int64(result.LogStartOffset))
		}
	}
	readsRecords := result.Err == nil && result.Diverging == nil && result.NearReader == nil
	switch {
	case f.version < 4:
	case f.isolation == replication.ReadCommitted && readsRecords && !f.cutShort(p), f.notInCluster(p):
		out.arrayLen(len(result.Aborted), flexible)
	default: // null: not requested, or no records are read
		out.arrayLen(-1, flexible)
	}
	for _, aborted := range result.Aborted {
		out.int64(aborted.ProducerID)
		out.int64(int64(aborted.FirstOffset))
		out.noTags(flexible)
	}
	if f.version >= 11 {
		preferred := cluster.NoBroker
		if result.NearReader != nil {
			preferred = *result.NearReader
		}
		out.int32(int32(preferred))
	}
	if p.refused {
		out.int32(-1)
	} else if err := out.records(p.records, flexible); err != nil {
		return err
	}
	if flexible {
		out.tagged(f.partitionTags(result, leaders))
	}
	return nil
}

// cutShort reports whether there are records, but the response had no room for any.
func (f *fetch) cutShort(p *fetched) bool {
	return (p.records == nil || p.records.Size() == 0) && p.partition.Part.MaxBytes > 0 && p.partition.Part.FetchOffset < p.result.LastStableOffset
}

// notInCluster reports whether the cluster does not have a partition. Apache's broker checks that
// before it looks at its logs.
func (f *fetch) notInCluster(p *fetched) bool {
	if p.result.Err == nil {
		return false
	}
	tp := p.partition.Part.TP
	if f.version >= 13 {
		name, found := f.image.TopicName(p.partition.Part.TopicID)
		if !found {
			return true
		}
		tp.Topic = name
	}
	return !known(f.image, tp)
}

func (f *fetch) partitionTags(result *replication.FetchResult, leaders *leaderEndpoints) map[int]func(*fetchBody) {
	var tags map[int]func(*fetchBody)
	if result.Diverging != nil {
		tags = map[int]func(*fetchBody){0: func(tag *fetchBody) {
			tag.int32(int32(result.Diverging.Epoch))
			tag.int64(int64(result.Diverging.EndOffset))
			tag.noTags(true)
		}}
	}
	if f.version >= 16 && result.Err != nil && hinted(result.Err, kerr.FencedLeaderEpoch) {
		leaders.add(result.Leader)
		if tags == nil {
			tags = map[int]func(*fetchBody){}
		}
		tags[1] = func(tag *fetchBody) {
			tag.int32(int32(result.Leader.Leader))
			tag.int32(int32(result.Leader.Epoch))
			tag.noTags(true)
		}
	}
	return tags
}
