package coordination

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/zkserver"
	"understudy/internal/coordination/znode"
)

// uptime is how long a member takes itself to have been running when it starts. A member whose work
// grows with it does not finish a step (no-progress).
const uptime = 100 * 365 * 24 * time.Hour

// start0 is the wall clock's time at the beginning of a run.
var start0 = time.Unix(1_700_000_000, 0)

// member is one member's machine: its disk, its clocks, and the process if it runs.
type member struct {
	w     *world
	index int
	id    znode.MemberID
	name  string
	disk  *disk

	rate       float64 // of the monotonic clock
	wallOffset time.Duration

	up      bool
	broken  bool // its disk is damaged, and it refuses to start from now on
	life    int  // number of the process
	paused  bool
	list    []listed // its configuration; nil: it is no member yet
	retired bool     // it has left the ensemble, and is stopped

	note        []byte // see keepNote
	notedAt     uint64
	knowsOthers bool // it has had a list of several voters
	alone       bool // the process is a single server, without a port for members
	heard       map[znode.MemberID]time.Duration
	ledAt       time.Duration // see leaderless

	firstList uint64 // the entry that made the list that the process began with
	pausedAt  time.Duration
	pauses    []span
	resumeAt  time.Duration
	backlog   []func() // of a paused process
	starting  bool

	stepped *ensemble.Stepped
	server  *zkserver.Stepped
	conns   []*connection
	atDeath []func()     // how others learn of it
	planned map[int]bool // steps that are on their way

	known       uint64 // the last entry that anybody had applied when the process began
	restored    bool   // the state came from a snapshot in this step
	applied     []appliedRequest
	disturbedAt time.Duration
	leads       bool
	joined      bool // an ensemble that has begun
	late        bool // it had begun without this member, which then recovers like one that lost its disk

	finished bool // Close ended a round of the log writer
	acked    ackedState

	oldest   uint64 // the request that waited when everything had been well for long, 0: none
	oldestOf int    // in which life
}

// ackedState is everything that a member has acknowledged as stored.
type ackedState struct {
	entry    wal.SnapshotID // the last entry
	term     uint64
	vote     uint64
	inRound  bool // the log writer was in the middle of something when the process ended
	anything bool
}

func newMember(w *world, index int) *member {
	m := &member{w: w, index: index, id: znode.MemberID(index + 1), name: fmt.Sprintf("member %d", index+1)}
	m.disk = newDisk(w, m)
	m.rate = 1 + (w.Rand.Float64()-0.5)*0.06
	m.wallOffset = w.Between(-time.Minute, time.Minute)
	return m
}

// monotonic and wall are the member's clocks.
func (m *member) monotonic() time.Time {
	return start0.Add(time.Duration(float64(m.w.Now()) * m.rate))
}

func (m *member) wall() time.Time { return m.monotonic().Add(m.wallOffset) }

// inWorld turns a duration of the member's clock into the world's.
func (m *member) inWorld(d time.Duration) time.Duration { return time.Duration(float64(d) / m.rate) }

func (m *member) disturbed() { m.disturbedAt = m.w.Now() }

// start begins a process.
func (m *member) start() {
	if m.up || m.broken || m.list == nil || m.retired {
		return
	}
	m.life++
	m.up, m.paused, m.restored, m.finished = true, false, false, false
	m.planned, m.conns, m.backlog = map[int]bool{}, nil, nil
	m.stepped, m.server = nil, nil
	m.known = m.w.check.last
	m.heard, m.ledAt, m.alone = map[znode.MemberID]time.Duration{}, m.w.Now(), len(m.list) == 1 && !m.w.config.reconfig
	m.disk.refused = false
	m.disturbed()
	m.starting = true
	defer func() { m.starting = false }()
	m.protect("start", func() {
		if err := m.open(); err != nil {
			m.refuse(err)
		}
	})
	if !m.up {
		return
	}
	m.w.Trace(m.name, "starts, life %d, incarnation %d", m.life, m.stepped.Incarnation())
	m.w.Counts["starts"]++
	m.tick(m.life)
	m.sessions(m.life)
	for _, other := range m.w.members {
		if other != m {
			m.w.network.dial(m, other, m.life, 0)
		}
	}
	m.settle()
}

