// Package source is a standby's client of the cluster that it follows: Kafka 1.1 or later, or understudy. It sends only
// requests that read, except for the orders to a source that fences itself. It decides nothing.
package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/peers"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/topics"
	"understudy/internal/streaming/wire"
)

// askTimeout bounds one request, with its connection.
const askTimeout = 5 * time.Second

// Cluster is a source. Its methods may be called concurrently.
type Cluster struct {
	network Network
	runner  background.Runner
	id      string // "": any
	view    atomic.Pointer[View]
	// Outdated is woken when a failure suggests that the view is.
	Outdated queue.Signal

	mu     sync.Mutex
	shared map[string]peers.Connection // by address; nil after Close
	last   string                      // the address that has last described the cluster
	since  time.Time                   // when that was chosen
}

// New returns a source. With an id, it uses no broker of another cluster: addresses move in a switch.
func New(network Network, id string, runner background.Runner) *Cluster {
	return &Cluster{network: network, runner: runner, id: id, Outdated: queue.NewSignal(), shared: map[string]peers.Connection{}}
}

// View is the source's metadata. It does not change.
type View struct {
	ID      string
	Asked   time.Time
	Broker  cluster.BrokerID // any one
	Brokers map[cluster.BrokerID]cluster.Endpoint
	Topics  map[string]*Topic // those to copy
	Unclear []string          // topics that it names without their partitions
	Highest cluster.LeaderEpoch
}

// hiddenEpoch is assumed of a source that shows no leader epochs. Its markers still have them, as their coordinator epochs.
const hiddenEpoch = 1 << 20

// Topic is a part of a View.
type Topic struct {
	ID         cluster.TopicID // zero before Kafka 2.8
	Replicas   int
	Partitions []Leader
}

// Leader leads one partition.
type Leader struct {
	ID    cluster.BrokerID    // NoBroker: none
	Epoch cluster.LeaderEpoch // NoLeaderEpoch before Kafka 2.1
}

// Names returns the names of the topics in order.
func (v *View) Names() []string { return slices.Sorted(maps.Keys(v.Topics)) }

// Sizes returns how many partitions each topic has.
func (v *View) Sizes() map[string]int {
	sizes := map[string]int{}
	for name, topic := range v.Topics {
		sizes[name] = len(topic.Partitions)
	}
	return sizes
}

// BrokerIDs returns the brokers in order.
func (v *View) BrokerIDs() []cluster.BrokerID { return slices.Sorted(maps.Keys(v.Brokers)) }

// Leader returns a partition's leader, if the source has both.
func (v *View) Leader(tp cluster.TopicPartition) (Leader, bool) {
	topic := v.Topics[tp.Topic]
	if topic == nil || tp.Partition < 0 || int(tp.Partition) >= len(topic.Partitions) {
		return Leader{}, false
	}
	_, alive := v.Brokers[topic.Partitions[tp.Partition].ID]
	return topic.Partitions[tp.Partition], alive
}

// Leaders returns those of all partitions that have one.
func (v *View) Leaders() map[cluster.TopicPartition]Leader {
	leaders := map[cluster.TopicPartition]Leader{}
	for name, topic := range v.Topics {
		for number, leader := range topic.Partitions {
			if _, alive := v.Brokers[leader.ID]; alive {
				leaders[cluster.TopicPartition{Topic: name, Partition: int32(number)}] = leader
			}
		}
	}
	return leaders
}

// View returns the result of the latest Refresh that has succeeded, or nil.
func (c *Cluster) View() *View { return c.view.Load() }

// stayMax is for how long one broker is asked for the metadata. A broker that has lost its cluster continues to answer,
// and to call itself a leader.
const stayMax = 10 * time.Second

