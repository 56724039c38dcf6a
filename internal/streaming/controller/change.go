package controller

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/registry"
)

// defaultChunk is Settings.Chunk, if it is not set.
const defaultChunk = 1000

// stateWriter changes the states of partitions that have a state znode.
type stateWriter struct {
	shared
	epoch   cluster.ControllerEpoch
	records electionRecords
	chunk   int // Settings.Chunk
}

// decision computes a partition's next state from the cached one. write is false if there is
// nothing to write. It is called again after a conflict, so it must not have side effects.
type decision func(p *partition) (next cluster.PartitionState, write bool, err error)

// outcome is the result for one partition. If err is nil and written is false, there was nothing to
// write.
type outcome struct {
	p       *partition
	before  cluster.PartitionState
	written bool
	err     error
}

// errControllerEpoch means that a later controller has written the state znode.
var errControllerEpoch = fmt.Errorf("the partition's state was written by a later controller: %w", kerr.NotController)

// change writes new states of partitions, on condition that the cached versions are current. After
// a conflict it reads the state again, and decides again. It calls each once for every partition,
// ordered within a chunk, and done at the end.
func (w *stateWriter) change(parts []*partition, decide decision, each func(outcome), done func()) {
	if len(parts) == 0 {
		done()
		return
	}
	now, rest := w.nextChunk(parts)
	w.changeChunk(now, nil, decide, each, func() {
		for _, p := range now {
			w.note(p)
		}
		w.flush()
		w.change(rest, decide, each, done)
	})
}

// nextChunk divides partitions into those of the next chunk and the rest.
func (w *stateWriter) nextChunk(parts []*partition) (now, rest []*partition) {
	size := min(w.chunk, len(parts))
	return parts[:size], parts[size:]
}

// attempt has the states that were written before a conflict. If the znode has this state, then the
// write succeeded and its response was lost.
type attempt map[*partition]cluster.PartitionState

func (w *stateWriter) changeChunk(parts []*partition, tried attempt, decide decision, each func(outcome), done func()) {
	var (
		ops     []registry.Op
		writing []*partition
		wanted  = attempt{}
		newest  = w.newestRegistration()
	)
	for _, p := range parts {
		if last, ok := tried[p]; ok && sameState(&p.state, &last) {
			each(outcome{p: p, written: true})
			continue
		}
		if p.known && p.state.ControllerEpoch > w.epoch {
			w.refuseLaterController(p, each)
			continue
		}
		next, write, err := decide(p)
		if err != nil || !write {
			each(outcome{p: p, err: err})
			continue
		}
		if next.LeaderEpoch > p.state.LeaderEpoch {
			next.LeaderEpoch = w.aboveFloor(next.LeaderEpoch) + w.gap(p, &next)
		}
		next.ControllerEpoch = w.epoch
		next.AsOf = newest
		if w.keepsAsOf(p, &next) {
			next.AsOf = p.state.AsOf
		}
		next.Eligible = w.stillEligible(p, &next)
		if next.Leader != p.state.Leader || w.bounced(p, next.Leader) {
			next.AheadOf = nil
		}
		wanted[p] = next
		writing = append(writing, p)
		ops = append(ops, registry.Op{
			Kind: registry.OpSet, Path: registry.StatePath(p.tp),
			Data: registry.EncodePartitionState(&next), Version: int32(p.state.PartitionEpoch),
		})
	}
	w.execute(ops, func(results []registry.OpResult) {
		var conflicts []*partition
		for i, p := range writing {
			switch {
			case results[i].Err == nil:
				before := p.state
				next := wanted[p]
				w.records.note(p, &next, w.now)
				p.state = next
				p.state.PartitionEpoch = cluster.PartitionEpoch(results[i].Version)
				each(outcome{p: p, before: before, written: true})
			case errors.Is(results[i].Err, registry.ErrBadVersion):
				conflicts = append(conflicts, p)
			case errors.Is(results[i].Err, registry.ErrNoNode):
				each(outcome{p: p, err: refusal.New(kerr.UnknownTopicOrPartition, "The state node of %v does not exist.", p.tp)})
			default:
				each(outcome{p: p, err: fmt.Errorf("write the state of %v: %w", p.tp, results[i].Err)})
			}
		}
		w.reread(conflicts, each, func(fresh []*partition) {
			if len(fresh) == 0 {
				done()
				return
			}
			w.changeChunk(fresh, wanted, decide, each, done)
		})
	})
}

// gap returns how many leader epochs are left out before a leader begins that has not been in sync all the time.
// Nothing shows whether the cluster has been in this state before, and was then restored. A client, another
// broker or a copy of a disk may have the epochs that followed then. If they were used again, logs with
// different records would look the same. So the clock varies the distance.
//
// The gap also tells a replica that returns later to keep what it truncates (cluster.LeaderEpoch.FollowsGap).
// inquiry.Decision.Uncommitted has the exception.
func (w *stateWriter) gap(p *partition, next *cluster.PartitionState) cluster.LeaderEpoch {
	leader := w.brokers[next.Leader]
	if leader == nil || !leader.Ours || !next.LeaderEpoch.Plausible() {
		return 0
	}
	if p.inquiry == nil && !w.restarted(p, leader) && slices.Contains(p.state.ISR, next.Leader) {
		return 0
	}
	return w.varyingGap()
}

