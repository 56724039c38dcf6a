package replication

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/wire"
)

const (
	repairPoll    = time.Second // to find the damage that the scrubber has reported
	repairBackoff = time.Second
	repairTimeout = 10 * time.Second // of connecting, and of each request
	repairBytes   = 8 << 20          // per fetch
	// Version 12 names topics, and allows fetches from followers.
	repairFetchVersion = 12
)

// repairer replaces damaged batches (commitlog.Damage) in place, with those of another replica. A
// committed batch has the same offsets, leader epoch and bytes in every replica. So no log is
// truncated, the ISR stays the same, and it does not matter which broker leads. The repairer reads
// like a consumer, from any replica, and so gets only committed batches. It replaces none that may be
// of another history: see hosted.agreed.
//
// Replicas of a compacted topic can differ, because each broker cleans its own log. If no replica
// has the damaged batches as they were, the repairer copies the whole log up to the active segment.
// A closed segment that has lost its end is copied whole, and so are missing ones.
type repairer struct {
	m     *Manager
	found queue.Signal // a reader has met damage
	// connect prepares fetches from another broker. It is dial, except in the simulator.
	connect func(ctx context.Context, source cluster.BrokerID) (ask repairFetch, hangUp func(), err error)
}

// repairFetch sends a fetch and waits for the answer.
type repairFetch func(*kmsg.FetchRequest) (*kmsg.FetchResponse, error)

// wake makes the repairer look for damage immediately.
func (r *repairer) wake() {
	r.found.Wake()
}

func (r *repairer) run(ctx context.Context) {
	reported := map[commitlog.Damage]bool{}
	for {
		wait := repairPoll
		if !r.repairAll(ctx, reported) {
			wait = repairBackoff
		}
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-r.found.Ready():
			if wait == repairBackoff { // readers retry more often than a source restarts
				select {
				case <-timer.C:
				case <-ctx.Done():
				}
			}
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil {
			return
		}
	}
}

// repairAll tries to repair every damaged log. It reports whether no damage is left.
func (r *repairer) repairAll(ctx context.Context, reported map[commitlog.Damage]bool) (repaired bool) {
	repaired = true
	for _, log := range r.m.config.Logs.Damaged() {
		h := r.m.partitions.get(log.TopicPartition())
		if h == nil || h.log != log {
			continue
		}
		for _, damage := range log.Damages() {
			err := r.repair(ctx, h, damage)
			if err == nil {
				continue
			}
			repaired = false
			key := damage
			key.Cause = nil
			if !reported[key] && ctx.Err() == nil && !errors.Is(err, commitlog.ErrMayDiverge) {
				reported[key] = true
				r.m.logger.Error("cannot repair damaged batches yet: no other replica has returned a copy", "topic", h.tp.Topic, "partition", h.tp.Partition,
					"path", damage.Path, "position", damage.From, "offset", damage.First, "next", damage.Next, "err", err)
			}
		}
	}
	return repaired
}

var errNoSource = errors.New("no other replica is alive")

// agreed returns up to which offset the log has the same history as the committed records of other
// replicas, and the leader epoch in which they must be for that. For a follower, these are the records that
// it knows to be committed: the others wait for that, or for a truncation. A leader cannot wait, because
// the followers may need the damaged batches first. Its whole log agrees, unless it has been replaced.
func (h *hosted) agreed() (cluster.Offset, cluster.LeaderEpoch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.replica.IsLeader() {
		return math.MaxInt64, h.replica.LeaderEpoch()
	}
	return h.replica.Readable(), cluster.NoLeaderEpoch
}

// repair uses the batches of the first replica that has matching ones.
func (r *repairer) repair(ctx context.Context, h *hosted, damage commitlog.Damage) error {
	agreed, epoch := h.agreed()
	if damage.Next > agreed {
		return commitlog.ErrMayDiverge
	}
	err := r.copy(ctx, h, func(ask repairFetch) error {
		data, err := readDamaged(ask, h, epoch, damage)
		if err != nil {
			return err
		}
		return h.log.Repairer().Repair(damage, data)
	})
	if errors.Is(err, commitlog.ErrOtherBatches) && (h.log.Compacted() || h.log.Repairer().Shortened(damage)) {
		err = r.copy(ctx, h, func(ask repairFetch) error {
			read := func(from cluster.Offset) ([]byte, cluster.Offset, error) {
				return repairRecords(ask(repairRequest(h.tp, epoch, from, repairBytes)))
			}
			if h.log.Compacted() {
				return h.log.Repairer().RepairCompacted(agreed, read)
			}
			return h.log.Repairer().RepairShortened(damage, agreed, read)
		})
	}
	if leads := epoch != cluster.NoLeaderEpoch; err != nil && leads && h.log.Repairer().IsLostBeginning(damage) {
		if why := r.giveUpBeginning(ctx, h, damage, epoch); why != nil {
			return errors.Join(err, why)
		}
		if h.log.StartOffset() >= damage.Next { // otherwise the next attempt copies the rest
			err = nil
		}
	}
	if err != nil {
		return err
	}
	effects := takeEffects()
	h.mu.Lock()
	h.wakeAllLocked(effects)
	h.mu.Unlock()
	effects.run()
	return nil
}

