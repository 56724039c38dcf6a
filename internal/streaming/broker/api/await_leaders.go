package api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/metadata"
)

// When a leader dies, its clients lose their connection and ask another broker for metadata, mostly
// before a new leader is elected. If the response names the dead leader again, they pause before
// they retry: Java's client for 100 ms, librdkafka's for up to 2 s, franz-go for up to 5 s. So
// before a broker responds, it checks that the leaders in the response are alive. If one has died,
// the broker delays the response until it knows the next leader. The broker cannot rely on its own
// connections to the dead process, because the client's connection may close first.
const (
	// leaderWait limits how long a response is delayed.
	leaderWait = 200 * time.Millisecond
	// leaderWaitersMax limits the requests that wait. Further ones are answered immediately.
	leaderWaitersMax = 1000
	// A process that is being killed may close its port after its connections. So if a leader
	// closes a connection, the broker dials up to leaderDials times.
	leaderDials = 5
)

// leaderCheck checks whether leaders are alive.
type leaderCheck struct {
	*node
	maxWait time.Duration // leaderWait
	ping    func(context.Context, cluster.BrokerID) error

	sync.Mutex
	waiters int
	pings   map[cluster.BrokerID]*leaderPing // in progress
}

func newLeaderCheck(n *node, ping func(context.Context, cluster.BrokerID) error) *leaderCheck {
	return &leaderCheck{node: n, maxWait: leaderWait, ping: ping, pings: map[cluster.BrokerID]*leaderPing{}}
}

// leaderPing asks one leader whether it is alive, on behalf of all requests that wait for it.
type leaderPing struct {
	began time.Time
	done  chan struct{}
	dead  bool // set before done is closed
}

// await calls answer when none of the leaders in the response to a Metadata request is dead, and
// after leaderWait at the latest.
func (c *leaderCheck) await(body *kmsg.MetadataRequest, answer func()) {
	if leaders, known := c.leadersAsked(c.metadata.Image(), body); known && len(leaders) == 0 || !c.enter() {
		answer()
		return
	}
	probe := leaderProbe{check: c, began: c.runner.Now(), pings: map[cluster.BrokerID]*leaderPing{}}
	c.runner.Do(func() {
		ctx, cancel := c.runner.WithTimeout(context.Background(), c.maxWait)
		defer cancel()
		c.metadata.Await(ctx, c.runner, func(image *metadata.Image) bool {
			leaders, known := c.leadersAsked(image, body)
			return known && !probe.anyDead(ctx, slices.Sorted(maps.Keys(leaders)), image)
		})
		c.leave()
		answer()
	})
}

// leadersAsked returns the other brokers that lead the partitions in a Metadata
// request. known is false if one of the leaders has left the cluster and is about to be replaced.
func (c *leaderCheck) leadersAsked(image *metadata.Image, body *kmsg.MetadataRequest) (leaders map[cluster.BrokerID]bool, known bool) {
	leaders, known = map[cluster.BrokerID]bool{}, true
	add := func(topic *metadata.Topic) {
		for _, partition := range topic.Partitions {
			if partition == nil || partition.Leader == c.id || partition.Leader < 0 {
				continue
			}
			if !image.Alive(partition.Leader) {
				known = false
			} else if _, found := image.Endpoint(partition.Leader, c.config.InterBrokerListener); found {
				leaders[partition.Leader] = true
			}
		}
	}
	if body.Topics == nil {
		for topic := range image.Topics() {
			add(topic)
		}
	}
	for i := range body.Topics {
		if topic := topicAsked(image, &body.Topics[i]); topic != nil {
			add(topic)
		}
	}
	return leaders, known
}

func (c *leaderCheck) enter() bool {
	c.Lock()
	defer c.Unlock()
	if c.waiters >= leaderWaitersMax {
		return false
	}
	c.waiters++
	return true
}

func (c *leaderCheck) leave() {
	c.Lock()
	defer c.Unlock()
	c.waiters--
}

// leaderProbe has the answers of leaders for one Metadata request. When a new leader is elected,
// the broker does not ask the others again, because the client is waiting.
type leaderProbe struct {
	check *leaderCheck
	began time.Time
	pings map[cluster.BrokerID]*leaderPing
}

// anyDead reports whether one of the leaders refuses connections. One that does not answer in time
// may be alive. It also returns true when there is newer metadata, which may have replaced a silent one.
func (p *leaderProbe) anyDead(ctx context.Context, leaders []cluster.BrokerID, image *metadata.Image) bool {
	c := p.check
	for _, id := range leaders { // all at the same time
		if p.pings[id] == nil {
			p.pings[id] = c.startPing(id)
		}
	}
	for _, id := range leaders {
		for ping := p.pings[id]; ; ping = p.pings[id] {
			if !c.runner.Wait(ctx, time.Time{}, ping.done, image.Superseded()) {
				return false
			}
			if c.metadata.Image() != image {
				return true
			}
			if ping.dead {
				delete(p.pings, id) // the broker may return
				return true
			}
			if !ping.began.Before(p.began) {
				break
			}
			p.pings[id] = c.startPing(id) // an earlier answer proves nothing
		}
	}
	return false
}

// startPing returns the ping to a leader that is in progress, or starts one.
func (c *leaderCheck) startPing(id cluster.BrokerID) *leaderPing {
	c.Lock()
	defer c.Unlock()
	if ping := c.pings[id]; ping != nil {
		return ping
	}
	ping := &leaderPing{began: c.runner.Now(), done: make(chan struct{})}
	c.pings[id] = ping
	c.runner.Do(func() {
		ping.dead = c.isDead(id)
		c.Lock()
		delete(c.pings, id)
		c.Unlock()
		close(ping.done)
	})
	return ping
}

func (c *leaderCheck) isDead(id cluster.BrokerID) bool {
	ctx, cancel := c.runner.WithTimeout(context.Background(), c.maxWait)
	defer cancel()
	for range leaderDials {
		err := c.ping(ctx, id)
		if err == nil || ctx.Err() != nil {
			return false
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			return true
		}
		background.Sleep(ctx, c.runner, health.Redial)
	}
	return false
}
