package balancer

import (
	"context"
	"slices"
	"sync"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
)

const (
	// surveyLasts is how long a survey of the brokers serves new topics, and surveyLastsPer adds to it for each partition.
	surveyLasts, surveyLastsPer = time.Second, time.Millisecond
	// surveyWait bounds how long new topics wait for a survey. Then they use the one before, if there is one.
	surveyWait = 200 * time.Millisecond
)

// Placer adapts the replicas of new partitions to the load and room of the brokers. It runs on every broker, also
// without understudy.auto.balance.enable.
type Placer struct {
	Metadata     *metadata.Cache
	Peers        peers.Network
	Runner       background.Runner
	Unresponsive func() []cluster.BrokerID

	mu struct {
		sync.Mutex
		brokers  []balance.Broker // of the last survey, with the partitions that were placed since
		expires  time.Time
		arrivals int           // of the metadata at the last survey
		began    time.Time     // the survey that runs
		done     chan struct{} // closed at its end; nil: none runs
	}
}

// Improve is a topics.Improver. Without a survey of all these brokers, the lists stay as they are.
func (p *Placer) Improve(among []cluster.BrokerID, existing, lists [][]cluster.BrokerID) {
	if len(among) < 2 {
		return
	}
	if done, began := p.refresh(); done != nil {
		p.Runner.Wait(context.Background(), began.Add(surveyWait), done)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c := balance.Cluster{Brokers: slices.DeleteFunc(slices.Clone(p.mu.brokers), func(b balance.Broker) bool {
		return !slices.Contains(among, cluster.BrokerID(b.ID))
	})}
	for i, list := range slices.Concat(lists, existing) {
		c.Partitions = append(c.Partitions, balance.Partition{
			TopicPartition: cluster.TopicPartition{Partition: int32(i)}, Replicas: numbers(list), Fixed: i >= len(lists),
		})
	}
	if len(c.Brokers) == len(among) {
		moves, _ := balance.Place(c) // with an error there are none
		for _, move := range moves {
			lists[move.Partition] = cluster.BrokerIDs(move.To)
		}
	}
	for _, list := range lists {
		balance.AddOther(p.mu.brokers, &balance.Partition{Replicas: numbers(list)})
	}
}

// refresh begins a survey if one is due, and returns the one that runs.
func (p *Placer) refresh() (done <-chan struct{}, began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := p.Runner.Now(); p.mu.done == nil && (now.After(p.mu.expires) || p.mu.arrivals != p.Metadata.Image().Arrivals()) {
		p.mu.done, p.mu.began = make(chan struct{}), now
		p.Runner.Loop(p.survey)
	}
	return p.mu.done, p.mu.began
}

func (p *Placer) survey(ctx context.Context) {
	image, unresponsive := p.Metadata.Image(), p.Unresponsive()
	disks := measure(ctx, p.Peers, slices.DeleteFunc(slices.Clone(image.Brokers()), func(b cluster.Broker) bool {
		return slices.Contains(unresponsive, b.ID)
	}))
	brokers, byID := make([]balance.Broker, len(image.Brokers())), map[cluster.BrokerID][]balance.Broker{}
	for i, b := range image.Brokers() {
		brokers[i], byID[b.ID] = balance.Broker{ID: int32(b.ID), Rack: b.Rack, Directories: disks.dirs[int32(b.ID)]}, brokers[i:i+1]
	}
	for tp, of := range partitionsOf(image) {
		partition := &balance.Partition{Replicas: numbers(of.Replicas), Bytes: disks.sizes[tp]}
		for _, id := range of.Replicas {
			balance.AddOther(byID[id], partition) // it searches all brokers that it gets
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.mu.done)
	p.mu.brokers, p.mu.arrivals, p.mu.done = brokers, image.Arrivals(), nil
	p.mu.expires = p.Runner.Now().Add(surveyLasts + time.Duration(image.PartitionCount())*surveyLastsPer)
}