// Refresh asks one broker after the other for the metadata.
func (c *Cluster) Refresh(ctx context.Context) (*View, error) {
	seeds, failure := c.network.Seeds()
	if failure != nil {
		return nil, failure
	}
	addresses := slices.Clone(seeds)
	if old := c.View(); old != nil {
		for _, id := range old.BrokerIDs() {
			if address := old.Brokers[id].Address(); !slices.Contains(addresses, address) {
				addresses = append(addresses, address)
			}
		}
	}
	c.mu.Lock()
	if old, now := c.View(), c.runner.Now(); old == nil {
		c.since = now
	} else if now.Sub(c.since) > stayMax {
		ids := old.BrokerIDs()
		c.last, c.since = old.Brokers[ids[(slices.Index(ids, old.Broker)+1)%len(ids)]].Address(), now
	}
	first := max(slices.Index(addresses, c.last), 0)
	c.mu.Unlock()
	for i := 0; i < len(addresses) && (ctx.Err() == nil || i == 0); i++ {
		address := addresses[(first+i)%len(addresses)]
		view, err := c.describe(ctx, address)
		c.mu.Lock()
		if c.last = address; err != nil {
			c.last = addresses[(first+i+1)%len(addresses)]
		}
		if old := c.View(); err == nil && (old == nil || !view.Asked.Before(old.Asked)) {
			c.view.Store(view)
		}
		c.mu.Unlock()
		if err == nil {
			return view, nil
		}
		if failure == nil || errors.Is(err, kerr.SaslAuthenticationFailed) {
			failure = err
		}
	}
	return nil, failure
}

// Confirm returns nil if all brokers of a view have the same topics and leaders. Otherwise a leader in it may have been
// replaced, and lack records. The next Refresh then asks a broker that differs.
func (c *Cluster) Confirm(ctx context.Context, view *View) error {
	ids := view.BrokerIDs()
	errs := make([]error, len(ids))
	c.runner.Each(len(ids), len(ids), func(i int) {
		address := view.Brokers[ids[i]].Address()
		other, err := c.describe(ctx, address)
		if errs[i] = err; err == nil && !other.equals(view) {
			errs[i] = fmt.Errorf("the source's brokers %d and %d name different brokers, topics or leaders", view.Broker, ids[i])
			c.mu.Lock()
			defer c.mu.Unlock()
			c.last = address
		}
	})
	return cmp.Or(errs...)
}

func (v *View) equals(other *View) bool {
	return slices.Equal(v.BrokerIDs(), other.BrokerIDs()) &&
		maps.EqualFunc(v.Topics, other.Topics, func(a, b *Topic) bool { return a.ID == b.ID && slices.Equal(a.Partitions, b.Partitions) })
}

func (c *Cluster) describe(ctx context.Context, address string) (*View, error) {
	view := &View{Asked: c.runner.Now(), Brokers: map[cluster.BrokerID]cluster.Endpoint{}, Topics: map[string]*Topic{}}
	response, err := c.askAt(ctx, address, &kmsg.MetadataRequest{Version: 12})
	if err != nil {
		return nil, err
	}
	metadata := response.(*kmsg.MetadataResponse)
	if len(metadata.Brokers) == 0 || metadata.ClusterID == nil {
		return nil, fmt.Errorf("%s does not know its cluster yet", address)
	}
	view.ID, view.Broker = *metadata.ClusterID, cluster.BrokerID(metadata.Brokers[0].NodeID)
	for _, b := range metadata.Brokers {
		endpoint := cluster.Endpoint{Host: b.Host, Port: b.Port}
		if view.Brokers[cluster.BrokerID(b.NodeID)] = endpoint; endpoint.Address() == address {
			view.Broker = cluster.BrokerID(b.NodeID)
		}
	}
	for i := range metadata.Topics {
		view.add(&metadata.Topics[i])
	}
	return view, nil
}

// shareState is the topic of Kafka 4's share groups, which we lack.
const shareState = "__share_group_state"