func (m *member) open() error {
	w, config := m.w, m.w.config
	list := m.configured()
	life := m.life
	logger := w.Logger(m.name, slog.LevelInfo)
	stepped, err := ensemble.NewStepped(ensemble.Config{
		ID: m.id, Peers: list.Peers, Observers: list.Observers, Seats: list.Seats, Joinable: list.Joinable,
		Notes: [][]byte{m.note}, AwaitAll: true, FirstStart: config.firstStart && !m.disk.replaced,
		Dir: dataDir, FS: &lifeFS{m.disk, life, m.disk.mem}, TickTime: config.tick, InitLimit: initLimit,
		SnapshotEntries: config.snapshotEntries, SnapshotBytes: 20_000, KeepEntries: config.keepEntries,
		CacheBytes: config.cacheBytes, ContainerCheckInterval: time.Second, Logger: logger,
	}, ensemble.Surroundings{
		Now: m.monotonic, Wall: m.wall, Uptime: uptime, SegmentBytes: config.segmentBytes,
		Send: func(to znode.MemberID, frame []byte, label string) bool {
			m.checkAcknowledgement(frame, label)
			return w.network.send(m, w.members[to-1], frame, label)
		},
		SendSnapshot: func(to znode.MemberID, frame, file []byte, done func(error)) {
			w.network.sendSnapshot(m, w.members[to-1], frame, file, done)
		},
	})
	if err != nil {
		return err
	}
	m.stepped = stepped
	m.firstList, _, _ = stepped.MemberList()
	stepped.OnServing(func(on bool) {
		if index, _ := stepped.Applied(); on && index < m.known {
			w.Fail("sync-read", "%s begins to serve clients with entry %d applied, and %d was when it started", m.name, index, m.known)
		}
	})
	m.checkKept()
	m.acked.anything = true
	m.rememberStored()
	tap := &tap{Stepped: stepped, m: m}
	m.server, err = zkserver.NewStepped(zkserver.Config{
		Member: tap, TickTime: config.tick, MinSessionTimeout: 2 * config.tick, MaxSessionTimeout: 40 * config.tick,
		MaxFrameBytes: 1 << 20, Logger: logger,
	}, m.wall, &randomReader{rand.NewPCG(w.Seed, uint64(m.index)<<32|uint64(life))})
	if err == nil {
		w.check.recovered(m)
	}
	return err
}

// refuse is a start that failed.
func (m *member) refuse(err error) {
	m.w.Trace(m.name, "does not start: %v", err)
	m.up = false
	switch {
	case m.disk.refused:
		m.disk.after(true)
		m.restartAfter(m.w.Between(100*time.Millisecond, time.Second))
	case m.disk.struck && errors.Is(err, wal.ErrCorrupt):
		m.broken = true
		m.w.Counts["refused damaged"]++
	default:
		m.w.Fail("start-refused", "%s: %v", m.name, err)
	}
}

func (m *member) restartAfter(delay time.Duration) {
	m.w.After(delay, func() { m.start() })
}

// die ends the process. With power, data that was not synced is lost.
func (m *member) die(power bool, why string) {
	if !m.up {
		if power && !m.starting {
			m.disk.after(true)
		}
		return
	}
	m.w.Trace(m.name, "%s", why)
	m.w.Counts["deaths"]++
	if m.stepped != nil {
		// A round that failed, or that was finished by Close, may have replaced entries, too.
		m.acked.inRound = m.stepped.Work().Writing || m.stepped.Failure() != nil || m.finished
	}
	m.up, m.paused, m.leads = false, false, false
	m.life++
	m.release()
	m.disk.after(power)
	m.disk.crashIn, m.disk.misdirect = 0, 0
	m.disturbed()
	m.w.network.memberDied(m, power)
	for _, c := range m.conns {
		c.processDied(power)
	}
	for _, f := range m.atDeath {
		f()
	}
	m.conns, m.backlog, m.atDeath = nil, nil, nil
}

// release ends the goroutines that a dead process left in the middle of a step.
func (m *member) release() {
	if m.stepped != nil {
		m.stepped.Abandon()
	}
}

