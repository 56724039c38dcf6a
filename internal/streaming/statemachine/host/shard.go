package host

import (
	"container/heap"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/record"
	"understudy/internal/streaming/statemachine"
)

type phase uint8

const (
	loading phase = iota
	active
	closed
)

// shard is one partition of the topic with its machines, while this broker leads it.
type shard[M statemachine.Machine] struct {
	host   *Host[M]
	tp     cluster.TopicPartition
	epoch  cluster.LeaderEpoch // when it was loaded
	latest cluster.LeaderEpoch // the current one; guarded by host.mu
	seen   atomic.Bool         // by Host.EachNew

	mu struct {
		sync.Mutex
		phase     phase
		entries   map[string]*entry[M]
		deadlines deadlines[M]
		alarm     background.Alarm // at the first deadline
		paused    time.Duration    // Log.Paused at the last event
		outbox    []effect[M]
		sending   bool     // a goroutine is emptying the outbox
		postponed []func() // events that wait until the shard is loaded; called with the lock
	}
}

// entry is a machine with its place among the deadlines.
type entry[M statemachine.Machine] struct {
	machine M
	wake    time.Time // zero: not among the deadlines
	index   int
	writes  int // in flight
}

// effect is a reply or a write, to be carried out without the lock.
type effect[M statemachine.Machine] struct {
	reply statemachine.Reply
	write *statemachine.Write
	entry *entry[M] // of the write
	note  *statemachine.Note
}

func newShard[M statemachine.Machine](h *Host[M], partition int32, epoch cluster.LeaderEpoch) *shard[M] {
	s := &shard[M]{host: h, tp: cluster.TopicPartition{Topic: h.config.Topic, Partition: partition}, epoch: epoch, latest: epoch}
	s.mu.entries = map[string]*entry[M]{}
	s.mu.alarm = h.background.Alarm(s.tick)
	return s
}

// do runs an event of one machine.
func (s *shard[M]) do(id string, create bool, event Event[M]) *kerr.Error {
	s.mu.Lock()
	if code := s.unavailableLocked(); code != nil {
		s.mu.Unlock()
		return code
	}
	now := s.nowLocked()
	e := s.mu.entries[id]
	if e == nil && create {
		e = &entry[M]{machine: s.host.config.New(id, now), index: -1}
		s.mu.entries[id] = e
	}
	var out statemachine.Effects
	if e == nil {
		var none M
		event(none, false, now, &out)
		s.queueLocked(nil, &out)
	} else {
		event(e.machine, true, now, &out)
		s.finishEventLocked(e, &out)
	}
	s.sendAndUnlock()
	return nil
}

func (s *shard[M]) unavailableLocked() *kerr.Error {
	switch s.mu.phase {
	case loading:
		return kerr.CoordinatorLoadInProgress
	case closed:
		return kerr.NotCoordinator
	}
	return nil
}

// each runs an event of every machine that matches.
func (s *shard[M]) each(match func(m M) bool, event func(m M, now time.Time, out *statemachine.Effects)) {
	s.mu.Lock()
	if s.mu.phase == active {
		s.eachLocked(match, event)
	}
	s.sendAndUnlock()
}

// sweep runs Config.Sweep for every machine. Clients get the lock between two of them.
func (s *shard[M]) sweep() {
	if !s.host.config.Log.MayLead(s.tp) { // the machines would forget what the log then keeps
		return
	}
	s.mu.Lock()
	ids := slices.Collect(maps.Keys(s.mu.entries))
	s.mu.Unlock()
	slices.Sort(ids)
	for _, id := range ids {
		_ = s.do(id, false, func(m M, found bool, now time.Time, out *statemachine.Effects) { // a closed shard needs no sweep
			if sweepTime := s.host.config.SweepTime; sweepTime != nil {
				now = sweepTime(now)
			}
			if found && !now.IsZero() {
				s.host.config.Sweep(m, now, out)
			}
		})
	}
}

// eachOnceLoaded is each, but keeps the event while the shard is being loaded.
func (s *shard[M]) eachOnceLoaded(match func(m M) bool, event func(m M, now time.Time, out *statemachine.Effects)) {
	s.mu.Lock()
	switch s.mu.phase {
	case loading:
		s.mu.postponed = append(s.mu.postponed, func() { s.eachLocked(match, event) })
	case active:
		s.eachLocked(match, event)
	case closed:
	}
	s.sendAndUnlock()
}

func (s *shard[M]) eachLocked(match func(m M) bool, event func(m M, now time.Time, out *statemachine.Effects)) {
	now := s.nowLocked()
	for _, e := range s.entriesLocked(match) {
		var out statemachine.Effects
		event(e.machine, now, &out)
		s.finishEventLocked(e, &out)
	}
}

