package streaming

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
)

// The disposable topic: an administrator creates it, adds partitions, deletes it, and creates it
// again, during faults. Its clients continue all the time.

const disposablePartitions = 3 // at most

func disposableAt(partition int) cluster.TopicPartition {
	return cluster.TopicPartition{Topic: disposable, Partition: int32(partition)}
}

// changeTopic does what can be done to the topic next.
func (w *world) changeTopic(rng *rand.Rand) {
	p := w.check.live[disposableAt(0)]
	switch {
	case p == nil:
		w.changes.disturb(rng)
		w.createTopic(disposable, 1+rng.IntN(disposablePartitions-1))
	case p.deleting, len(w.controllersOf(p)) == 0: // on its way out; or in, and the controller refuses
	case rng.IntN(3) == 0:
		w.growTopic()
	default:
		w.changes.delete(p, rng)
	}
	for number := range disposablePartitions {
		if tp := disposableAt(number); w.check.live[tp] != nil {
			w.serve(tp, rng.Uint64())
		}
	}
}

// controllersOf returns the brokers that act as the controller and know the topic. Some may have been replaced.
func (w *world) controllersOf(p *partitionTruth) []*broker {
	return slices.DeleteFunc(slices.Clone(w.brokers), func(b *broker) bool {
		if !b.controls() {
			return true
		}
		name, found := b.meta.Image().TopicName(p.id)
		return !found || name != p.tp.Topic
	})
}

// growTopic adds a partition, as CreatePartitions does.
func (w *world) growTopic() {
	count := 0
	for w.check.live[disposableAt(count)] != nil {
		count++
	}
	if count == disposablePartitions || slices.ContainsFunc(w.check.parts, func(p *partitionTruth) bool {
		return p.tp.Topic == disposable && !p.gone && p.moving
	}) {
		return // as a broker refuses it while there is a reassignment
	}
	w.Trace("grow", "topic %s to %d partitions", disposable, count+1)
	if err := w.ensemble.as(w.admin).AlterTopicAssignment(context.Background(), disposable, func(assignment *registry.TopicAssignment) error {
		assignment.Partitions[int32(count)] = registry.Assignment{Replicas: w.replicasFor(w.topics + count)}
		return nil
	}); err != nil {
		panic(err)
	}
}

// serve gives a partition its clients, and these something to send until the faults are over.
func (w *world) serve(tp cluster.TopicPartition, seed uint64) {
	if w.served[tp] {
		return
	}
	w.served[tp] = true
	first := len(w.clients)
	w.addClients(tp)
	rng := rand.New(rand.NewPCG(seed, 2))
	for _, c := range w.clients[first:] {
		if !c.producer {
			continue
		}
		var offer func()
		offer = func() {
			if !w.Calm {
				c.offer(1+rng.IntN(3), rng)
				w.After(time.Duration(20+rng.IntN(200))*time.Millisecond, offer)
			}
		}
		w.After(0, offer)
	}
}
