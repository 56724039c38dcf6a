package controller

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"understudy/internal/platform/queue"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
)

const (
	// recorderQueueMax bounds the waves that wait to be written. A wave that finds the queue full
	// is left out; the next controller notices that it is missing.
	recorderQueueMax = 100
	// answersBound limits how long the recorder waits for the answers of a wave's new leaders.
	answersBound = 2 * time.Second
	// lastAnswersBound leaves a controller that stops most of answerWaitMax to write its waves.
	lastAnswersBound = answerWaitMax / 4
	// newcomersPause is how long the leaders of new partitions may be missing from the journal.
	// Each record of leaders lists the whole cluster, and some clients create many topics.
	newcomersPause = 10 * time.Second
	// The recorder writes a record of all leaders at least once in leadersEvery waves. It also
	// writes one after a wave of more than leadersAfter partitions, which may take several records,
	// and of which 0.1.0 may read only an excerpt.
	leadersEvery = journal.WavesMax / 4
	leadersAfter = 100
)

// recorder writes the elections of one term to the journal, on its own goroutine. It gets a wave
// after the controller has queued the requests to the brokers, so no election waits for the
// journal.
type recorder struct {
	self     cluster.BrokerID
	registry *registry.Registry
	fence    registry.Fence
	ctx      context.Context
	logger   *slog.Logger
	absences *absences
	metrics  *metrics
	runner   background.Runner
	queue    chan recording
	wake     queue.Signal  // the queue has a wave, or is closed
	done     chan struct{} // closed when run has returned

	// measuring ends when the controller is about to stop. From then on, no wave waits for its new leaders.
	measuring     context.Context
	stopMeasuring context.CancelFunc

	// Owned by the controller's goroutine.
	began     time.Time // of the term
	tookOver  bool      // the queue has had the wave that ends the takeover
	handed    int       // waves offered to the queue
	newcomers bool      // some new partitions are not in any record of leaders yet
	listed    time.Time // when the last record of leaders was queued

	// Owned by run.
	sequence   int64
	pages      [][]byte                             // of the last record of leaders
	early      []*recording                         // they wait for catchUp, which needs all leaders
	leaderless map[cluster.TopicPartition]time.Time // partitions without a leader, and since when
}

// recording has the elections that followed from one event of the controller.
type recording struct {
	began     time.Time // when the controller began to handle the event
	at        time.Time // when the elections were over
	elections []journal.Election
	leaders   []journal.Leadership // after the wave; nil: do not write them
	winners   []*channel
	early     bool          // during the takeover
	takeover  bool          // at its end
	written   chan struct{} // closed when this recording and all before it were handled; may be nil
}

func newRecorder(ctx context.Context, c *Controller) *recorder {
	measuring, stopMeasuring := context.WithCancel(ctx)
	return &recorder{
		self: c.config.Self, registry: c.config.Registry, fence: c.fence, ctx: ctx, logger: c.logger, absences: &c.absences, metrics: &c.metrics,
		began: c.runner.Now(), runner: c.runner, wake: queue.NewSignal(), measuring: measuring, stopMeasuring: stopMeasuring,
		queue: make(chan recording, recorderQueueMax), done: make(chan struct{}), leaderless: map[cluster.TopicPartition]time.Time{},
	}
}

// record queues the elections that the core has held since began.
func (r *recorder) record(core *Core, began time.Time, channels map[cluster.BrokerID]*channel) {
	wave := recording{began: began, at: r.runner.Now(), elections: core.Elections(), early: core.TakingOver()}
	if !wave.early && !r.tookOver {
		wave.takeover = true
		wave.began = r.began
	}
	r.newcomers = r.newcomers || core.Initialised()
	overdue := r.newcomers && wave.at.Sub(r.listed) > newcomersPause
	if len(wave.elections) == 0 && !wave.takeover && !overdue {
		return
	}
	periodic := !wave.early && (r.handed%leadersEvery == 0 || len(wave.elections) > leadersAfter)
	if wave.takeover || overdue || periodic {
		r.list(&wave, core)
	}
	told := map[cluster.BrokerID]bool{}
	for i := range wave.elections {
		if id := wave.elections[i].To; !told[id] && channels[id] != nil {
			told[id] = true
			wave.winners = append(wave.winners, channels[id])
		}
	}
	r.handed++
	select {
	case <-r.done:
	case r.queue <- wave:
		r.tookOver = !wave.early
		r.wake.Wake()
	default:
		r.logger.Warn("elections are missing from the journal: the coordinators are slow", "partitions", len(wave.elections))
	}
}

// list adds a record of all leaders to the wave.
func (r *recorder) list(wave *recording, core *Core) {
	wave.leaders = core.Leaders()
	r.newcomers = false
	r.listed = wave.at
}

// finish queues the last recording of a controller that is about to stop. The returned function
// waits until the recorder has handled the queue or has ended, or until ctx ends.
func (r *recorder) finish(core *Core) (wait func(ctx context.Context)) {
	last := recording{at: r.runner.Now(), written: make(chan struct{})}
	if r.newcomers {
		r.list(&last, core)
	}
	select {
	case r.queue <- last:
		r.wake.Wake()
	default:
		close(last.written) // the queue is full: the journal lacks elections anyway
	}
	return func(ctx context.Context) {
		r.runner.Wait(ctx, last.at.Add(lastAnswersBound), last.written, r.done)
		r.stopMeasuring()
		r.runner.Wait(ctx, time.Time{}, last.written, r.done)
	}
}

// close makes run return when it has written the queued waves.
func (r *recorder) close() {
	close(r.queue)
	r.wake.Wake()
}

