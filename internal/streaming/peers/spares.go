package peers

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/wire"
)

// Open connections outlast a changed password, a certificate that has expired, or a firewall's new rule. But a failover
// needs new ones. So a pool keeps a few idle connections to each broker.

const (
	// sparesEach replaces all connections once: the controller's channel, the two shared ones, a fetcher's and a witness's.
	sparesEach = 5
	// spareDeadAfter replaces Config.DeadAfter, so that spares outlast an outage that ends the other connections.
	spareDeadAfter = 100 * time.Second
	// sparesMax lowers sparesEach in a large cluster, but not below one.
	sparesMax = 64
	// spareAfter is how long a new connection may take before a spare replaces it.
	spareAfter = 500 * time.Millisecond

	refillEvery    = 2 * time.Second
	refillTimeout  = 10 * time.Second
	refreshMax     = 30 * time.Second // other brokers may have a lower limit for idle connections
	refillPauseMax = 30 * time.Second // after failures
)

// spares are the unused connections to one broker.
type spares struct {
	mu      sync.Mutex
	clients []*wire.Client
	reached atomic.Bool // another new connection has worked since the last refill

	// Used by KeepSpares alone.
	retry    background.Retry
	refillAt time.Time
}

// sparesTo identifies a broker at an address.
type sparesTo struct {
	broker  int32
	address string
}

// open returns the spares that have not ended.
func (s *spares) open() []*wire.Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = slices.DeleteFunc(s.clients, func(c *wire.Client) bool { return c.Err() != nil })
	return slices.Clone(s.clients)
}

// fresh counts the spares whose login has at least half of its time left.
func (s *spares) fresh(now time.Time) int {
	return len(slices.DeleteFunc(s.open(), func(c *wire.Client) bool {
		session := c.Session()
		return session != nil && session.Ends.Sub(now) < now.Sub(session.Began)
	}))
}

// keep closes the oldest spares.
func (s *spares) keep(count int) {
	s.mu.Lock()
	old := s.clients[:max(0, len(s.clients)-count)]
	s.clients = s.clients[len(old):]
	s.mu.Unlock()
	for _, client := range old {
		client.Close()
	}
}

func (s *spares) add(client *wire.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clients = append(s.clients, client)
}

func (s *spares) pop() (client *wire.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := len(s.clients) - 1; last >= 0 {
		client, s.clients = s.clients[last], s.clients[:last]
	}
	return client
}

// take returns a spare on which the broker has just answered, or nil. A silent broker uses none up.
func (s *spares) take(ctx context.Context) *wire.Client {
	for client := s.pop(); client != nil; client = s.pop() {
		if client.Renew(ctx) == nil {
			return client
		}
		if ctx.Err() != nil {
			s.add(client)
			break
		}
		client.Close()
	}
	return nil
}

func (p *Pool) sparesOf(broker int32, endpoint cluster.Endpoint) *spares {
	p.mu.Lock()
	defer p.mu.Unlock()
	to := sparesTo{broker, endpoint.Address()}
	if p.mu.spares[to] == nil {
		p.mu.spares[to] = &spares{retry: background.Retry{First: refillEvery, Last: refillPauseMax}}
	}
	return p.mu.spares[to]
}

// connectOrSpare also returns the error of the new connection if it has a spare for it.
func (p *Pool) connectOrSpare(ctx context.Context, endpoint cluster.Endpoint, options wire.ClientOptions) (*wire.Client, error) {
	s := p.sparesOf(*options.Broker, endpoint)
	racing, finish := context.WithCancel(ctx)
	defer finish()
	taken := make(chan *wire.Client, 1)
	late := time.AfterFunc(spareAfter, func() {
		spare := s.take(racing)
		if taken <- spare; spare != nil {
			finish()
		}
	})
	client, err := p.connect(racing, endpoint, options)
	if late.Stop() {
		taken <- nil
	}
	finish()
	spare := <-taken
	switch {
	case err == nil && spare != nil:
		s.add(spare)
	case err != nil && spare != nil:
		client = spare
	case err != nil:
		bounded, cancel := context.WithTimeout(ctx, spareAfter)
		defer cancel()
		client = s.take(bounded)
	}
	if err != nil && client != nil {
		client.SetClientID(options.ClientID)
		if p.config.DeadAfter > 0 {
			client.EndIfDead(p.config.DeadAfter)
		}
	}
	return client, err
}

// KeepSpares makes spare connections to the brokers in the metadata, until ctx ends. It also uses all connections
// several times within maxIdle, after which brokers would close them. Their replacement would use up the spares.
func (p *Pool) KeepSpares(ctx context.Context, maxIdle time.Duration) {
	ticker := time.NewTicker(refillEvery)
	defer ticker.Stop()
	every := refreshMax
	if maxIdle > 0 {
		every = min(max(maxIdle/3, time.Second), refreshMax)
	}
	refresh := time.NewTicker(every)
	defer refresh.Stop()
	for {
		select {
		case now := <-ticker.C:
			p.refill(ctx, now)
		case <-refresh.C:
			p.attempts.refresh()
		case <-ctx.Done():
			for _, s := range p.forgetSpares(func(*spares) bool { return true }) {
				for _, client := range s.open() {
					client.Close()
				}
			}
			return
		}
	}
}

// forgetSpares removes entries, and returns them.
func (p *Pool) forgetSpares(matches func(*spares) bool) (forgotten []*spares) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for to, s := range p.mu.spares {
		if matches(s) {
			forgotten = append(forgotten, s)
			delete(p.mu.spares, to)
		}
	}
	return forgotten
}

// refill leaves the spares to a broker that is no longer listed. It may only have lost its session.
func (p *Pool) refill(ctx context.Context, now time.Time) {
	brokers := p.config.Metadata.Image().Brokers()
	wanted := max(1, min(sparesEach, sparesMax/max(1, len(brokers)-1)))
	listed := map[*spares]bool{}
	var dialling sync.WaitGroup
	for i := range brokers {
		endpoint, found := brokers[i].Endpoint(p.config.Listener)
		if !found || brokers[i].ID == p.config.Self {
			continue
		}
		id := int32(brokers[i].ID)
		s := p.sparesOf(id, endpoint)
		listed[s] = true
		due := s.reached.Swap(false) || !now.Before(s.refillAt)
		if missing := wanted - s.fresh(now); due && missing > 0 {
			dialling.Go(func() {
				if p.fill(ctx, s, missing, wanted, endpoint, id) {
					s.retry.Succeeded()
				} else {
					s.refillAt = now.Add(s.retry.Next())
				}
			})
		}
	}
	dialling.Wait()
	p.forgetSpares(func(s *spares) bool { return !listed[s] && len(s.open()) == 0 })
}

// fill reports whether it has made all missing connections. They replace the oldest ones.
func (p *Pool) fill(ctx context.Context, s *spares, missing, wanted int, endpoint cluster.Endpoint, broker int32) bool {
	ctx, cancel := context.WithTimeout(ctx, refillTimeout)
	defer cancel()
	for range missing {
		client, err := p.connect(ctx, endpoint, wire.ClientOptions{ClientID: p.clientID(), Broker: &broker})
		if err != nil {
			return false
		}
		if _, err := client.Versions(ctx); err != nil {
			client.Close()
			return false
		}
		client.EndIfDead(spareDeadAfter)
		s.add(client)
		s.keep(wanted)
	}
	return true
}
