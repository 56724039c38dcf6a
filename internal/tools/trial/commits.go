package trial

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"understudy/internal/tools/fleet"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	commitEvery   = 10 * time.Millisecond
	commitTimeout = 150 * time.Millisecond
	fetchEach     = 10 // commits between two reads of the committed offset
)

// Commits commits growing offsets for one group, one request at a time. An acknowledged offset must
// not be lost later. The client is not a member of the group (it assigns partitions itself), so
// nothing fences it: a commit without an answer can still be applied later, over a newer one. Such
// offsets are excused.
type Commits struct {
	Group string
	Gap   Gap

	topic   string
	brokers direct
	stop    context.CancelFunc
	done    sync.WaitGroup

	// Used only by the run goroutine; read after it has ended.
	acknowledged int64
	count        int
	uncertain    map[int64]bool // sent, but not answered
	findings     []string
}

// StartCommits commits offsets of a topic's partition 0 for a group, whose coordinator is known. ids
// are the brokers to ask for the next coordinator.
func StartCommits(bootstrap []string, ids []int32, topic, group string, coordinator int32) (*Commits, error) {
	brokers, err := newDirect(bootstrap, "chaos-commits", commitTimeout)
	if err != nil {
		return nil, err
	}
	brokers.ids = ids
	c := &Commits{Group: group, topic: topic, brokers: brokers, uncertain: map[int64]bool{}}
	running, cancel := context.WithCancel(context.Background())
	c.stop = cancel
	c.done.Go(func() { c.run(running, coordinator) })
	return c, nil
}

func (c *Commits) run(ctx context.Context, coordinator int32) {
	ask := 0
	for value := int64(1); ctx.Err() == nil; value++ {
		sent := time.Now()
		err := c.commit(ctx, coordinator, value)
		switch {
		case err == nil:
			c.Gap.Success(sent)
			c.acknowledged = value
			if c.count++; c.count%fetchEach == 0 {
				if got, err := c.fetch(ctx, coordinator); err == nil {
					c.compare(got)
				}
			}
		case !isRefusal(err):
			c.uncertain[value] = true
		}
		if err != nil {
			ask++
			if known, err := findCoordinator(ctx, c.brokers.at(c.brokers.inTurn(ask)), c.Group); err == nil {
				coordinator = known
			}
		}
		_ = fleet.Sleep(ctx, commitEvery) // the loop checks the context
	}
}

// isRefusal reports whether a commit was certainly not applied.
func isRefusal(err error) bool {
	return errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorNotAvailable) || errors.Is(err, kerr.CoordinatorLoadInProgress)
}

func (c *Commits) compare(got int64) {
	if got < c.acknowledged && !c.uncertain[got] {
		c.findings = append(c.findings, fmt.Sprintf("offset %d of group %s was acknowledged, and later %d is committed", c.acknowledged, c.Group, got))
	}
}

// Stop ends the commits without a check.
func (c *Commits) Stop() { c.stop() }

// Finish ends the commits, and checks the committed offset. It returns how many commits were
// acknowledged, and the violations that it found.
func (c *Commits) Finish(ctx context.Context) (count int, findings []string, err error) {
	defer c.brokers.client.Close()
	c.stop()
	c.done.Wait()
	for ask := 0; ; ask++ {
		coordinator, err := findCoordinator(ctx, c.brokers.at(c.brokers.inTurn(ask)), c.Group)
		if err == nil {
			var got int64
			if got, err = c.fetch(ctx, coordinator); err == nil {
				c.compare(got)
				return c.count, c.findings, nil
			}
		}
		if fleet.Sleep(ctx, commitEvery) != nil {
			return c.count, c.findings, fmt.Errorf("the committed offset cannot be read: %w", err)
		}
	}
}

func (c *Commits) commit(ctx context.Context, coordinator int32, value int64) error {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.Generation = c.Group, -1
	partition := kmsg.NewOffsetCommitRequestTopicPartition()
	partition.Offset = value
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic, topic.Partitions = c.topic, []kmsg.OffsetCommitRequestTopicPartition{partition}
	request.Topics = []kmsg.OffsetCommitRequestTopic{topic}
	answer, err := request.RequestWith(ctx, c.brokers.at(coordinator))
	if err != nil {
		return err
	}
	for _, topic := range answer.Topics {
		for _, partition := range topic.Partitions {
			return kerr.ErrorForCode(partition.ErrorCode)
		}
	}
	return errors.New("the answer names no partition")
}

func (c *Commits) fetch(ctx context.Context, coordinator int32) (int64, error) {
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = c.Group
	request.Topics = []kmsg.OffsetFetchRequestTopic{{Topic: c.topic, Partitions: []int32{0}}}
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = c.Group
	group.Topics = []kmsg.OffsetFetchRequestGroupTopic{{Topic: c.topic, Partitions: []int32{0}}}
	request.Groups = []kmsg.OffsetFetchRequestGroup{group}
	response, err := request.RequestWith(ctx, c.brokers.at(coordinator))
	if err != nil {
		return 0, err
	}
	for _, group := range response.Groups {
		if err := kerr.ErrorForCode(group.ErrorCode); err != nil {
			return 0, err
		}
		for _, topic := range group.Topics {
			for _, partition := range topic.Partitions {
				return partition.Offset, kerr.ErrorForCode(partition.ErrorCode)
			}
		}
	}
	for _, topic := range response.Topics {
		for _, partition := range topic.Partitions {
			return partition.Offset, kerr.ErrorForCode(partition.ErrorCode)
		}
	}
	return 0, errors.Join(kerr.ErrorForCode(response.ErrorCode), errors.New("the answer names no partition"))
}

func findCoordinator(ctx context.Context, client kmsg.Requestor, group string) (int32, error) {
	request := kmsg.NewPtrFindCoordinatorRequest()
	request.CoordinatorKey, request.CoordinatorKeys = group, []string{group}
	answer, err := request.RequestWith(ctx, client)
	if err != nil {
		return -1, err
	}
	for _, found := range answer.Coordinators {
		return found.NodeID, kerr.ErrorForCode(found.ErrorCode)
	}
	return answer.NodeID, kerr.ErrorForCode(answer.ErrorCode)
}
