package api

import (
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/peers"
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
	// closes a connection, the broker dials up to leaderDials times, with this pause in between.
	leaderDials = 5
	leaderPause = 2 * time.Millisecond
)

// leaderCheck checks whether leaders are alive.
type leaderCheck struct {
	*node
	patience time.Duration // leaderWait; 0: responses are never delayed
	peers    *peers.Pool

	sync.Mutex
	waiters   int
	inquiries map[cluster.BrokerID]*leaderInquiry // in progress
}

func newLeaderCheck(n *node, pool *peers.Pool) *leaderCheck {
	return &leaderCheck{node: n, patience: leaderWait, peers: pool}
}

// leaderInquiry asks one leader whether it is alive, on behalf of all requests that wait for it.
type leaderInquiry struct {
	began time.Time
	done  chan struct{}
	dead  bool // set before done is closed
}

// await calls answer when none of the leaders in the response to a Metadata request is dead, and
// after leaderWait at the latest.
func (c *leaderCheck) await(body *kmsg.MetadataRequest, answer func()) {
	if c.stepped {
		answer()
		return
	}
	if leaders, known := c.leadersAsked(c.metadata.Image(), body); known && len(leaders) == 0 || !c.enter() {
		answer()
		return
	}
	survey := leaderSurvey{check: c, began: time.Now(), inquiries: map[cluster.BrokerID]*leaderInquiry{}}
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), c.patience)
		defer cancel()
		_, _ = c.metadata.WaitFor(ctx, func(image *metadata.Image) bool {
			leaders, known := c.leadersAsked(image, body)
			return known && !survey.anyDead(ctx, leaders, image.Superseded())
		})
		c.leave()
		answer()
	}()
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
	if body.Topics == nil || body.Version == 0 && len(body.Topics) == 0 {
		for topic := range image.Topics() {
			add(topic)
		}
	}
	for i := range body.Topics {
		name, _ := image.TopicName(cluster.TopicID(body.Topics[i].TopicID))
		if body.Topics[i].Topic != nil {
			name = *body.Topics[i].Topic
		}
		if topic := image.Topic(name); topic != nil {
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

// leaderSurvey has the answers of leaders for one Metadata request. When a new leader is elected,
// the broker does not ask the others again, because the client is waiting.
type leaderSurvey struct {
	check     *leaderCheck
	began     time.Time
	inquiries map[cluster.BrokerID]*leaderInquiry
}

// anyDead reports whether one of the leaders refuses connections. One that does not answer in time
// may be alive. It also returns true when there is newer metadata, which may have replaced a silent one.
func (s *leaderSurvey) anyDead(ctx context.Context, leaders map[cluster.BrokerID]bool, superseded <-chan struct{}) bool {
	for id := range leaders { // all at the same time
		if s.inquiries[id] == nil {
			s.inquiries[id] = s.check.inquire(id)
		}
	}
	for id := range leaders {
		for settled := false; !settled; {
			inquiry := s.inquiries[id]
			select {
			case <-inquiry.done:
			case <-superseded:
				return true
			case <-ctx.Done():
				return false
			}
			if inquiry.dead {
				delete(s.inquiries, id) // the broker may return
				return true
			}
			if settled = !inquiry.began.Before(s.began); !settled { // an earlier answer proves nothing
				s.inquiries[id] = s.check.inquire(id)
			}
		}
	}
	return false
}

// inquire returns the inquiry to a leader that is in progress, or starts one.
func (c *leaderCheck) inquire(id cluster.BrokerID) *leaderInquiry {
	c.Lock()
	defer c.Unlock()
	if inquiry := c.inquiries[id]; inquiry != nil {
		return inquiry
	}
	inquiry := &leaderInquiry{began: time.Now(), done: make(chan struct{})}
	if c.inquiries == nil {
		c.inquiries = map[cluster.BrokerID]*leaderInquiry{}
	}
	c.inquiries[id] = inquiry
	go func() {
		inquiry.dead = c.isDead(id)
		c.Lock()
		delete(c.inquiries, id)
		c.Unlock()
		close(inquiry.done)
	}()
	return inquiry
}

func (c *leaderCheck) isDead(id cluster.BrokerID) bool {
	ctx, cancel := context.WithTimeout(context.Background(), c.patience)
	defer cancel()
	for range leaderDials {
		err := c.peers.Answers(ctx, id)
		if err == nil || ctx.Err() != nil {
			return false
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			return true
		}
		time.Sleep(leaderPause)
	}
	return false
}
