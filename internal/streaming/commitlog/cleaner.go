package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"sync"
	"time"

	"understudy/internal/platform/processor"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog/logdir"
	"understudy/internal/streaming/compaction"
	"understudy/internal/streaming/quota"
	"understudy/internal/streaming/record"
)

// CleanerConfig configures the compaction of all logs of a broker.
type CleanerConfig struct {
	Threads        int           // log.cleaner.threads: logs cleaned at the same time
	KeyMapBytes    int64         // log.cleaner.dedupe.buffer.size, for all threads together
	BytesPerSecond float64       // log.cleaner.io.max.bytes.per.second
	Backoff        time.Duration // log.cleaner.backoff.ms
}

// DefaultCleanerConfig returns Kafka's defaults.
func DefaultCleanerConfig() CleanerConfig {
	return CleanerConfig{Threads: 1, KeyMapBytes: 128 << 20, BytesPerSecond: math.MaxFloat64, Backoff: 15 * time.Second}
}

// uncleanablePause is the pause after a log could not be cleaned. A repair may have replaced its
// damaged batches by then.
const uncleanablePause = 10 * time.Minute

// fullPause is the pause after a log had no room for its new segment.
const fullPause = time.Minute

// stalledAfter is how long a cleaning may keep its thread without progress. Its disk may hang, and other directories wait.
const stalledAfter = time.Minute

// cleaner compacts the logs of a Manager, in each directory the dirtiest one first. Package compaction has the rules.
type cleaner struct {
	m    *Manager
	rate *quota.Rate // bytes read and written

	mu           sync.Mutex
	config       CleanerConfig
	threads      chan struct{}      // has an element for each one in use; its capacity is config.Threads
	reconfigured chan struct{}      // is closed and replaced when config changes
	uncleanable  map[*Log]time.Time // logs that could not be cleaned, and when to try again
}

func newCleaner(m *Manager) *cleaner {
	c := &cleaner{m: m, rate: quota.NewRate(10, 300*time.Millisecond), config: DefaultCleanerConfig(), uncleanable: map[*Log]time.Time{}}
	c.threads = make(chan struct{}, c.config.Threads)
	c.reconfigured = make(chan struct{})
	return c
}

// SetCleaner changes how logs are compacted. The new rate and backoff apply immediately, the other
// settings after the current run.
func (m *Manager) SetCleaner(config CleanerConfig) {
	c := m.cleaner
	c.mu.Lock()
	defer c.mu.Unlock()
	if config.Threads != c.config.Threads {
		c.threads = make(chan struct{}, config.Threads)
	}
	c.config = config
	close(c.reconfigured)
	c.reconfigured = make(chan struct{})
	limit := quota.Unlimited
	if config.BytesPerSecond < math.MaxInt64 {
		limit = int64(config.BytesPerSecond)
	}
	c.rate.SetLimit(limit)
}

// backoffMin keeps an idle cleaner from using a whole processor.
const backoffMin = 10 * time.Millisecond

func (k *keeper) runCleaner() {
	for {
		k.m.cleaner.run(k.logs)
		if !k.m.cleaner.backOff() {
			return
		}
	}
}

// backOff waits between two runs. It returns false if the manager stops before that. A broker sets the backoff only
// during the first wait.
func (c *cleaner) backOff() bool {
	began := time.Now()
	for {
		c.mu.Lock()
		backoff := max(c.config.Backoff, backoffMin)
		reconfigured := c.reconfigured
		c.mu.Unlock()
		select {
		case <-time.After(backoff - time.Since(began)):
			return true
		case <-c.m.stop:
			return false
		case <-reconfigured:
		}
	}
}

// pause waits for a duration. It returns false if the manager stops before that.
func (m *Manager) pause(duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-m.stop:
		return false
	}
}

// Compact cleans the logs that are dirty enough now. The background also does this regularly.
func (m *Manager) Compact() { m.cleaner.run(slices.Values(m.All())) }