func (v *View) add(t *kmsg.MetadataResponseTopic) {
	if t.Topic == nil || topics.ValidateName(*t.Topic) != nil || *t.Topic == shareState || !cluster.RulesOf(*t.Topic).Copied() {
		return
	}
	if len(t.Partitions) == 0 {
		if t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
			v.Unclear = append(v.Unclear, *t.Topic)
		}
		return
	}
	topic := &Topic{ID: t.TopicID, Partitions: slices.Repeat([]Leader{{cluster.NoBroker, cluster.NoLeaderEpoch}}, len(t.Partitions))}
	for _, p := range t.Partitions {
		if p.Partition >= 0 && int(p.Partition) < len(topic.Partitions) {
			topic.Partitions[p.Partition] = Leader{cluster.BrokerID(p.Leader), cluster.LeaderEpoch(p.LeaderEpoch)}
		}
		v.Highest = max(v.Highest, cluster.LeaderEpoch(p.LeaderEpoch))
		if p.Leader >= 0 && p.LeaderEpoch < 0 {
			v.Highest = max(v.Highest, hiddenEpoch)
		}
		if topic.Replicas == 0 || len(p.Replicas) < topic.Replicas {
			topic.Replicas = len(p.Replicas) // a partition that is moving has more
		}
	}
	v.Topics[*t.Topic] = topic
}

// Endpoint is for fetcher.Source.
func (c *Cluster) Endpoint(id cluster.BrokerID) (endpoint cluster.Endpoint, err error) {
	found := false
	if view := c.View(); view != nil {
		endpoint, found = view.Brokers[id]
	}
	if !found {
		c.Outdated.Wake()
		return endpoint, fmt.Errorf("the source does not list its broker %d", id)
	}
	return endpoint, nil
}

// Dial is for fetcher.Source.
func (c *Cluster) Dial(ctx context.Context, endpoint cluster.Endpoint, options wire.ClientOptions) (peers.Connection, error) {
	connection, err := c.dial(ctx, endpoint.Address(), options)
	if err != nil {
		c.Outdated.Wake()
	}
	return connection, err
}

func (c *Cluster) dial(ctx context.Context, address string, options wire.ClientOptions) (peers.Connection, error) {
	options.ClientID = plan.ClientID
	connection, err := c.network.Dial(ctx, address, options)
	if err != nil {
		return nil, err
	}
	response, err := connection.Do(ctx, &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		err = fmt.Errorf("it ends the connection, and may demand a login: %w", err)
	} else if id := response.(*kmsg.MetadataResponse).ClusterID; c.id != "" && (id == nil || *id != c.id) {
		err = fmt.Errorf("it is not of the cluster %s", c.id)
	}
	if err != nil {
		connection.Close()
		return nil, err
	}
	return connection, nil
}

// Ask sends a request to a broker of the latest view.
func (c *Cluster) Ask(ctx context.Context, broker cluster.BrokerID, request kmsg.Request) (kmsg.Response, error) {
	endpoint, err := c.Endpoint(broker)
	if err != nil {
		return nil, err
	}
	return c.askAt(ctx, endpoint.Address(), request)
}

func (c *Cluster) askAt(ctx context.Context, address string, request kmsg.Request) (response kmsg.Response, err error) {
	ctx, cancel := c.runner.WithTimeout(ctx, askTimeout)
	defer cancel()
	connection, err := c.sharedWith(ctx, address)
	if err == nil {
		if response, err = connection.Do(ctx, request); errors.Is(err, context.DeadlineExceeded) {
			connection.Close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	return response, nil
}

func (c *Cluster) sharedWith(ctx context.Context, address string) (peers.Connection, error) {
	c.mu.Lock()
	known := c.shared[address]
	c.mu.Unlock()
	if known != nil && known.Err() == nil {
		return known, nil
	}
	fresh, err := c.dial(ctx, address, wire.ClientOptions{})
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch known = c.shared[address]; {
	case c.shared == nil:
		fresh.Close()
	case known != nil && known.Err() == nil:
		fresh.Close()
		return known, nil
	default:
		c.shared[address] = fresh
	}
	return fresh, nil
}

// Close ends the shared connections.
func (c *Cluster) Close() {
	c.mu.Lock()
	shared := c.shared
	c.shared = nil
	c.mu.Unlock()
	for _, address := range slices.Sorted(maps.Keys(shared)) {
		shared[address].Close()
	}
}
