package replication

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/partition"
)

const (
	alterPartitionVersion = 3
	alterRetryMin         = 10 * time.Millisecond
	alterRetryMax         = 50 * time.Millisecond // Kafka's only pace
	alterTimeout          = 10 * time.Second
)

// alterPartitionChannel sends ISR changes to the controller. It has one request in flight, which
// carries all pending changes. A change stays pending until the controller has answered it;
// transport errors and NOT_CONTROLLER lead to another attempt.
type alterPartitionChannel struct {
	m      *Manager
	logger *slog.Logger
	wake   queue.Signal

	mu        sync.Mutex
	pending   map[cluster.TopicPartition]*isrChange
	committed ISRChanges
}

// isrChange is a change that a leader asks the controller to commit.
type isrChange struct {
	host    *hosted
	topicID cluster.TopicID
	*partition.Change
}

func newAlterPartitionChannel(m *Manager) *alterPartitionChannel {
	return &alterPartitionChannel{
		m: m, logger: m.logger, wake: queue.NewSignal(),
		pending: map[cluster.TopicPartition]*isrChange{},
	}
}

// submit queues a change. It replaces an earlier one of the same partition, which a LeaderAndIsr
// has made obsolete: the partition would ignore the answer.
func (c *alterPartitionChannel) submit(change *isrChange) {
	c.mu.Lock()
	c.pending[change.host.tp] = change
	c.mu.Unlock()
	c.wake.Wake()
}

func (c *alterPartitionChannel) run(ctx context.Context) {
	runner := c.m.background
	retry := background.Retry{First: alterRetryMin, Last: alterRetryMax}
	for ctx.Err() == nil {
		items := c.takePending()
		if len(items) == 0 {
			runner.Wait(ctx, time.Time{}, c.wake.Ready())
			continue
		}
		changed := c.m.config.Metadata.Changed()
		err := c.send(ctx, items)
		if err == nil {
			retry.Succeeded()
			continue
		}
		if ctx.Err() != nil {
			return
		}
		c.logger.Debug("AlterPartition will be retried", "changes", len(items), "controller", c.m.config.Metadata.Image().ControllerID(), "err", err)
		runner.Wait(ctx, runner.Now().Add(retry.Next()), changed) // there may be another controller then
	}
}

func (c *alterPartitionChannel) takePending() []*isrChange {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.SortedFunc(maps.Values(c.pending), func(a, b *isrChange) int { return a.host.tp.Compare(b.host.tp) })
}

// send makes one attempt with all items.
func (c *alterPartitionChannel) send(ctx context.Context, items []*isrChange) error {
	ctx, cancel := c.m.background.WithTimeout(ctx, alterTimeout)
	defer cancel()
	answer, err := c.m.config.Peers.AskController(ctx, c.build(items))
	if err != nil {
		return unanswered(items, err)
	}
	return c.accept(items, answer.(*kmsg.AlterPartitionResponse))
}

// unanswered tells the partitions that the controller may still commit their changes. It returns the cause.
func unanswered(items []*isrChange, cause error) error {
	for _, item := range items {
		item.host.mu.Lock()
		item.host.replica.ChangeUnanswered(item.Sequence)
		item.host.mu.Unlock()
	}
	return cause
}

// accept passes an answer on to the partitions. After an error, the changes are sent again.
func (c *alterPartitionChannel) accept(items []*isrChange, response *kmsg.AlterPartitionResponse) error {
	if response.ErrorCode != 0 {
		return kerr.ErrorForCode(response.ErrorCode)
	}
	if mentionsNotController(response) {
		return kerr.NotController
	}
	if answered := c.deliver(items, response); answered == 0 {
		return errors.New("the controller's answer names none of the partitions")
	}
	return nil
}

func mentionsNotController(response *kmsg.AlterPartitionResponse) bool {
	for i := range response.Topics {
		for p := range response.Topics[i].Partitions {
			if response.Topics[i].Partitions[p].ErrorCode == kerr.NotController.Code {
				return true
			}
		}
	}
	return false
}