// run cleans logs until all are clean enough. While some are in progress, it looks for others after each backoff.
func (c *cleaner) run(logs iter.Seq[*Log]) {
	busy, done := map[*Log]bool{}, make(chan *Log)
	awaitFewerThan := func(limit int) {
		for len(busy) >= limit {
			delete(busy, <-done)
		}
	}
	defer awaitFewerThan(1)
	for !c.m.stopping() {
		c.mu.Lock()
		config, threads := c.config, c.threads
		c.mu.Unlock()
		due := c.due(logs, busy)
		if len(due)+len(busy) == 0 || config.Threads == 0 {
			return
		}
		for _, cleaning := range due {
			cleaning.keyMapBytes = config.KeyMapBytes / int64(config.Threads)
			if c.m.config.Stepped {
				c.clean(cleaning)
				continue
			}
			busy[cleaning.log] = true
			go func() {
				c.cleanInTurn(cleaning, threads)
				done <- cleaning.log
			}()
			awaitFewerThan(config.Threads)
		}
		if len(due) == 0 {
			select {
			case l := <-done:
				delete(busy, l)
			case <-time.After(max(config.Backoff, backoffMin)):
			}
		}
	}
}

// cleanInTurn first waits for one of the threads, which all directories share.
func (c *cleaner) cleanInTurn(cleaning *cleaning, threads chan struct{}) {
	select {
	case threads <- struct{}{}:
	case <-c.m.stop:
		return
	}
	release := sync.OnceFunc(func() { <-threads })
	defer release()
	cleaning.stall = time.AfterFunc(stalledAfter, release)
	defer cleaning.stall.Stop()
	c.clean(cleaning)
}

// due lists the logs that are dirty enough and not busy, the dirtiest first.
func (c *cleaner) due(logs iter.Seq[*Log], busy map[*Log]bool) []*cleaning {
	now := c.m.config.Now()
	var due []*cleaning
	for l := range logs {
		if busy[l] || !l.mayCompact() || l.Failed() != nil || c.isPostponed(l, now) {
			continue
		}
		if l.future.Load() != nil { // the move would have to copy the new segments
			continue
		}
		rollForRoom(l)
		cleaning, err := planCleaning(l, c.m.ExpiryMs(now))
		switch {
		case err != nil:
			c.postpone(l, err)
		case cleaning.work.Due:
			cleaning.cleaner = c
			due = append(due, cleaning)
		}
	}
	slices.SortStableFunc(due, func(a, b *cleaning) int { return cmp.Compare(b.work.Ratio, a.work.Ratio) })
	return due
}

func (c *cleaner) isPostponed(l *Log, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	until, known := c.uncleanable[l]
	if known && !now.Before(until) {
		delete(c.uncleanable, l)
		return false
	}
	return known
}

func (c *cleaner) postpone(l *Log, err error) {
	if errors.Is(err, errMadeRoom) || errors.Is(err, ErrSegmentsChanged) || errors.Is(err, errCleanerStopped) || isSegmentDeleted(err) || l.Failed() != nil {
		return
	}
	pause := uncleanablePause
	if errors.Is(err, logdir.ErrFull) || vfs.IsFull(err) {
		pause = fullPause
	}
	c.mu.Lock()
	c.uncleanable[l] = c.m.config.Now().Add(pause)
	c.mu.Unlock()
	c.m.logger.Warn("cannot compact a log; it keeps old records until a later attempt succeeds", "topic", l.location.tp.Topic, "partition", l.location.tp.Partition,
		"retry", pause, "error", err)
}

func (c *cleaner) clean(cleaning *cleaning) {
	began := c.m.config.Now()
	if err := cleaning.run(); err != nil {
		c.postpone(cleaning.log, err)
		return
	}
	c.m.logger.Info("log compacted", "topic", cleaning.log.location.tp.Topic, "partition", cleaning.log.location.tp.Partition,
		"to", cleaning.work.End, "before", cleaning.before, "after", cleaning.after, "took", c.m.config.Now().Sub(began))
}

var errCleanerStopped = errors.New("the log cleaner was stopped")

// timeSlice is how long the cleaner works before it lets others use its processor.
const timeSlice = 50 * time.Microsecond

// pace delays the cleaning if it exceeds its rate, and lets others go first after each turn.
func (c *cleaning) pace(bytes int) error {
	m, rate := c.cleaner.m, c.cleaner.rate
	now := m.config.Now()
	rate.Record(now, int64(bytes))
	wait := rate.Excess(now)
	switch {
	case m.config.Stepped:
	case wait > 0:
		c.keepThread(wait)
		m.pause(wait)
	case now.Sub(c.turnBegan) > timeSlice:
		c.keepThread(0)
		processor.Yield()
		c.turnBegan = m.config.Now()
	}
	if m.stopping() || !c.log.location.config.Load().Compact { // cleanup.policy may have changed since the plan
		return errCleanerStopped
	}
	return nil
}