// entriesLocked returns the machines that match in the order of their ids, so that the simulator
// can repeat a run.
func (s *shard[M]) entriesLocked(match func(m M) bool) (entries []*entry[M]) {
	for _, e := range s.mu.entries {
		if match(e.machine) {
			entries = append(entries, e)
		}
	}
	slices.SortFunc(entries, func(a, b *entry[M]) int { return strings.Compare(a.machine.ID(), b.machine.ID()) })
	return entries
}

// finishEventLocked is called after each event of a machine. It queues the effects, updates the
// machine's deadline, and forgets a machine that has ended.
func (s *shard[M]) finishEventLocked(e *entry[M], out *statemachine.Effects) {
	s.queueLocked(e, out)
	if s.mu.phase != active {
		return
	}
	if e.writes == 0 && e.machine.Over() {
		if s.mu.entries[e.machine.ID()] == e {
			delete(s.mu.entries, e.machine.ID())
		}
		s.rescheduleLocked(e, time.Time{})
		return
	}
	s.rescheduleLocked(e, e.machine.Wake())
}

// queueLocked puts the effects of an event into the outbox, writes first.
func (s *shard[M]) queueLocked(e *entry[M], out *statemachine.Effects) {
	for i := range out.Writes {
		e.writes++
		s.mu.outbox = append(s.mu.outbox, effect[M]{write: &out.Writes[i], entry: e})
	}
	for i := range out.Notes {
		s.mu.outbox = append(s.mu.outbox, effect[M]{note: &out.Notes[i]})
	}
	for i := range out.Replies {
		s.mu.outbox = append(s.mu.outbox, effect[M]{reply: out.Replies[i]})
	}
}

// rescheduleLocked moves a machine among the deadlines and sets the alarm to the first.
func (s *shard[M]) rescheduleLocked(e *entry[M], wake time.Time) {
	if e.wake.Equal(wake) {
		return
	}
	switch {
	case wake.IsZero():
		heap.Remove(&s.mu.deadlines, e.index)
		e.wake = wake
	case e.wake.IsZero():
		e.wake = wake
		heap.Push(&s.mu.deadlines, e)
	default:
		e.wake = wake
		heap.Fix(&s.mu.deadlines, e.index)
	}
	s.setAlarmLocked()
}

func (s *shard[M]) setAlarmLocked() {
	if len(s.mu.deadlines) == 0 {
		s.mu.alarm.Stop()
	} else {
		s.mu.alarm.Set(s.mu.deadlines[0].wake)
	}
}

// tick handles the deadlines that are over.
func (s *shard[M]) tick() {
	s.mu.Lock()
	if s.mu.phase == active {
		now := s.nowLocked()
		for len(s.mu.deadlines) > 0 && !s.mu.deadlines[0].wake.After(now) {
			e := s.mu.deadlines[0]
			var out statemachine.Effects
			e.machine.Tick(now, &out)
			s.finishEventLocked(e, &out)
		}
		s.setAlarmLocked()
	}
	s.sendAndUnlock()
}

// nowLocked returns the time of an event. If the process has been paused since the last one, it first moves the
// deadlines.
func (s *shard[M]) nowLocked() time.Time {
	for {
		now := s.host.background.Now() // first, so that it is not after a pause that is still unknown
		pause := s.host.config.Log.Paused() - s.mu.paused
		if pause == 0 {
			return now
		}
		if s.mu.paused += pause; len(s.mu.deadlines) > 0 {
			s.postponeLocked(statemachine.Pause{Length: pause, End: s.host.background.Now()})
		}
	}
}

func (s *shard[M]) postponeLocked(pause statemachine.Pause) {
	s.logger().Warn(s.host.config.Name+" was paused; its timeouts are extended", "pause", pause.Length)
	for _, e := range s.mu.entries {
		e.machine.Postpone(pause)
	}
	for _, e := range s.mu.deadlines {
		e.wake = e.machine.Wake()
	}
	heap.Init(&s.mu.deadlines)
	s.setAlarmLocked()
}

// roundsMax is how often one goroutine empties the outbox. It may be the reader of a client's
// connection, and other clients can refill the outbox for ever.
const roundsMax = 4

// sendAndUnlock releases the lock after emptying the outbox, unless another goroutine is emptying
// it. It does not hold the lock while it sends.
func (s *shard[M]) sendAndUnlock() {
	if s.mu.sending {
		s.mu.Unlock()
		return
	}
	s.mu.sending = true
	// After Host.Close no background task runs, so a closed shard sends everything here.
	for round := 0; len(s.mu.outbox) > 0 && (round < roundsMax || s.mu.phase == closed); round++ {
		effects := s.mu.outbox
		s.mu.outbox = nil
		s.mu.Unlock()
		s.send(effects)
		s.mu.Lock()
	}
	s.mu.sending = false
	more := len(s.mu.outbox) > 0
	s.mu.Unlock()
	if more {
		s.host.background.Do(func() {
			s.mu.Lock()
			s.sendAndUnlock()
		})
	}
}

