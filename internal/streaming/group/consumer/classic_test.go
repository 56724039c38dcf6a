package consumer

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/group/classic"
)

// classicClient is what a client of the classic protocol has besides. An eager one gives up all partitions
// before it joins; the other gives up those that its next assignment lacks, and then joins again.
type classicClient struct {
	eager  bool
	stable bool // it need not join
}

// classicHeartbeat lets a client of the classic protocol take its next step.
func (w *world) classicHeartbeat(c *client) {
	if c.classic.stable {
		code := w.g.ClassicHeartbeat(w.now, &classic.HeartbeatRequest{MemberID: c.id, InstanceID: c.instance, Generation: c.epoch})
		w.note("%s %s: heartbeat in %d: %v", c.name, c.id, c.epoch, code)
		switch code {
		case nil:
			c.heard = w.now
		case kerr.RebalanceInProgress:
			c.heard, c.classic.stable = w.now, false
		default:
			c.forget()
		}
		return
	}
	if c.classic.eager {
		c.uses, c.told = nil, nil
	}
	w.serial++
	metadata := kmsg.ConsumerMemberMetadata{Version: 1, Topics: c.topics}
	for _, one := range c.uses.byTopic() {
		metadata.OwnedPartitions = append(metadata.OwnedPartitions,
			kmsg.ConsumerMemberMetadataOwnedPartition{Topic: w.topics.name(one.Topic), Partitions: one.Partitions})
	}
	r := &classic.JoinRequest{
		Token: c, MemberID: c.id, NewMemberID: fmt.Sprintf("%s-%d", c.name, w.serial), InstanceID: c.instance,
		RebalanceTimeout: 5 * time.Second, SessionTimeout: w.settings.SessionTimeout,
		ProtocolType: classic.ConsumerProtocolType, Protocols: []classic.Protocol{{Name: "p", Metadata: metadata.AppendTo(nil)}},
	}
	c.waiting = true
	w.event(func(out *Effects) { w.g.Join(w.now, r, out) })
}

func (w *world) joined(c *client, result classic.JoinResult) {
	switch result.Err {
	case nil:
		c.id, c.epoch, c.heard, c.waiting = result.MemberID, result.Generation, w.now, true
		w.event(func(out *Effects) {
			w.g.Sync(w.now, &classic.SyncRequest{Token: c, MemberID: c.id, InstanceID: c.instance, Generation: c.epoch}, out)
		})
	case kerr.CoordinatorNotAvailable, kerr.GroupMaxSizeReached:
	default:
		c.forget()
	}
}

func (w *world) synced(c *client, result classic.SyncResult) {
	switch result.Err {
	case nil:
		c.told = w.g.readAssignment(result.Assignment)
		c.classic.stable = len(c.uses.without(c.told)) == 0
		c.uses, c.heard = c.told, w.now
	case kerr.CoordinatorNotAvailable, kerr.RebalanceInProgress:
	default:
		c.forget()
	}
}