// keepThread notes that the cleaning has made progress, and continues after a pause.
func (c *cleaning) keepThread(pause time.Duration) {
	if c.stall != nil {
		c.stall.Reset(pause + stalledAfter)
	}
}

// cleaning is the compaction of one log.
type cleaning struct {
	cleaner     *cleaner
	log         *Log
	segments    []ClosedSegment
	described   []compaction.Segment // the same segments, as package compaction needs them
	work        compaction.Work
	keyMapBytes int64

	turnBegan time.Time
	stall     *time.Timer // gives its thread away; nil if it has none

	before, after int64 // bytes of the segments that were replaced
	skipped       bool  // a segment had no room for its copy
}

func planCleaning(l *Log, nowMs int64) (*cleaning, error) {
	policy := policyForRoom(l)
	cleaned, _ := l.location.dir().CleanedOffsets.Get(l.location.tp)
	if policy.MinLagMs > 0 {
		err := l.examiner.retryAfterScan(func() error { return l.published.view().confirmOlder(cleaned, nowMs-policy.MinLagMs) })
		if err != nil {
			return nil, err
		}
	}
	segments, err := cleanableSegments(l)
	if err != nil {
		return nil, err
	}
	described := make([]compaction.Segment, len(segments))
	for i, s := range segments {
		described[i] = compaction.Segment{Base: s.Base, Next: s.Next, Bytes: s.Size, LargestTimestampMs: s.LargestTimestampMs, FirstTimestampMs: record.NoTimestamp}
		if policy.MaxLagMs < math.MaxInt64 {
			if described[i].FirstTimestampMs, err = l.writer.firstTimestamp(s.segment); err != nil {
				return nil, err
			}
		}
	}
	return &cleaning{log: l, segments: segments, described: described, work: compaction.Plan(policy, described, cleaned, nowMs)}, nil
}

// confirmOlder confirms the age of the closed segments from an offset on, up to the first one that is not older than a time.
func (v view) confirmOlder(from cluster.Offset, timeMs int64) error {
	for i := v.floor(from); i < len(v.segments)-1; i++ {
		largest, err := v.segments[i].confirmedLargest(timeMs+1, v.limit(i)) // compaction.Plan includes that time
		if err != nil || (largest > timeMs && v.endOf(i) > from) {
			return err
		}
	}
	return nil
}

// firstTimestamp takes the writer's lock.
func (w *writer) firstTimestamp(s *segment) (int64, error) {
	w.Lock()
	defer w.Unlock()
	err := w.learnFirstTimestamp(s)
	return s.firstTimestamp, err
}

func (c *cleaning) run() error {
	reading, err := c.read()
	if err != nil {
		return err
	}
	if err := c.rewrite(reading); err != nil {
		return err
	}
	c.work.End = reading.End
	c.log.location.dir().CleanedOffsets.Set(c.log.location.tp, reading.End)
	if err := c.log.location.dir().CleanedOffsets.Write(false); err != nil {
		return c.log.location.failUnlessFull(err)
	}
	return nil
}

// read records the newest offset of each key in the dirty part.
func (c *cleaning) read() (*compaction.Reading, error) {
	aborted, err := c.aborted(c.work.From)
	if err != nil {
		return nil, err
	}
	keys := compaction.NewKeyMap(int64(c.work.End-c.work.From), c.keyMapBytes)
	reading := compaction.NewReading(keys, c.work.From, aborted)
	err = c.each(c.work.From, c.work.End, func(batch record.Batch) (bool, error) { return reading.Add(batch) })
	if err == nil && reading.End == c.work.From {
		err = fmt.Errorf("the batch at offset %d has more keys than fit into %d bytes: raise log.cleaner.dedupe.buffer.size", c.work.From, c.keyMapBytes)
	}
	return reading, err
}

