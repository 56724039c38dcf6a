package partition

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
)

// ack is an append with acks=all that waits for the high watermark.
type ack struct {
	required cluster.Offset // released when the high watermark is at least this
	epoch    cluster.LeaderEpoch
	token    any
}

// ackQueue is sorted by required. Appends arrive nearly in order, so push searches from the end.
// pop moves first, and the slice is reused.
type ackQueue struct {
	entries    []ack
	first      int
	followedIn cluster.LeaderEpoch // the last epoch in which the replica was a follower
}

func (q *ackQueue) len() int { return len(q.entries) - q.first }

func (q *ackQueue) anyUpTo(end cluster.Offset) bool {
	return q.len() > 0 && q.entries[q.first].required <= end
}

func (q *ackQueue) push(entry ack) {
	if q.first > 0 && len(q.entries) == cap(q.entries) {
		n := copy(q.entries, q.entries[q.first:])
		clear(q.entries[n:])
		q.entries, q.first = q.entries[:n], 0
	}
	at := len(q.entries)
	for at > q.first && q.entries[at-1].required > entry.required {
		at--
	}
	q.entries = slices.Insert(q.entries, at, entry)
}

func (q *ackQueue) pop() ack {
	entry := q.entries[q.first]
	q.entries[q.first] = ack{}
	q.first++
	if q.first == len(q.entries) {
		q.entries, q.first = q.entries[:0], 0
	}
	return entry
}

// Released is a waiting append whose outcome is known.
type Released struct {
	Token any
	Err   error // nil, NOT_ENOUGH_REPLICAS_AFTER_APPEND or NOT_LEADER_OR_FOLLOWER
}

// Await queues an append with the offset after its last record, and the current leader epoch. If
// this broker follows and then leads again, another record may be at that offset. So the high
// watermark acknowledges only appends since it last followed. If the leader only gets a new epoch,
// its log and the waiting appends stay the same. That also holds if it has missed epochs: a
// reassignment can take two at once.
func (r *Replica) Await(required cluster.Offset, token any) {
	r.waiting.push(ack{required: required, epoch: r.leaderEpoch, token: token})
}

// TakeReleased removes the appends whose outcome is known from the queue, and appends them to
// released. Call it after the high watermark or the role has changed.
func (r *Replica) TakeReleased(minISR int, released []Released) []Released {
	for r.waiting.len() > 0 {
		head := r.waiting.entries[r.waiting.first]
		var err error
		switch {
		case r.role != Leader || head.epoch < r.waiting.followedIn:
			err = kerr.NotLeaderForPartition
		case r.highWatermark < head.required:
			return released
		case len(r.isr.maximal()) < r.effectiveMinISR(minISR):
			err = kerr.NotEnoughReplicasAfterAppend
		}
		released = append(released, Released{Token: r.waiting.pop().token, Err: err})
	}
	return released
}

// Refused is the offset with which an append waits that a drain has refused. No high watermark reaches it.
const Refused cluster.Offset = math.MaxInt64

// TakeRefused is TakeReleased for the appends that a drain has refused, when it is over.
func (r *Replica) TakeRefused(released []Released) []Released {
	live := r.waiting.entries[r.waiting.first:]
	first := slices.IndexFunc(live, func(entry ack) bool { return entry.required == Refused })
	if first < 0 {
		return released
	}
	for _, entry := range live[first:] {
		released = append(released, Released{Token: entry.token, Err: kerr.NotLeaderForPartition})
	}
	r.waiting.entries = slices.Delete(r.waiting.entries, r.waiting.first+first, len(r.waiting.entries))
	return released
}

// Waiting returns the number of waiting appends.
func (r *Replica) Waiting() int { return r.waiting.len() }

// ReleaseAll ends all waiting appends with the same error: the log has failed, leadership is
// suspended, or the replica is deleted.
func (r *Replica) ReleaseAll(err error, released []Released) []Released {
	for r.waiting.len() > 0 {
		released = append(released, Released{Token: r.waiting.pop().token, Err: err})
	}
	return released
}

// Forget removes the append with this token, after its timeout.
func (r *Replica) Forget(token any) {
	live := r.waiting.entries[r.waiting.first:]
	kept := slices.DeleteFunc(live, func(entry ack) bool { return entry.token == token })
	r.waiting.entries = r.waiting.entries[:r.waiting.first+len(kept)]
}