// combinedBytesMax bounds combined writes. A larger write has a batch of its own.
const combinedBytesMax = 64 << 10

// send carries effects out in order, and combines neighbouring writes.
func (s *shard[M]) send(effects []effect[M]) {
	limit := min(combinedBytesMax, int(s.host.config.MessageMaxBytes)/2)
	var together []effect[M]
	size := 0
	flush := func() {
		if len(together) > 0 {
			s.append(together)
			together, size = nil, 0
		}
	}
	for _, e := range effects {
		if e.note != nil {
			s.log(e.note)
			continue
		}
		if e.write == nil {
			e.reply.To.(func(any))(e.reply.Body)
			continue
		}
		added := recordsSize(e.write.Records)
		if len(together) > 0 && (size+added > limit || !combinable(together[0].write, e.write)) {
			flush()
		}
		together, size = append(together, e), size+added
	}
	flush()
}

// log writes a note. It cuts long texts, because clients choose them.
func (s *shard[M]) log(note *statemachine.Note) {
	const bytesMax = 255
	for i, arg := range note.Args {
		if text, ok := arg.(string); ok && len(text) > bytesMax {
			note.Args[i] = text[:bytesMax] + "…"
		}
	}
	s.host.config.Logger.Info(note.Message, note.Args...)
}

// combinable reports whether two writes can share a batch. A transaction's cannot.
func combinable(a, b *statemachine.Write) bool {
	return a.Acknowledged == b.Acknowledged && a.Producer == nil && b.Producer == nil
}

func recordsSize(records []statemachine.Record) (size int) {
	for i := range records {
		size += len(records[i].Key) + len(records[i].Value) + 16
		for _, header := range records[i].Headers {
			size += len(header.Key) + len(header.Value) + 2
		}
	}
	return size
}

// append writes the records of some writes as one batch.
func (s *shard[M]) append(writes []effect[M]) {
	if s.in(closed) {
		s.written(writes, kerr.NotLeaderForPartition) // no record may follow the end of the shard's epoch
		return
	}
	config := &s.host.config
	options := record.DefaultOptions()
	options.Codec = config.Codec
	if p := writes[0].write.Producer; p != nil {
		options.ProducerID, options.ProducerEpoch, options.BaseSequence, options.Transactional = p.ID, p.Epoch, 0, true
	}
	builder := record.NewBuilder(options)
	nowMs := s.host.background.Now().UnixMilli()
	for _, e := range writes {
		for _, r := range e.write.Records {
			builder.Append(nowMs, r.Key, r.Value, r.Headers...)
		}
	}
	batch, err := builder.Build()
	if err != nil {
		s.written(writes, err)
		return
	}
	acks := config.Acks
	if !writes[0].write.Acknowledged {
		acks = 1
	}
	config.Log.Append(s.tp, batch, writes[0].write.Guard, acks, config.WriteTimeout, func(err error) { s.written(writes, err) })
}

// written is called when writes are durable or have failed.
func (s *shard[M]) written(writes []effect[M], err error) {
	if err != nil {
		s.logger().Warn(s.host.config.Name+" cannot write to its partition", "error", err)
	}
	s.mu.Lock()
	now := s.nowLocked()
	for _, e := range writes {
		var out statemachine.Effects
		e.write.Complete(now, err, &out)
		e.entry.writes--
		s.finishEventLocked(e.entry, &out)
	}
	s.sendAndUnlock()
}

func (s *shard[M]) in(p phase) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.phase == p
}

// close ends the shard. It answers requests that wait for another client with code. The outcome of
// a write in flight answers those that wait for the write.
func (s *shard[M]) close(code *kerr.Error) {
	s.mu.Lock()
	if s.mu.phase != closed {
		s.mu.phase = closed
		s.mu.alarm.Stop()
		for _, e := range s.entriesLocked(func(M) bool { return true }) {
			var out statemachine.Effects
			e.machine.Abandon(code, &out)
			s.finishEventLocked(e, &out)
		}
		s.mu.entries, s.mu.deadlines = nil, nil
	}
	s.sendAndUnlock()
}

// deadlines is a heap of machines by Wake.
type deadlines[M statemachine.Machine] []*entry[M]

func (d deadlines[M]) Len() int           { return len(d) }
func (d deadlines[M]) Less(i, j int) bool { return d[i].wake.Before(d[j].wake) }
func (d deadlines[M]) Swap(i, j int) {
	d[i], d[j] = d[j], d[i]
	d[i].index, d[j].index = i, j
}

func (d *deadlines[M]) Push(x any) {
	e := x.(*entry[M])
	e.index = len(*d)
	*d = append(*d, e)
}

func (d *deadlines[M]) Pop() any {
	last := len(*d) - 1
	e := (*d)[last]
	(*d)[last] = nil
	*d = (*d)[:last]
	e.index = -1
	return e
}
