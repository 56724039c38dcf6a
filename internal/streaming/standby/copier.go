package standby

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/fetcher"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/replication"
	"understudy/internal/streaming/standby/plan"
	"understudy/internal/streaming/standby/source"
	"understudy/internal/streaming/wire"
)

// copier keeps an order for each partition that this broker leads.
type copier struct {
	*term
	fetchers   *fetcher.Set
	wake       queue.Signal
	unmeasured queue.Signal  // see measure
	budget     *quota.Bucket // this broker's share of the rate

	unreplicated atomic.Int64 // bytes that wait for followers
	replicated   queue.Signal

	mu       sync.Mutex
	replicas map[*commitlog.Log]*replica // only run replaces it; the map does not change
}

const (
	copierPeriod = time.Second
	// A response must be large enough for a distant source: there is one in each round trip.
	partitionBytes, responseBytes = 4 << 20, 16 << 20
	fetchWait                     = 500 * time.Millisecond
	fetchTimeout                  = 30 * time.Second
)

func newCopier(t *term) *copier {
	c := &copier{
		term: t, wake: queue.NewSignal(), unmeasured: queue.NewSignal(), replicated: queue.NewSignal(),
		replicas: map[*commitlog.Log]*replica{}, budget: quota.NewBucket(1, restMin),
	}
	size := int64(responseBytes)
	if t.began.Rate > 0 {
		size = min(size, max(t.began.Rate/8, 16<<10))
	}
	c.fetchers = fetcher.New(fetcher.Config{
		Source: fetcher.Source{
			Network: t.source, ReplicaID: cluster.ConsumerReplica,
			Options: func(int) wire.ClientOptions { return wire.ClientOptions{ReuseBuffer: true} },
		},
		Runner: t.runner, Logger: t.Logger.With("source", t.began.Source), PerLeader: max(t.Config.Config.Replication.NumFetchers, 1),
		MinBytes: 1, PartitionMaxBytes: int32(min(size, partitionBytes)), TotalMaxBytes: int32(size),
		MaxWait: fetchWait, Timeout: fetchTimeout, Backoff: 20 * time.Millisecond, CheckEvery: time.Second,
	})
	return c
}

func (c *copier) run(ctx context.Context) {
	for ctx.Err() == nil {
		image, began := c.Metadata.Image(), c.runner.Now()
		c.budget.SetLimit(max(c.began.Rate/int64(max(len(image.Brokers()), 1)), 1))
		c.step(ctx)
		background.Sleep(ctx, c.runner, min(max(c.runner.Now().Sub(began), 5*time.Millisecond), restMin))
		c.runner.Wait(ctx, began.Add(copierPeriod), c.wake.Ready(), image.Superseded())
	}
}

func (c *copier) step(ctx context.Context) {
	ctx, cancel := c.runner.WithTimeout(ctx, ensembleTimeout)
	defer cancel()
	led := c.findLed()
	if err := c.permit(ctx, led); err != nil {
		c.Logger.Debug("cannot read the standby's state", "error", err)
	}
	state, view := c.state.Load(), c.source.View()
	var orders []fetcher.Order
	var starts []replication.DeleteRecordsPart
	for _, r := range led {
		if order, begins := r.steer(state, view); begins {
			orders = append(orders, order)
		}
		if start := r.start(); start > r.log.StartOffset() {
			starts = append(starts, replication.DeleteRecordsPart{TP: r.tp, Before: start})
		}
	}
	c.fetchers.Follow(orders...)
	if len(starts) > 0 && c.follows() {
		c.Replicas.DeleteRecords(starts, copierPeriod, func([]replication.DeleteRecordsResult) {}) // the next step sees a failure
	}
	c.storeNotes(ctx, led)
	if state.Role == plan.Sealing {
		c.seal(ctx, &state.State, led)
	}
}

// measure asks where the logs end, with one request for each broker of the source.
func (c *copier) measure(ctx context.Context) {
	for c.runner.Wait(ctx, c.runner.Now().Add(fetchWait), c.unmeasured.Ready()) {
		c.mu.Lock()
		led := c.replicas
		c.mu.Unlock()
		leaders, tickets := map[cluster.TopicPartition]source.Leader{}, map[*replica]int{}
		for _, r := range led { // any order: it fills maps
			r.update(func() {
				if r.sink == nil || r.failure != "" {
					return
				}
				leaders[r.tp] = r.sink.from
				tickets[r], _ = r.copy.Ticket()
			})
		}
		if len(leaders) == 0 {
			continue
		}
		asked := c.runner.Now()
		ends := c.source.Ends(ctx, leaders)
		for r, ticket := range tickets { // any order: each is independent
			if end, known := ends[r.tp]; known {
				r.update(func() { r.copy.Measured(ticket, end, asked, r.snapshot()) })
			}
		}
		background.Sleep(ctx, c.runner, restMin/4)
	}
}

