package replication

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/admission"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/partition"
)

// leadershipRight is this broker's right to acknowledge as the leader of its partitions. Two events
// suspend it. They are counted separately, because the right returns in different ways:
//
//   - After a pause of the process, all partitions get the right back when the ensemble confirms
//     that the broker's registration still exists. Without an ensemble, the other brokers can.
//   - After the loss of the session, a partition gets the right back with the first LeaderAndIsr
//     that was sent to a newer incarnation of this broker.
//
// Every acknowledgement checks the right, and also the clock: after a pause, the goroutine that
// acknowledges may run before the ticker's.
type leadershipRight struct {
	m *Manager

	pauses, pausesOver atomic.Uint64
	paused             atomic.Int64 // the sum of all pauses
	holdUntil          atomic.Int64 // Manager.now; see afterPause
	losses             atomic.Uint64
	awaitUntil         atomic.Int64 // Manager.now; see await
	lastTick           atomic.Int64 // when the ticker last ran (Manager.now)
	closed             atomic.Bool  // shut down: nothing is acknowledged

	mu          sync.Mutex
	brokerEpoch cluster.BrokerEpoch // the highest known at the last loss
	pauseEnd    time.Time           // of the last pause
	held        []func()            // see afterPause
	awaiting    chan struct{}       // see await; nil: no append waits
}

// granted reports whether h has the right, without checking the clock.
func (r *leadershipRight) granted(h *hosted) bool {
	return !r.unconfirmed() && !r.lost(h) && !r.closed.Load()
}

func (r *leadershipRight) unconfirmed() bool { return r.pauses.Load() > r.pausesOver.Load() }

func (r *leadershipRight) before(deadline *atomic.Int64) bool {
	return int64(r.m.now()) < deadline.Load() && !r.closed.Load()
}

// returning reports whether h is about to get the right back: after a pause, and with a new session if no other broker
// has the partition.
func (r *leadershipRight) returning(h *hosted) bool {
	if !r.lost(h) {
		return r.unconfirmed() && r.before(&r.awaitUntil)
	}
	state, _ := r.m.config.Metadata.Image().Partition(h.tp)
	return len(state.Replicas) <= 1 && r.before(&r.awaitUntil)
}

// await waits while the right is returning.
func (r *leadershipRight) await(h *hosted) {
	for r.returning(h) {
		r.mu.Lock()
		if r.awaiting == nil {
			r.awaiting = make(chan struct{})
		}
		woken := r.awaiting
		r.mu.Unlock()
		if runner := r.m.background; r.returning(h) { // again, because an earlier change has not closed this channel
			left := time.Duration(r.awaitUntil.Load() - int64(r.m.now()))
			runner.Wait(context.Background(), runner.Now().Add(left), woken)
		}
	}
}

func (r *leadershipRight) wakeAwaiting() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.awaiting != nil {
		close(r.awaiting)
		r.awaiting = nil
	}
}

// confirming reports whether the confirmation after a pause is still expected. It usually takes one round trip.
func (r *leadershipRight) confirming() bool { return r.unconfirmed() && r.before(&r.holdUntil) }

// afterPause calls answer when that confirmation has come, or is no longer expected.
func (r *leadershipRight) afterPause(answer func()) {
	r.mu.Lock()
	waits := r.confirming()
	if waits {
		r.held = append(r.held, answer)
	}
	r.mu.Unlock()
	if !waits {
		answer()
	}
}

// release calls the answers that have waited. They may wait again.
func (r *leadershipRight) release() {
	r.wakeAwaiting()
	r.mu.Lock()
	held := r.held
	r.held = nil
	r.mu.Unlock()
	for _, answer := range held {
		answer()
	}
}

// lost reports whether the session has ended in which h got its role, or h was overtaken. Then others may have led
// for a long time, and a client would take an old high watermark for the end of the partition.
func (r *leadershipRight) lost(h *hosted) bool {
	return r.losses.Load() > h.confirmedLoss.Load() || h.overtaken()
}

func (h *hosted) overtaken() bool { return h.overtakenIn.Load() > h.confirmedIn.Load() }

func (r *leadershipRight) close() { r.closed.Store(true) }

// mayLead returns nil if h may acknowledge as a leader, otherwise the error for the client. It is
// called when an acknowledgement leaves. The caller does not hold the role lock.
func (h *hosted) mayLead() error {
	h.m.right.detectPause()
	return h.leadershipError()
}

// MayLead reports whether the right to lead is not suspended for a partition of this broker.
func (m *Manager) MayLead(tp cluster.TopicPartition) bool {
	h := m.partitions.get(tp)
	return h != nil && h.mayLead() == nil && !m.StandsAside(tp)
}