// stop ends the process properly.
func (m *member) stop(down time.Duration) {
	if !m.up || m.paused {
		return
	}
	m.w.Trace(m.name, "is stopped")
	life := m.life
	var handed <-chan struct{}
	m.step("stop", func() { handed = m.stepped.HandOver() })
	m.w.After(m.w.Between(0, 400*time.Millisecond), func() {
		if m.life != life || !m.up {
			return
		}
		m.disturbed()
		m.finished = m.stepped.Work().Writing
		m.protect("close", func() {
			select {
			case <-handed:
			default: // its time is up
			}
			_ = m.stepped.Close()
		})
		if m.life == life {
			m.die(false, "has stopped")
		}
		m.restartAfter(down)
	})
}

func (m *member) pause(length time.Duration) {
	if !m.up || m.paused {
		return
	}
	m.disturbed()
	m.paused, m.pausedAt, m.resumeAt = true, m.w.Now(), m.w.Now()+length
	life := m.life
	m.w.After(length, func() {
		if m.life == life {
			m.resume()
		}
	})
}

// span is from a time to a time.
type span struct{ from, to time.Duration }

// slept returns how long the process was paused since then, less the part of each pause that may
// have gone unnoticed.
func (m *member) slept(since, unnoticed time.Duration) (sum time.Duration) {
	for _, p := range m.pauses {
		sum += max(0, p.to-max(p.from, since)-unnoticed)
	}
	return sum
}

func (m *member) resume() {
	if !m.paused {
		return
	}
	m.paused = false
	m.pauses = append(m.pauses, span{m.pausedAt, m.w.Now()})
	m.disturbed()
	m.w.Trace(m.name, "continues")
	backlog := m.backlog
	m.backlog = nil
	for _, f := range backlog {
		f()
	}
}

// step lets the process do something: later if it is paused, never if it is another's.
func (m *member) step(what string, f func()) {
	if !m.up {
		return
	}
	if m.paused {
		life := m.life
		m.backlog = append(m.backlog, func() {
			if m.life == life {
				m.step(what, f)
			}
		})
		return
	}
	m.w.Step()
	m.protect(what, f)
	if m.up {
		m.settle()
	}
}

// protect runs f in the process, which may die of it.
func (m *member) protect(what string, f func()) {
	died, power := false, false
	func() {
		defer func() {
			if raised := recover(); raised != nil {
				crash, ok := raised.(crashNow)
				if !ok {
					panic(raised)
				}
				died, power = true, crash.power
			}
		}()
		f()
	}()
	if died {
		m.die(power, "dies in the middle of "+what)
		m.restartAfter(m.w.Between(10*time.Millisecond, 800*time.Millisecond))
		return
	}
	if !m.up || m.stepped == nil {
		return
	}
	if m.restored {
		m.restored = false
		m.w.check.recovered(m)
	}
	if m.stepped.Ended() && what != "close" {
		m.endedByItself()
	}
}

// endedByItself is a member that gave up: rightly only if its disk failed.
func (m *member) endedByItself() {
	err := m.stepped.Failure()
	if !m.disk.refused && !m.disk.struck {
		m.w.Fail("stopped-by-itself", "%s: %v", m.name, err)
	}
	m.die(true, fmt.Sprintf("stops: %v", err))
	m.restartAfter(m.w.Between(50*time.Millisecond, 800*time.Millisecond))
}

// The parts of a process, of which each has at most one step planned. From partConn on there are
// three for each connection: its reader, its writer, and time.
const (
	partLoop = iota
	partLog
	partApply
	partSessions
	partServing
	partAsync
	partConn
)

var partNames = []string{"loop", "log", "apply", "sessions", "serving", "beside", "connection"}

// plan has a part's step come after a delay, unless it is on its way.
func (m *member) plan(part int, delay time.Duration, f func()) {
	if m.planned[part] {
		return
	}
	m.planned[part] = true
	life := m.life
	m.w.After(delay, func() {
		if m.life != life {
			return
		}
		m.step(partNames[min(part, partConn)], func() {
			m.planned[part] = false
			f()
		})
	})
}