func (w *stateWriter) varyingGap() cluster.LeaderEpoch {
	return cluster.EpochReserve + cluster.LeaderEpoch(w.now.UnixMilli()%(10*cluster.EpochReserve))
}

// firstEpoch returns the leader epoch with which new partitions of a topic begin. That is 0, as in Kafka, unless the
// topic has partitions that may have been restored: those have had a gap, or have no leader yet. Then a broker that
// is away may have the new partition already, under the same topic id, with other records in epoch 0.
func (w *stateWriter) firstEpoch(t *topic) cluster.LeaderEpoch {
	first := w.deletedEpochs.Next(t.name) // not 0 if a deleted topic of this name has had a gap
	first = max(first, t.firstEpoch)
	for _, p := range t.partitions {
		epoch := p.state.LeaderEpoch
		mayBeRestored := epoch.FollowsGap(0) || p.state.Leader < 0
		if p.known && epoch.Plausible() && mayBeRestored {
			first = max(first, epoch+w.varyingGap())
		}
	}
	return w.aboveFloor(first)
}

// refuseLaterController reports a partition that a later controller has written. So this controller
// has been replaced, but does not know it yet.
func (w *stateWriter) refuseLaterController(p *partition, each func(outcome)) {
	w.log(slog.LevelError, "partition state is from a later controller", "topic", p.tp.Topic, "partition", p.tp.Partition,
		"controllerEpoch", p.state.ControllerEpoch, "ours", w.epoch,
		"remedy", "if this lasts, KRaft has left it: run understudy doctor")
	each(outcome{p: p, err: errControllerEpoch})
}

// reread reads states into the cache. It calls each, unless it is nil, for partitions whose state
// cannot be read, and passes the others to then.
func (w *stateWriter) reread(parts []*partition, each func(outcome), then func(fresh []*partition)) {
	w.execute(stateReads(parts), func(results []registry.OpResult) {
		var fresh []*partition
		for i, p := range parts {
			err := results[i].Err
			if err == nil {
				var state cluster.PartitionState
				state, err = w.decodeState(p.tp, &results[i])
				if p.known && state.PartitionEpoch < p.state.PartitionEpoch {
					err = fmt.Errorf("the state of %v has version %d, and had %d: ZooKeeper's data have become older",
						p.tp, state.PartitionEpoch, p.state.PartitionEpoch)
				}
				if err == nil {
					p.state = state
					p.known = true
					w.note(p)
					fresh = append(fresh, p)
					continue
				}
			}
			if each != nil {
				each(outcome{p: p, err: err})
			}
		}
		then(fresh)
	})
}

func stateReads(parts []*partition) []registry.Op {
	ops := make([]registry.Op, len(parts))
	for i, p := range parts {
		ops[i] = registry.Op{Kind: registry.OpGet, Path: registry.StatePath(p.tp)}
	}
	return ops
}

// decodeState decodes a state znode. Its AsOf is that of the last write, if it is unknown when the
// state was decided: Apache's controllers do not say so.
func (w *stateWriter) decodeState(tp cluster.TopicPartition, result *registry.OpResult) (cluster.PartitionState, error) {
	state, err := registry.DecodePartitionState(tp, result.Data, result.Version)
	written := cluster.BrokerEpoch(result.Mzxid)
	if state.AsOf == 0 || state.AsOf > written {
		state.AsOf = written
	}
	state.DoubtEligible(w.epoch)
	return state, err
}

// noLeader returns the error of an election that found no leader, with the code for clients.
func noLeader(p *partition, code *kerr.Error) error {
	return refusal.New(code, "No replica of %v that could lead is alive and in sync (assigned %v, in sync %v).", p.tp, p.assignment.Replicas, p.state.ISR)
}

// sameState compares the contents of two state znodes. It ignores the partition epoch, which is the
// znode's version.
func sameState(a, b *cluster.PartitionState) bool {
	sameEpochs := a.LeaderEpoch == b.LeaderEpoch && a.ControllerEpoch == b.ControllerEpoch
	sameEligible := slices.Equal(a.Eligible.Replicas, b.Eligible.Replicas) && a.Eligible.MinEnd == b.Eligible.MinEnd
	return sameEpochs && sameEligible && sameRoles(a, b)
}

// sameRoles compares the parts of two states that a leader sends in AlterPartition.
func sameRoles(a, b *cluster.PartitionState) bool {
	sameLeader := a.Leader == b.Leader && a.Recovery == b.Recovery
	return sameLeader && slices.Equal(a.ISR, b.ISR) && slices.Equal(a.AheadOf, b.AheadOf)
}