// findLed returns the replicas that this broker leads. One that has a new epoch has lost its permit.
func (c *copier) findLed() (led []*replica) {
	present := map[*commitlog.Log]*replica{}
	for _, log := range c.Logs.All() {
		if !cluster.RulesOf(log.TopicPartition().Topic).Copied() {
			continue
		}
		epoch, leads := c.Replicas.LedEpoch(log)
		if !leads {
			continue
		}
		r := cmp.Or(c.replicas[log], &replica{copier: c, log: log, tp: log.TopicPartition(), epoch: cluster.NoLeaderEpoch})
		if r.epoch != epoch {
			r.cancel()
			r.epoch, r.permitted = epoch, false
		}
		present[log], led = r, append(led, r)
	}
	lost := slices.DeleteFunc(slices.Collect(maps.Values(c.replicas)), func(r *replica) bool { return present[r.log] != nil })
	slices.SortFunc(lost, func(a, b *replica) int { return a.tp.Compare(b.tp) })
	for _, r := range lost {
		r.cancel()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replicas = present
	return led
}

func (c *copier) replicaOf(log *commitlog.Log) *replica {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.replicas[log]
}

// permit reads the state for the leaders that have a new epoch, and then their notes. A state that was read earlier
// could be from before clients began to write under another leader.
func (c *copier) permit(ctx context.Context, led []*replica) error {
	following := c.follows()
	waiting := slices.DeleteFunc(slices.Clone(led), func(r *replica) bool { return r.permitted && (r.note != nil || !following) })
	if len(waiting) == 0 {
		return nil
	}
	state, err := c.refresh(ctx)
	if err != nil || !c.serves(&state.State) {
		return err
	}
	var topics []string
	for _, r := range waiting {
		topics = append(topics, r.tp.Topic)
	}
	notes, _, err := c.readNotes(ctx, slices.Compact(topics))
	if err != nil {
		return err
	}
	for _, r := range waiting {
		r.permitted = true
		r.adopt(notes[r.tp.Topic])
	}
	return nil
}

// storeNotes stores new stops. Without them, a later leader might find nothing to compare, and continue.
func (c *copier) storeNotes(ctx context.Context, led []*replica) {
	for _, r := range led {
		stop, skipped, changed := r.unstored()
		if !changed {
			continue
		}
		note, err := c.changeNote(ctx, c.Registry, r.tp.Topic, func(note *plan.Note) *plan.Note {
			if note != nil && c.Replicas.Leads(r.log) {
				note.Stops, note.Skipped = with(note.Stops, r.tp.Partition, stop), with(note.Skipped, r.tp.Partition, skipped)
				return note
			}
			return nil
		})
		if err == nil {
			r.note = note
		}
	}
}

// with sets an entry, or removes it for the zero value.
func with[V comparable](entries map[int32]V, partition int32, value V) map[int32]V {
	if entries == nil {
		entries = map[int32]V{}
	}
	if entries[partition] = value; value == *new(V) {
		delete(entries, partition)
	}
	return entries
}

// steer ends a replica's order if it is outdated, and returns the next one.
func (r *replica) steer(state *stored, view *source.View) (order fetcher.Order, begins bool) {
	if state.Role != plan.Following || !r.permitted || r.note == nil || r.epoch.Behind(state.Floor) || view == nil {
		r.cancel()
		return order, false
	}
	now, topic := r.runner.Now(), view.Topics[r.tp.Topic]
	if topic != nil && !topic.ID.IsZero() {
		if r.sourceID = cmp.Or(r.sourceID, topic.ID); r.sourceID != topic.ID {
			r.update(func() {
				r.copy.Stop = plan.Stop{Final: true, Cause: "the source has deleted the topic, and created it again"}
			})
			r.cancel()
			return order, false
		}
	}
	var failing, refused bool
	r.update(func() { failing, refused, r.refused = r.failure != "", r.refused, false })
	if refused { // each attempt fetches a batch
		r.cancel()
		r.compare.First, r.compare.Last = 2*time.Second, 5*time.Minute
		r.compareAt = now.Add(r.compare.Next())
	}
	leader, found := view.Leader(r.tp)
	switch {
	case now.Before(r.compareAt), !found:
		return order, false
	case r.ordered && (leader == r.leader || leader.Epoch < r.leader.Epoch && !failing): // a broker's metadata can be old
		return order, false
	}
	r.cancel()
	r.leader, r.ordered = leader, true
	return fetcher.Order{Handle: &r.handle, Sink: r.newSink(), TP: r.tp, TopicID: topic.ID, Leader: leader.ID, Epoch: leader.Epoch}, true
}

// unreplicatedMax bounds how far a broker's leaders are ahead of their followers.
const unreplicatedMax = 64 << 20

// window returns that bound for a log. It shrinks with the room on the disk, so that followers with such a disk can store all
// that their leaders have taken. A failover waits for that.
func (c *copier) window(log *commitlog.Log) int64 {
	const least, share = 256 << 10, 8
	for dir := range c.Logs.Directories().Usable {
		if dir.Path == log.Dir() {
			return min(max(dir.Room()/share, least), unreplicatedMax)
		}
	}
	return least
}

// pace holds a fetcher back for the rate, and for the followers.
func (c *copier) pace(bytes int, window int64) {
	if c.began.Rate > 0 && bytes > 0 {
		if pause := c.budget.Spend(c.runner.Now(), int64(bytes), false); pause > 0 {
			background.Sleep(c.running, c.runner, pause)
		}
	}
	for c.unreplicated.Load() > window && c.running.Err() == nil {
		c.runner.Wait(c.running, c.runner.Now().Add(restMin), c.replicated.Ready())
	}
}