// next waits for a wave. It returns false if the queue is closed and empty, or the session has ended.
func (r *recorder) next() (wave recording, ok bool) {
	for {
		select {
		case wave, ok = <-r.queue:
			return wave, ok
		default:
		}
		if !r.runner.Wait(r.ctx, time.Time{}, r.wake.Ready()) {
			return wave, false
		}
	}
}

// run writes the queued waves. It returns when the queue is closed and empty, when the session
// ends, or when another controller has been elected.
func (r *recorder) run() {
	defer close(r.done)
	defer r.stopMeasuring()
	for wave, ok := r.next(); ok; wave, ok = r.next() {
		err := r.write(&wave)
		if wave.written != nil {
			close(wave.written)
		}
		if r.ctx.Err() != nil || errors.Is(err, registry.ErrControllerMoved) {
			return
		}
		if err != nil {
			r.logger.Warn("cannot write elections to the journal", "partitions", len(wave.elections), "error", err)
			if wave.takeover {
				return // the next sequence number may be wrong, and replace a newer wave
			}
		}
	}
}

func (r *recorder) write(wave *recording) error {
	r.measure(wave)
	r.metrics.add(wave.elections)
	if wave.early {
		r.early = append(r.early, new(*wave))
		return nil
	}
	due := append(r.early, wave)
	r.early = nil
	if wave.takeover {
		if err := r.catchUp(due, wave.leaders); err != nil {
			return err
		}
	}
	for _, one := range due {
		if len(one.elections) == 0 {
			continue
		}
		if err := r.append(&journal.Wave{
			At: one.at, Controller: r.self, ControllerEpoch: r.fence.Epoch, Changes: journal.Group(one.elections),
		}); err != nil {
			return err
		}
	}
	if wave.leaders == nil {
		return nil
	}
	var err error
	r.pages, err = r.registry.WriteLeaders(r.ctx, &r.fence, journal.LeadersOf(r.sequence, wave.leaders), r.pages)
	return err
}

func (r *recorder) append(wave *journal.Wave) error {
	wave.At = wave.At.UTC().Truncate(time.Millisecond)
	for _, part := range wave.Split() {
		r.sequence++
		part.Sequence = r.sequence
		if err := r.registry.WriteElections(r.ctx, &r.fence, &part); err != nil {
			return err
		}
	}
	return nil
}

// measure sets how long each partition had no leader. If the old leader's process died, the time
// begins when the connection to it closed. It ends when all new leaders of the wave have answered.
// measure also counts how long the controller took to detect the death.
func (r *recorder) measure(wave *recording) {
	ctx, cancel := r.runner.WithTimeout(r.measuring, answersBound)
	defer cancel()
	led := wave.began
	for _, winner := range wave.winners {
		winner.awaitAnswers(ctx)
		if at := winner.ledAt(); at.After(led) {
			led = at
		}
	}
	late := ctx.Err() != nil
	if late {
		led = r.runner.Now()
	}
	for i := range wave.elections {
		e := &wave.elections[i]
		since := wave.began
		known := true
		switch e.Cause {
		case journal.Died, journal.Lost:
			var first bool
			since, known, first = r.absences.since(e.From)
			if !known {
				since = wave.began // the broker was paused or cut off, for longer than this
			}
			if first {
				r.metrics.detection.Add(e.Cause, wave.began.Sub(since))
			}
		case journal.Silent, journal.DiskHung, journal.BrokenLink:
			known = false // only the witnesses know when it began, by other clocks
		case journal.Leaderless:
			since, known = r.leaderless[e.Partition]
			if !known {
				continue // leaderless before this term; readers compare the records' times
			}
			delete(r.leaderless, e.Partition)
		}
		if e.To == cluster.NoBroker {
			r.leaderless[e.Partition] = since
			continue
		}
		e.Gap = led.Sub(since)
		e.AtLeast = late || !known
	}
}

// catchUp continues the journal of earlier controllers. It first adds the elections without a
// record. They were held by controllers that died before they wrote it, or that keep no journal.
// waves are this term's, and leaders those after them.
func (r *recorder) catchUp(waves []*recording, leaders []journal.Leadership) error {
	earlier, err := r.registry.Journal(r.ctx)
	if err != nil {
		return err
	}
	r.sequence = earlier.Last()
	own := map[cluster.TopicPartition]cluster.BrokerID{} // the leaders before this term
	for _, wave := range slices.Backward(waves) {
		for i := range slices.Backward(wave.elections) {
			own[wave.elections[i].Partition] = wave.elections[i].From
		}
	}
	leaders = slices.Clone(leaders)
	for i := range leaders {
		if from, elected := own[leaders[i].Partition]; elected {
			leaders[i].Leader = from
		}
	}
	states, err := r.registry.States(r.ctx, earlier.Differing(leaders))
	if err != nil {
		return err
	}
	for i := range states {
		if from, elected := own[states[i].Partition]; elected {
			states[i].Leader = from
		}
	}
	for _, missed := range earlier.Missed(states) {
		if err := r.append(&missed); err != nil {
			return err
		}
	}
	return nil
}

// absences records when the connection to a broker closed, until there is a new one. The connection
// closes when the process dies, so the broker's partitions have had no leader since then.
type absences struct {
	mu   sync.Mutex
	byID map[cluster.BrokerID]*absence
}

type absence struct {
	since    time.Time
	detected bool // and counted
}

func (a *absences) begin(id cluster.BrokerID, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byID[id] == nil {
		a.byID[id] = &absence{since: now}
	}
}

func (a *absences) end(id cluster.BrokerID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.byID, id)
}

// since returns when an absence began. first is set in the first call for that absence.
func (a *absences) since(id cluster.BrokerID) (at time.Time, known, first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	found := a.byID[id]
	if found == nil {
		return at, false, false
	}
	first = !found.detected
	found.detected = true
	return found.since, true, first
}
