package quota

import (
	"sync"
	"sync/atomic"
	"time"
)

// Entity names whom a limit is for: a user, a client id, or both. The defaults are for those
// without their own limit.
type Entity struct {
	User, Client               string
	DefaultUser, DefaultClient bool
}

// meter is a Rate or a Bucket.
type meter interface {
	SetLimit(perSecond int64)
	idle(now time.Time) bool
}

// Clients has the limits of one kind, such as the bytes that clients produce, and measures the
// clients that have one. Its methods may be called concurrently.
type Clients[M meter] struct {
	limited atomic.Bool // there are limits; otherwise a request costs no more than this check
	create  func() M

	mu struct {
		sync.RWMutex
		limits map[Entity]int64
		meters map[Entity]M // by what the clients of a meter have in common
		memory int          // of meters
		swept  time.Time    // when idle meters were last forgotten
	}
	memoryMax int
}

const (
	// sweepInterval is how often idle meters are forgotten.
	sweepInterval = time.Minute
	// memoryMax bounds the memory of the meters: clients choose their ids.
	memoryMax = 64 << 20
	// meterBytes is the size of a meter without its names.
	meterBytes = 1 << 10
)

// NewClients returns Clients without limits. create makes the meter of a client.
func NewClients[M meter](create func() M) *Clients[M] {
	c := &Clients[M]{create: create, memoryMax: memoryMax}
	c.mu.limits, c.mu.meters = map[Entity]int64{}, map[Entity]M{}
	return c
}

// SetLimit changes an entity's limit per second; Unlimited removes it.
func (c *Clients[M]) SetLimit(of Entity, perSecond int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if perSecond < 0 {
		delete(c.mu.limits, of)
	} else {
		c.mu.limits[of] = perSecond
	}
	c.limited.Store(len(c.mu.limits) > 0)
	if len(c.mu.limits) == 0 {
		clear(c.mu.meters)
		c.mu.memory = 0
	}
}

// Limited reports whether there are limits at all. It is cheap.
func (c *Clients[M]) Limited() bool { return c.limited.Load() }

// Meter returns what measures a client, with the limit that applies to it. The result is false if
// the client has no limit.
func (c *Clients[M]) Meter(user, client string, now time.Time) (M, bool) {
	c.mu.RLock() // all requests of all connections come here
	common, limit, found := c.limitLocked(user, client)
	m, known := c.mu.meters[common]
	usual := known == found && now.Sub(c.mu.swept) < sweepInterval
	if usual && found {
		m.SetLimit(limit)
	}
	c.mu.RUnlock()
	if usual {
		return m, found
	}
	return c.sweepOrCreate(user, client, now)
}

// sweepOrCreate is Meter for a request that changes the set of meters.
func (c *Clients[M]) sweepOrCreate(user, client string, now time.Time) (M, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.mu.swept) >= sweepInterval {
		c.mu.swept = now
		for known, m := range c.mu.meters { // any order: each is checked by itself
			if m.idle(now) {
				c.forgetLocked(known)
			}
		}
	}
	common, limit, found := c.limitLocked(user, client)
	if !found {
		var none M
		return none, false
	}
	m, known := c.mu.meters[common]
	if !known {
		for other := range c.mu.meters { // any order: memory is short, and each is as good
			if c.mu.memory+common.bytes() <= c.memoryMax {
				break
			}
			c.forgetLocked(other)
		}
		m = c.create()
		c.mu.meters[common] = m
		c.mu.memory += common.bytes()
	}
	m.SetLimit(limit)
	return m, true
}

func (e *Entity) bytes() int { return meterBytes + len(e.User) + len(e.Client) }

func (c *Clients[M]) forgetLocked(known Entity) {
	delete(c.mu.meters, known)
	c.mu.memory -= known.bytes()
}

// limitLocked finds the most specific limit for a client, in Kafka's order. Clients share a meter
// if they have the same common names: a user's limit is for all of the user's clients together.
// Limits for client ids do not concern clients without one.
func (c *Clients[M]) limitLocked(user, client string) (common Entity, limit int64, found bool) {
	both, onlyUser, onlyClient := Entity{User: user, Client: client}, Entity{User: user}, Entity{Client: client}
	for _, level := range [...]struct{ entity, common Entity }{
		{both, both},
		{Entity{User: user, DefaultClient: true}, both},
		{onlyUser, onlyUser},
		{Entity{DefaultUser: true, Client: client}, both},
		{Entity{DefaultUser: true, DefaultClient: true}, both},
		{Entity{DefaultUser: true}, onlyUser},
		{onlyClient, onlyClient},
		{Entity{DefaultClient: true}, onlyClient},
	} {
		if client == "" && level.entity.DefaultClient {
			continue
		}
		if limit, found = c.mu.limits[level.entity]; found {
			return level.common, limit, true
		}
	}
	return Entity{}, 0, false
}
