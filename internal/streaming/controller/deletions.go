package controller

import (
	"errors"
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// deletions deletes the topics that /admin/delete_topics names. They need not be whole: the replicas
// of a reassignment in progress are deleted, too.
//
// The controller's goroutine and the connections to the brokers also serve elections, which must not
// wait for the deletion of many topics. So each broker is asked for at most about replicasAtOnce
// replicas at the same time, and each answer leads to a small step.
type deletions struct {
	shared
	reassignments *reassignments
	enabled       bool              // delete.topic.enable
	pending       map[string]*topic // those that are being deleted
	waiting       []*topic          // pending topics whose brokers may have to be asked
	// inFlight counts the replicas whose deletion a broker has not answered.
	inFlight map[cluster.BrokerID]int
}

const replicasAtOnce = 1000

// deletion is the progress of a topic's deletion. Each replica's broker is asked once. After a
// failure, it is asked again when it has restarted.
type deletion struct {
	asked  map[replica]bool // the request to delete the replica is in flight
	done   map[replica]bool
	failed map[replica]bool // the broker is not live, or answered with an error
}

type replica struct {
	partition int32
	broker    cluster.BrokerID
}

// asked is a replica whose broker is asked to delete it.
type asked struct {
	id cluster.BrokerID
	p  *partition
}

// read begins the deletion of topics that were marked.
func (d *deletions) read() {
	d.execute([]registry.Op{{Kind: registry.OpChildren, Path: registry.PathDeleteTopics, Watch: true}}, func(results []registry.OpResult) {
		d.mark(results[0].Children, d.advance)
	})
}

// mark begins the deletion of the named topics. It removes the marks of unknown topics, or all
// marks if deletion is disabled.
func (d *deletions) mark(names []string, then func()) {
	var invalid []registry.Op
	for _, name := range names {
		t := d.topics[name]
		if t == nil || !d.enabled {
			invalid = append(invalid, registry.Op{Kind: registry.OpDelete, Path: registry.DeleteTopicPath(name), Version: registry.AnyVersion})
			continue
		}
		if t.deletion == nil {
			if earlier := d.pending[name]; earlier != nil { // its znode was deleted by another program
				d.forget(earlier)
			}
			t.deletion = &deletion{asked: map[replica]bool{}, done: map[replica]bool{}, failed: map[replica]bool{}}
			d.pending[name] = t
			d.log(slog.LevelInfo, "topic deletion started", "topic", name)
			d.tellAllBrokers(t.partitions...) // with the leader -2, so that clients do not ask for them
		}
	}
	d.flush()
	d.executeIgnoring(append(invalid, d.reassignments.abandon()...), then)
}

// advance asks brokers to delete their replicas of deleted topics, and finishes the topics that
// have no replica left. All replicas of a topic stop before any is deleted, so that no follower asks
// a deleted leader.
func (d *deletions) advance() {
	d.waiting = nil
	for _, name := range slices.Sorted(maps.Keys(d.pending)) {
		d.waiting = append(d.waiting, d.pending[name])
	}
	d.advanceAfter(d.waiting)
}

// advanceAfter is advance if only some pending topics have changed.
func (d *deletions) advanceAfter(changed []*topic) {
	var finished []*topic
	for _, t := range changed {
		switch {
		case d.topics[t.name] != t: // its znode was deleted by another program
			d.forget(t)
		case t.deletion.complete(t):
			finished = append(finished, t)
		}
	}
	var asking []asked
	if d.mostInFlight() <= replicasAtOnce/2 { // otherwise requests get ever smaller, and each costs an fsync
		for ; len(d.waiting) > 0 && d.mostInFlight() < replicasAtOnce; d.waiting = d.waiting[1:] {
			if t := d.waiting[0]; d.topics[t.name] == t {
				asking = append(asking, d.due(t)...)
			}
		}
	}
	for _, deleteReplica := range []bool{false, true} {
		for _, ask := range asking {
			d.tellStop(ask.id, ask.p, deleteReplica)
		}
		d.flush()
	}
	d.finish(finished)
}

func (d *deletions) mostInFlight() (most int) {
	for _, replicas := range d.inFlight {
		most = max(most, replicas)
	}
	return most
}

func (d *deletions) forget(t *topic) {
	for r := range t.deletion.asked {
		d.inFlight[r.broker]--
	}
	delete(d.pending, t.name)
}

// complete reports whether all replicas have been deleted.
func (d *deletion) complete(t *topic) bool {
	replicas := 0
	for _, p := range t.partitions {
		replicas += len(p.assignment.Replicas)
	}
	return len(d.done) == replicas
}

// due returns the replicas whose brokers must be asked now.
func (d *deletions) due(t *topic) (asking []asked) {
	for _, p := range t.partitions {
		for _, id := range p.assignment.Replicas {
			r := replica{p.tp.Partition, id}
			if t.deletion.done[r] || t.deletion.asked[r] || t.deletion.failed[r] {
				continue
			}
			if !d.live(id) {
				t.deletion.failed[r] = true
				continue
			}
			t.deletion.asked[r] = true
			d.inFlight[id]++
			asking = append(asking, asked{id, p})
		}
	}
	return asking
}

// finish removes the znodes of topics whose replicas have all been deleted. The mark goes last: if
// the controller dies in between, the next one continues.
func (d *deletions) finish(topics []*topic) {
	if len(topics) == 0 {
		return
	}
	var trees []registry.Op
	for _, t := range topics {
		trees = append(trees,
			registry.Op{Kind: registry.OpDeleteTree, Path: registry.TopicPath(t.name)},
			registry.Op{Kind: registry.OpDeleteTree, Path: registry.TopicConfigPath(t.name)})
	}
	d.execute(append(trees, d.keepEpochs(topics)...), func(results []registry.OpResult) {
		marks := []registry.Op{registry.NextTopicGeneration()}
		for i, t := range topics {
			if err := errors.Join(results[2*i].Err, results[2*i+1].Err); err != nil {
				d.log(slog.LevelError, "cannot delete a topic's nodes", "topic", t.name, "error", err)
				continue
			}
			d.removeTopic(t.name)
			d.forget(t)
			d.log(slog.LevelInfo, "topic deleted", "topic", t.name)
			marks = append(marks, registry.Op{Kind: registry.OpDelete, Path: registry.DeleteTopicPath(t.name), Version: registry.AnyVersion})
		}
		d.executeIgnoring(marks, nothing)
	})
}

// keepEpochs returns the writes that save the leader epochs of topics. Trees are deleted after the rest of their batch.
func (d *deletions) keepEpochs(topics []*topic) []registry.Op {
	changed := false
	for _, t := range topics {
		for _, p := range t.partitions {
			changed = d.deletedEpochs.Note(t.name, p.state.LeaderEpoch) || changed
		}
	}
	if !changed {
		return nil
	}
	return d.deletedEpochs.Writes()
}

func (d *deletions) onAnswer(event stopReplicaAnswered) {
	b := d.brokers[event.id]
	if b == nil || b.Epoch != event.epoch {
		return // the loss of the broker has marked its replicas as failed
	}
	errs := map[cluster.TopicPartition]int16{}
	for _, answer := range event.response.Partitions {
		errs[cluster.TopicPartition{Topic: answer.Topic, Partition: answer.Partition}] = answer.ErrorCode
	}
	var changed []*topic
	for _, asked := range event.request.Topics {
		t := d.pending[asked.Topic]
		if t == nil {
			continue
		}
		changed = append(changed, t)
		for _, state := range asked.PartitionStates {
			r := replica{state.Partition, event.id}
			if !state.Delete || !t.deletion.asked[r] {
				continue
			}
			delete(t.deletion.asked, r)
			d.inFlight[event.id]--
			code, answered := errs[cluster.TopicPartition{Topic: asked.Topic, Partition: state.Partition}]
			if event.response.ErrorCode == 0 && (!answered || code == 0) {
				t.deletion.done[r] = true
				continue
			}
			t.deletion.failed[r] = true
			d.log(slog.LevelWarn, "a replica could not be deleted", "topic", asked.Topic, "partition", state.Partition, "broker", event.id,
				"error", kerr.ErrorForCode(max(code, event.response.ErrorCode)))
		}
	}
	d.advanceAfter(changed)
}

// failOn marks the replicas of a lost broker as failed: it will not answer.
func (d *deletions) failOn(id cluster.BrokerID) {
	for _, t := range d.pending {
		for r := range t.deletion.asked {
			if r.broker == id {
				delete(t.deletion.asked, r)
				d.inFlight[id]--
				t.deletion.failed[r] = true
			}
		}
	}
}

// resume asks brokers that have started to delete the replicas that they could not delete before.
func (d *deletions) resume(started []cluster.BrokerID) {
	for _, t := range d.pending {
		for r := range t.deletion.failed {
			if slices.Contains(started, r.broker) {
				delete(t.deletion.failed, r)
			}
		}
	}
	d.advance()
}