// settle plans the steps that the last one made necessary.
func (m *member) settle() {
	w := m.w
	work := m.stepped.Work()
	if work.Loop {
		m.plan(partLoop, w.Between(0, 200*time.Microsecond), func() { m.stepped.Round(false); m.afterRound() })
	}
	if work.Log {
		m.plan(partLog, m.diskDelay(), func() {
			m.stepped.WriteLog()
			if !m.stepped.Work().Writing && !m.stepped.Ended() {
				m.rememberStored()
			}
		})
	}
	if work.Apply {
		delay := w.Between(0, 300*time.Microsecond)
		if !w.Calm && w.OneIn(100) {
			delay = w.Between(0, 40*time.Millisecond)
		}
		m.plan(partApply, delay, func() { m.stepped.Apply() })
	}
	if work.Sessions {
		m.plan(partSessions, w.Between(0, time.Millisecond), func() { m.runSessions() })
	}
	if work.Serving {
		delay := w.Between(0, 300*time.Microsecond)
		if !w.Calm && w.OneIn(3) {
			delay = w.Between(0, 40*time.Millisecond)
		}
		m.plan(partServing, delay, func() { m.stepped.AnnounceServing() })
	}
	if work.Async > 0 {
		m.plan(partAsync, w.Between(0, 10*time.Millisecond), func() { m.stepped.ContinueAsync(w.Rand.IntN(work.Async)) })
	}
	for _, c := range m.conns {
		c.settle()
	}
}

func (m *member) diskDelay() time.Duration {
	w := m.w
	switch {
	case w.Now() < m.disk.hungTo:
		return m.disk.hungTo - w.Now()
	case w.Now() < m.disk.slowTo:
		return w.Between(0, 100*time.Millisecond)
	case !w.Calm && w.OneIn(50):
		return w.Between(0, 5*w.config.fsyncMax)
	}
	return w.Between(0, w.config.fsyncMax)
}

func (m *member) tick(life int) {
	if m.life != life {
		return
	}
	if !m.paused { // a ticker drops ticks
		m.step("tick", func() { m.stepped.Round(true); m.afterRound(); m.checkServing() })
	}
	m.w.After(m.inWorld(50*time.Millisecond), func() { m.tick(life) })
}

// afterRound checks the results of the raft loop, and wakes it when only time has to pass.
func (m *member) afterRound() {
	if m.stepped.Ended() {
		return
	}
	if !m.joined {
		m.late = m.late || m.stepped.Recovering()
		m.joined = m.stepped.Log().Ensemble() != 0
	}
	m.w.checkEnsemble(m)
	if m.w.config.spare > 0 {
		m.agreed()
		m.keepNote()
	}
	leads, term := m.stepped.Leading()
	if leads {
		m.w.check.leads(m, term)
	}
	if leads != m.leads {
		m.leads = leads
		m.noteMajority() // a leader that leaves the ensemble can resign before its next tick
		m.w.Trace(m.name, "leads: %v, term %d", leads, term)
		m.w.check.leaderChangedAt = m.w.Now()
		m.w.Counts["elections"]++
	}
	if due := m.stepped.RoundDue(); due < 50*time.Millisecond {
		life := m.life
		m.w.After(m.inWorld(due)+time.Microsecond, func() {
			if m.life == life {
				m.plan(partLoop, 0, func() { m.stepped.Round(false); m.afterRound() })
			}
		})
	}
}

func (m *member) sessions(life int) {
	if m.life != life {
		return
	}
	next := 50 * time.Millisecond
	run := func() { next = m.runSessions() }
	if m.paused {
		m.w.After(next, func() { m.sessions(life) })
		return
	}
	m.step("sessions", run)
	m.w.After(max(m.inWorld(next), time.Millisecond), func() { m.sessions(life) })
}

func (m *member) runSessions() time.Duration { return m.stepped.Sessions() }