// copy calls from with one replica at a time, until it succeeds.
func (r *repairer) copy(ctx context.Context, h *hosted, from func(repairFetch) error) error {
	failures := errNoSource
	for _, source := range r.sources(h) {
		ask, hangUp, err := r.connect(ctx, source)
		if err == nil {
			err = from(ask)
			hangUp()
		}
		if err == nil {
			return nil
		}
		failures = errors.Join(failures, fmt.Errorf("broker %d: %w", source, err))
	}
	return failures
}

// sources returns the live brokers with another replica, the leader first.
func (r *repairer) sources(h *hosted) []cluster.BrokerID {
	h.mu.Lock()
	leader, replicas := h.replica.Leader(), slices.Clone(h.replica.Replicas())
	h.mu.Unlock()
	sources := slices.DeleteFunc(replicas, func(id cluster.BrokerID) bool { return id == r.m.config.Self || !r.m.alive(id) })
	slices.SortStableFunc(sources, func(a, b cluster.BrokerID) int {
		switch {
		case a == leader && b != leader:
			return -1
		case b == leader && a != leader:
			return 1
		}
		return 0
	})
	return sources
}

// readDamaged reads the damaged batches from another broker, except those below the log start.
func readDamaged(ask repairFetch, h *hosted, epoch cluster.LeaderEpoch, damage commitlog.Damage) ([]byte, error) {
	size := damage.To - damage.From
	var data []byte
	for next := max(damage.First, h.log.StartOffset()); next < damage.Next && int64(len(data)) < size; {
		records, committed, err := repairRecords(ask(repairRequest(h.tp, epoch, next, size-int64(len(data)))))
		if err != nil {
			return nil, err
		}
		after, whole := commitlog.WholeBatches(records)
		if whole == 0 && committed >= damage.Next {
			break // compaction has removed the rest there
		}
		if whole == 0 {
			return nil, fmt.Errorf("it has no committed records at offset %d", next)
		}
		data, next = append(data, records[:whole]...), after
	}
	return data, nil
}

// dial connects to a broker.
func (r *repairer) dial(ctx context.Context, source cluster.BrokerID) (ask repairFetch, hangUp func(), err error) {
	m := r.m
	endpoint, err := m.config.Peers.Endpoint(source)
	if err != nil {
		return nil, nil, err
	}
	dialling, cancel := context.WithTimeout(ctx, repairTimeout)
	defer cancel()
	client, err := m.config.Peers.Dial(dialling, endpoint, wire.ClientOptions{ClientID: fmt.Sprintf("broker-%d-repair", m.config.Self), Broker: new(int32(source))})
	if err != nil {
		return nil, nil, err
	}
	return func(request *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
		asking, cancel := context.WithTimeout(ctx, repairTimeout)
		defer cancel()
		answer, err := client.Do(asking, request)
		if err != nil {
			return nil, err
		}
		return answer.(*kmsg.FetchResponse), nil
	}, client.Close, nil
}

func repairRequest(tp cluster.TopicPartition, epoch cluster.LeaderEpoch, from cluster.Offset, size int64) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.SetVersion(repairFetchVersion)
	request.ReplicaID = int32(cluster.DebugReplica) // like a consumer, but also gets batches without records
	request.MaxBytes = 1 << 30
	request.SessionEpoch = -1
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition = tp.Partition
	part.CurrentLeaderEpoch, part.LastFetchedEpoch = int32(epoch), -1
	part.FetchOffset, part.LogStartOffset = int64(from), -1
	part.PartitionMaxBytes = int32(min(size, repairBytes))
	topic := kmsg.FetchRequestTopic{Topic: tp.Topic}
	topic.Partitions = append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	return request
}

// repairRecords returns a response's records, and the high watermark.
func repairRecords(response *kmsg.FetchResponse, err error) ([]byte, cluster.Offset, error) {
	if err == nil {
		err = kerr.ErrorForCode(response.ErrorCode)
	}
	if err != nil {
		return nil, 0, err
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return nil, 0, errors.New("its response is for another partition")
	}
	part := &response.Topics[0].Partitions[0]
	return part.RecordBatches, cluster.Offset(part.HighWatermark), kerr.ErrorForCode(part.ErrorCode)
}

// damageCode returns the error for a client whose request met damaged batches, and wakes the
// repairer. With other replicas, the client retries: later the log is repaired, or another broker
// leads. Without them, the records are lost, and the client gets the same error as from Kafka.
func (h *hosted) damageCode() error {
	if h.repairable() {
		return kerr.KafkaStorageError
	}
	return kerr.CorruptMessage
}

// repairable reports whether other replicas may have the damaged batches, and wakes the repairer.
func (h *hosted) repairable() bool {
	h.m.repairer.wake()
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.replica.Replicas()) > 1
}

// Repairable is for a caller of ReadLocal that met damaged batches. It reports whether they may be
// repaired from another replica.
func (m *Manager) Repairable(tp cluster.TopicPartition) bool {
	h := m.partitions.get(tp)
	return h != nil && h.repairable()
}