// Follows reports whether this broker hosts a partition, and is not its leader.
func (m *Manager) Follows(tp cluster.TopicPartition) bool {
	h := m.partitions.get(tp)
	if h == nil {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.replica.IsLeader()
}

// leadershipError does the checks of mayLead except that of the clock.
func (h *hosted) leadershipError() error {
	return admission.Answer(admission.Answering{DiskFailed: h.log.Failed() != nil, HasRight: h.m.right.granted(h)}).Err
}

const (
	tickInterval = 100 * time.Millisecond
	// beatEvery is how many partitions the ticker visits between two beats. Its own work must not look
	// like a pause.
	beatEvery = 100
	// dropPausePerPartition is the pause, for each hosted partition, between two searches for the partitions of a
	// silent follower.
	dropPausePerPartition = 50 * time.Microsecond
)

// detectPause suspends leadership if the ticker has not run for the pause limit: then the whole
// process may have been paused, and another broker may lead by now.
func (r *leadershipRight) detectPause() {
	m := r.m
	if m.config.ConfirmSession == nil || r.closed.Load() {
		return
	}
	sinceTick := func() time.Duration { return time.Duration(int64(m.now()) - r.lastTick.Load()) }
	if sinceTick() < m.config.PauseLimit {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	gap := sinceTick()
	if gap < m.config.PauseLimit {
		return // another goroutine has counted it
	}
	hold := 2 * m.config.PauseLimit // see confirmByPeers
	r.holdUntil.Store(int64(m.now()) + int64(hold))
	r.awaitUntil.Store(r.holdUntil.Load())
	pause := r.pauses.Add(1)
	r.pauseEnd = m.background.Now()
	r.paused.Add(int64(gap))
	r.lastTick.Store(int64(m.now())) // last: a goroutine that sees no gap must see the pause
	m.logger.Warn("leadership suspended", "reason", "the process was paused", "gap", gap)
	m.background.Go(func(ctx context.Context) { r.confirmSession(ctx, pause) })
	m.background.Go(func(ctx context.Context) {
		if background.Sleep(ctx, m.background, hold) && r.unconfirmed() && r.pauses.Load() == pause {
			m.failWaiting()
		}
	})
}

// Paused returns for how long the process has been paused in all. It does not wait.
func (m *Manager) Paused() time.Duration {
	m.right.detectPause()
	return time.Duration(m.right.paused.Load())
}

// beat records that the process runs. It returns the time, and how long ago the previous beat was.
func (r *leadershipRight) beat() (now partition.Instant, gap time.Duration) {
	now = r.m.now() // first: a pause that begins after the check must show at the next one
	r.detectPause()
	return now, time.Duration(now - partition.Instant(r.lastTick.Swap(int64(now))))
}

// confirmSession retries until the ensemble confirms the broker's registration.
func (r *leadershipRight) confirmSession(ctx context.Context, pause uint64) {
	runner := r.m.background
	retry := background.Retry{First: tickInterval / 2, Last: 5 * tickInterval}
	for ctx.Err() == nil && r.pausesOver.Load() < pause {
		attempt, cancel := runner.WithTimeout(ctx, 10*time.Second)
		err := r.m.config.ConfirmSession(attempt)
		cancel()
		if err == nil {
			r.pauseConfirmed(pause, "session confirmed after a pause")
			return
		}
		r.m.logger.Warn("cannot confirm the zookeeper session after a pause", "err", err)
		runner.Wait(ctx, runner.Now().Add(retry.Next()))
	}
}

// confirmByPeers takes health.Status.ListedAt. If that is after the last pause, the broker knows as much as one that was
// never paused, and the standing sets the limits. The ensemble knows better, so it first gets PauseLimit to answer.
func (r *leadershipRight) confirmByPeers(asked time.Time) {
	r.mu.Lock()
	pause, end := r.pauses.Load(), r.pauseEnd
	r.mu.Unlock()
	if asked.Sub(end) >= r.m.config.PauseLimit {
		r.pauseConfirmed(pause, "no coordinator answers, and no other broker knows of the session's end")
	}
}

// pauseConfirmed ends a pause, and all earlier ones.
func (r *leadershipRight) pauseConfirmed(pause uint64, reason string) {
	for {
		over := r.pausesOver.Load()
		if over >= pause {
			return
		}
		if r.pausesOver.CompareAndSwap(over, pause) {
			r.m.logger.Info("leadership resumed", "reason", reason)
			r.release()
			return
		}
	}
}

// SuspendLeadership takes away this broker's right to lead, because its session is lost. Waiting
// appends are answered with NOT_LEADER_OR_FOLLOWER.
func (m *Manager) SuspendLeadership(reason string) {
	m.right.mu.Lock()
	m.right.brokerEpoch = max(m.right.brokerEpoch, m.config.Epoch())
	m.right.awaitUntil.Store(int64(m.now()) + int64(2*m.config.PauseLimit))
	m.right.losses.Add(1)
	m.right.mu.Unlock()
	m.logger.Warn("leadership suspended", "reason", reason)
	m.failWaiting()
}

// Served returns the partitions for which this broker would acknowledge records.
func (m *Manager) Served() (served []cluster.TopicPartition) {
	for _, h := range m.partitions.all() {
		if !m.Follows(h.tp) && m.MayLead(h.tp) {
			served = append(served, h.tp)
		}
	}
	return served
}

// Overtaken takes away the right to lead a partition that has another leader in a later epoch, and reports whether it is a
// later one. It waits for no disk.
func (m *Manager) Overtaken(tp cluster.TopicPartition, epoch cluster.LeaderEpoch) bool {
	h := m.partitions.get(tp)
	if h == nil || int32(epoch) <= h.confirmedIn.Load() {
		return false
	}
	h.overtakenIn.Store(int32(epoch))
	m.right.wakeAwaiting()
	failWaitingOf([]*hosted{h})
	return true
}

// failWaiting answers all waiting appends: the high watermark may reach them too late.
func (m *Manager) failWaiting() {
	m.right.holdUntil.Store(0)
	m.right.release()
	failWaitingOf(m.partitions.all())
}

func failWaitingOf(partitions []*hosted) {
	effects := takeEffects()
	for _, h := range partitions {
		h.mu.Lock()
		h.releaseAllLocked(errNotLeader, effects)
		h.mu.Unlock()
	}
	effects.run()
}

// confirmByController is called when the controller names this broker the leader of h, in a request
// to its incarnation brokerEpoch. It gives the right back only if that incarnation is newer than
// the one whose session was lost: an older request may have been sent before the loss.
func (r *leadershipRight) confirmByController(h *hosted, brokerEpoch cluster.BrokerEpoch, leaderEpoch cluster.LeaderEpoch) {
	h.confirmedIn.Store(int32(leaderEpoch))
	r.mu.Lock()
	defer r.mu.Unlock()
	if brokerEpoch > r.brokerEpoch {
		h.confirmedLoss.Store(r.losses.Load())
	}
}

// tick detects pauses, and finds followers that must leave the ISR.
func (m *Manager) tick(ctx context.Context) {
	state := tickState{lastISRCheck: m.now()}
	for m.background.Wait(ctx, m.background.NextTick(m.background.Now(), tickInterval)) {
		m.tickOnce(&state)
	}
}

// tickState is kept from one tick to the next.
type tickState struct {
	lastISRCheck partition.Instant
	pausesSeen   uint64
	paused       time.Duration     // Manager.Paused at the last of them
	silent       bool              // a follower was silent at the last tick
	lastDrop     partition.Instant // the end of the last search for their partitions
}

// excusePause delays the next check of the followers' lag, because they could not fetch from a paused process. Short pauses
// delay it only by their own time, or frequent ones would prevent it.
func (s *tickState) excusePause(now partition.Instant, pause, lagTime time.Duration) {
	s.lastISRCheck = min(s.lastISRCheck.Add(pause), now)
	if pause >= lagTime/4 {
		s.lastISRCheck = now
	}
}

func (m *Manager) tickOnce(state *tickState) {
	now, gap := m.right.beat()
	if pauses := m.right.pauses.Load(); gap >= m.config.PauseLimit || pauses != state.pausesSeen {
		state.pausesSeen = pauses
		state.excusePause(now, max(gap, m.Paused()-state.paused), m.config.ReplicaLagTimeMax)
		state.paused = m.Paused()
		m.activity.reset(now)
	}
	// A follower has to be silent at two ticks: its last fetch may only be read now.
	silent, recently := m.activity.anySilent(now, m.config.FollowerSilenceMax)
	silent = silent || len(m.standing.status.Load().Untold) > 0
	if silent && state.silent && !m.config.WaitForSilent && time.Duration(now-state.lastDrop) >= m.dropPause(recently) {
		m.shrinkISRs((*partition.Replica).DropSilent)
		state.lastDrop = m.now()
	}
	state.silent = silent
	m.sampleLags()
	if time.Duration(now-state.lastISRCheck) >= m.config.ReplicaLagTimeMax/2 {
		state.lastISRCheck = now
		m.shrinkISRs((*partition.Replica).MaybeShrink)
	}
}

// dropPause is the time between two searches for the partitions of silent followers. They continue during a long
// silence, because an idle partition keeps such a follower until it is written to.
func (m *Manager) dropPause(recently bool) time.Duration {
	pause := time.Duration(len(m.partitions.all())) * dropPausePerPartition
	if recently {
		return min(pause, m.config.FollowerSilenceMax)
	}
	return max(pause, m.config.FollowerSilenceMax)
}

// shrinkISRs takes followers that have fallen behind out of the ISRs. The high watermark no longer waits
// for those that were about to join, either.
func (m *Manager) shrinkISRs(propose func(*partition.Replica, *partition.Environment) *partition.Change) {
	effects := takeEffects()
	for i, h := range m.partitions.all() {
		if i%beatEvery == beatEvery-1 {
			m.right.beat()
		}
		h.mu.Lock()
		if h.replica.IsLeader() {
			env := h.environment()
			effects.submit(h, propose(h.replica, &env))
			if h.replica.Reconsider(&env) {
				h.highWatermarkMovedLocked(effects)
			}
		}
		h.mu.Unlock()
	}
	effects.run()
}