// checkAcknowledgement notes what a member acknowledges to another as stored.
func (m *member) checkAcknowledgement(frame []byte, label string) {
	if label != pb.MsgAppResp.String() && label != pb.MsgVoteResp.String() {
		return
	}
	var message pb.Message
	if err := proto.Unmarshal(frame[9:], &message); err != nil {
		m.w.Fail("panic", "%s sends a frame that cannot be read: %v", m.name, err)
	}
	if message.GetReject() {
		return
	}
	hs, _, _ := m.stepped.Log().InitialState()
	if message.GetTerm() > hs.GetTerm() {
		m.w.Fail("durable-before-answer", "%s answers in term %d and has stored term %d", m.name, message.GetTerm(), hs.GetTerm())
	}
	if message.GetType() == pb.MsgVoteResp {
		m.w.check.voted(m, message.GetTerm(), message.GetTo())
		if hs.GetTerm() == message.GetTerm() && hs.GetVote() != message.GetTo() {
			m.w.Fail("durable-before-answer", "%s votes for %d in term %d and has stored a vote for %d", m.name,
				message.GetTo(), message.GetTerm(), hs.GetVote())
		}
		return
	}
	if last, _ := m.stepped.Log().LastIndex(); message.GetIndex() > last && message.GetTerm() == hs.GetTerm() {
		m.w.Fail("durable-before-answer", "%s acknowledges entry %d and has stored %d", m.name, message.GetIndex(), last)
	}
}

// rememberStored notes what the log writer has just reported as stored.
func (m *member) rememberStored() {
	log := m.stepped.Log()
	hs, _, _ := log.InitialState()
	last, _ := log.LastIndex()
	term, err := log.Term(last)
	if err == nil {
		m.acked.entry = wal.SnapshotID{Index: last, Term: term}
	}
	m.acked.term, m.acked.vote = hs.GetTerm(), hs.GetVote()
}

// checkKept compares a recovered log with everything that was acknowledged before.
func (m *member) checkKept() {
	mark, err := wal.ReadRecovery(m.disk.mem, dataDir)
	if err != nil || mark != nil {
		m.late = m.late || !m.joined
		if !m.disk.struck && !m.disk.replaced && !m.late {
			m.w.Fail("start-refused", "%s sets its state aside as damaged (%+v, %v), and nothing was", m.name, mark, err)
		}
		m.w.Counts["recoveries"]++
		return // it found the damage, and has no vote until it has the others' state
	}
	if !m.acked.anything {
		return
	}
	log := m.stepped.Log()
	hs, _, _ := log.InitialState()
	if hs.GetTerm() < m.acked.term || hs.GetTerm() == m.acked.term && m.acked.vote != 0 && hs.GetVote() != m.acked.vote {
		m.w.Fail("hard-state-kept", "%s restarted in term %d with a vote for %d, and had stored term %d, vote %d",
			m.name, hs.GetTerm(), hs.GetVote(), m.acked.term, m.acked.vote)
	}
	want := m.acked.entry
	first, _ := log.FirstIndex()
	term, err := log.Term(want.Index)
	if m.acked.inRound || want.Index+1 < first {
		return
	}
	if err != nil || term != want.Term {
		last, _ := log.LastIndex()
		m.w.Fail("log-kept", "%s restarted with the entries %d to %d, term of %d is %d (%v), and had stored it with term %d",
			m.name, first, last, want.Index, term, err, want.Term)
	}
}

// tap is the member as its zkserver sees it: the subscriber is ours first.
type tap struct {
	*ensemble.Stepped
	m *member
}

func (t *tap) SetSubscriber(o ensemble.Subscriber) {
	t.Stepped.SetSubscriber(&subscriber{Subscriber: o, m: t.m})
}

// subscriber gets the applied entries before the zkserver does.
type subscriber struct {
	ensemble.Subscriber
	m *member
}

func (o *subscriber) Applied(req *znode.Request, res *znode.Result, done any) {
	o.m.applied = append(o.m.applied, copyApplied(req, res))
	o.Subscriber.Applied(req, res, done)
}

func (o *subscriber) Flush() {
	o.Subscriber.(interface{ Flush() }).Flush()
	o.m.w.check.entryApplied(o.m, o.m.applied)
	o.m.applied = o.m.applied[:0]
}

func (o *subscriber) Reset() {
	o.m.restored = true
	o.Subscriber.Reset()
}

// randomReader makes session ids and passwords.
type randomReader struct{ source *rand.PCG }

func (r *randomReader) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(r.source.Uint64())
	}
	return len(p), nil
}

var _ io.Reader = (*randomReader)(nil)