func (c *alterPartitionChannel) build(items []*isrChange) *kmsg.AlterPartitionRequest {
	request := kmsg.NewPtrAlterPartitionRequest()
	request.SetVersion(alterPartitionVersion)
	topics := map[partKey]int{} // a change of a deleted topic can still be pending next to those of its successor
	for _, item := range items {
		if item.topicID.IsZero() {
			request.SetVersion(1)
		}
	}
	request.BrokerID = int32(c.m.config.Self)
	request.BrokerEpoch = int64(c.m.config.Epoch())
	for _, item := range items {
		tp := item.host.tp
		key := partKey{topic: tp.Topic, id: item.topicID}
		at, found := topics[key]
		if !found {
			at = len(request.Topics)
			topics[key] = at
			request.Topics = append(request.Topics, kmsg.AlterPartitionRequestTopic{Topic: tp.Topic, TopicID: item.topicID})
		}
		part := kmsg.NewAlterPartitionRequestTopicPartition()
		part.Partition = tp.Partition
		part.LeaderEpoch = int32(item.LeaderEpoch)
		part.PartitionEpoch = int32(item.PartitionEpoch)
		part.LeaderRecoveryState = int8(item.Recovery)
		if item.Eligible != nil {
			part.UnknownTags.Set(cluster.EligibleTag, item.Eligible.Encode())
		}
		if len(item.AheadOf) > 0 {
			part.UnknownTags.Set(cluster.AheadTag, cluster.AppendIDs(nil, item.AheadOf))
		}
		for i, id := range item.ISR {
			part.NewISR = append(part.NewISR, int32(id))
			member := kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: int32(id), BrokerEpoch: int64(item.Epochs[i])}
			part.NewEpochISR = append(part.NewEpochISR, member)
		}
		request.Topics[at].Partitions = append(request.Topics[at].Partitions, part)
	}
	return request
}

// deliver passes the answers to the partitions, and returns their number. Partitions that the
// response leaves out stay pending.
func (c *alterPartitionChannel) deliver(items []*isrChange, response *kmsg.AlterPartitionResponse) int {
	byID, byName := map[partitionID]*isrChange{}, map[cluster.TopicPartition]*isrChange{}
	for _, item := range items {
		byID[partitionID{item.topicID, item.host.tp.Partition}] = item
		byName[item.host.tp] = item
	}
	effects := takeEffects()
	defer effects.run()
	answered := 0
	for i := range response.Topics {
		topic := &response.Topics[i]
		for p := range topic.Partitions {
			part := &topic.Partitions[p]
			item := byID[partitionID{topic.TopidID, part.Partition}]
			if response.Version < 2 {
				item = byName[cluster.TopicPartition{Topic: topic.Topic, Partition: part.Partition}]
			}
			if item == nil {
				continue
			}
			answered++
			c.forget(item)
			if part.ErrorCode == 0 {
				c.count(item.Change)
			}
			eligible, _ := cluster.EligibleIn(&part.UnknownTags)
			item.host.changeDone(item.Change, &cluster.PartitionState{
				Leader: cluster.BrokerID(part.LeaderID), LeaderEpoch: cluster.LeaderEpoch(part.LeaderEpoch),
				ISR: cluster.BrokerIDs(part.ISR), Recovery: cluster.LeaderRecoveryState(part.LeaderRecoveryState),
				PartitionEpoch: cluster.PartitionEpoch(part.PartitionEpoch), Eligible: eligible,
			}, kerr.ErrorForCode(part.ErrorCode), effects)
		}
	}
	return answered
}

// SettleChange takes a state from the ensemble for the answer to a pending ISR change, if it is newer. The controller's
// answer may have been lost. It waits for no disk.
func (m *Manager) SettleChange(tp cluster.TopicPartition, stored *cluster.PartitionState) {
	c := m.isrChanges
	c.mu.Lock()
	item := c.pending[tp]
	c.mu.Unlock()
	if item == nil || stored.LeaderEpoch != item.LeaderEpoch || stored.PartitionEpoch <= item.PartitionEpoch {
		return
	}
	var err error
	if !slices.Equal(item.AheadOf, stored.AheadOf) { // the state is that of another change
		err = kerr.InvalidUpdateVersion
	}
	c.forget(item)
	m.background.Do(func() {
		effects := takeEffects()
		defer effects.run()
		item.host.changeDone(item.Change, stored, err, effects)
	})
}

func (c *alterPartitionChannel) count(change *partition.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case change.Withdraws, change.Restates:
	case change.Expands:
		c.committed.Expanded++
	case change.Silent:
		c.committed.Silent++
	default:
		c.committed.Slow++
	}
}

// forget removes an answered change, unless a newer one has replaced it.
func (c *alterPartitionChannel) forget(item *isrChange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending[item.host.tp] == item {
		delete(c.pending, item.host.tp)
	}
}