// each calls a function for the batches that end above from, in the segments that begin below to.
func (c *cleaning) each(from, to cluster.Offset, do func(record.Batch) (bool, error)) error {
	for _, s := range c.segments {
		if s.Next <= from || s.Base >= to {
			continue
		}
		for batch, err := range s.Batches() {
			if err != nil {
				return err
			}
			if err := c.pace(len(batch)); err != nil {
				return err
			}
			if batch.LastOffset() < from {
				continue
			}
			if more, err := do(batch); err != nil || !more {
				return err
			}
		}
	}
	return nil
}

// aborted audits the transaction indexes before each use: with a damaged index, the cleaner would delete committed records.
func (c *cleaning) aborted(from cluster.Offset) ([]compaction.AbortedTransaction, error) {
	if anyHasTxnIndex(c.log.published.view().segments) {
		if _, err := c.log.examiner.auditAll(from, c.work.End); err != nil {
			return nil, err
		}
	}
	found, err := c.log.AbortedTransactions(from, c.work.End)
	aborted := make([]compaction.AbortedTransaction, len(found))
	for i, transaction := range found {
		aborted[i] = compaction.AbortedTransaction{ProducerID: transaction.ProducerID, First: transaction.FirstOffset}
	}
	return aborted, err
}

// rewrite replaces the segments, from the log's first one to the end of the reading.
func (c *cleaning) rewrite(reading *compaction.Reading) error {
	aborted, err := c.aborted(c.segments[0].Base)
	if err != nil {
		return err
	}
	last, err := c.log.producers.lastBatches()
	if err != nil {
		return err
	}
	config := c.log.location.config.Load()
	// A tombstone begins to age by the later clock, and expires by the earlier one. So it stays long enough by both.
	m := c.cleaner.m
	earliest, latest := m.config.Clocks(m.config.Now())
	latestMs := max(latest.UnixMilli(), unknownMs)
	horizonMs := latestMs + min(config.Compaction.DeleteRetentionMs, math.MaxInt64-latestMs)
	filter := &compaction.Filter{
		Keys: reading.Keys, End: reading.End, NowMs: earliest.UnixMilli(), HorizonMs: horizonMs, LastBatches: last,
	}
	if earliest.IsZero() {
		filter.KeepTombstones()
	}
	filter.FollowTransactions(aborted)
	for len(c.segments) > 0 && c.segments[0].Base < reading.End {
		size := compaction.GroupSize(c.described, reading.End, config.SegmentBytes)
		if !c.skipped && c.hasRoomFor(c.segments[:size]) {
			err = c.replace(c.segments[:size], filter)
		} else {
			size, err = 1, c.replaceIfItFits(c.segments[0], filter)
		}
		if err != nil {
			return err
		}
		c.segments, c.described = c.segments[size:], c.described[size:]
	}
	if isShortOfRoom(c.log) {
		c.removeReplaced()
	}
	switch {
	case c.skipped && c.after < c.before:
		return errMadeRoom
	case c.skipped:
		return c.log.location.dir().FullError()
	}
	return nil
}

// lastBatches returns each producer's newest batch. It fails while damage may hide some of them.
// It takes the writer's lock.
func (ps *Producers) lastBatches() (map[int64]compaction.LastBatch, error) {
	ps.writing.Lock()
	defer ps.writing.Unlock()
	if len(ps.hidden) > 0 {
		return nil, ps.location.damageError(ps.hidden[0])
	}
	last := make(map[int64]compaction.LastBatch)
	for _, producer := range ps.table.List() {
		last[producer.ProducerID] = compaction.LastBatch{Offset: producer.LastOffset, Epoch: producer.Epoch}
	}
	return last, nil
}

func (c *cleaning) replace(old []ClosedSegment, filter *compaction.Filter) error {
	replacement, err := newReplacement(c.log, old)
	if err != nil {
		return err
	}
	defer replacement.Abort()
	for _, s := range old {
		c.before += s.Size
		for batch, err := range s.Batches() {
			if err != nil {
				return err
			}
			kept, err := filter.Apply(batch)
			if err != nil {
				return fmt.Errorf("batch at offset %d: %w", batch.BaseOffset(), err)
			}
			if err := c.pace(len(batch) + len(kept)); err != nil {
				return err
			}
			if kept == nil {
				continue
			}
			if err := replacement.Append(kept); err != nil {
				return err
			}
		}
	}
	c.after += replacement.Size()
	return replacement.Commit()
}
