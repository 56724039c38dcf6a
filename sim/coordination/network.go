package coordination

import (
	"errors"
	"time"

	"understudy/internal/coordination/ensemble"
	"understudy/internal/coordination/wal"
	"understudy/internal/platform/vfs"
)

// pair is a direction between two members.
type pair [2]int

// network carries frames between members.
type network struct {
	w       *world
	cut     map[pair]time.Duration // until when
	streams map[pair]*stream       // the present one of each direction
	numbers map[pair]uint64

	lossyTo         time.Duration // frames are lost and repeated
	snapshotsSlowTo time.Duration
	snapshots       map[pair]sentSnapshot // the last one
	foreigner       *ensemble.Stepped     // a member of another ensemble
}

// sentSnapshot is one that its receiver has.
type sentSnapshot struct {
	stream *stream
	term   uint64
	list   uint64 // the index of the sender's list of members
}

func newNetwork(w *world) *network {
	return &network{w: w, cut: map[pair]time.Duration{}, streams: map[pair]*stream{}, numbers: map[pair]uint64{}, snapshots: map[pair]sentSnapshot{}}
}

// stream is one connection, which carries frames one way.
type stream struct {
	from, to         *member
	fromLife, toLife int
	last             time.Duration // arrival of the last frame
	broken           bool
	late             bool // frames in flight still arrive although it broke
	toldFrom, toldTo bool // that it is over
	fromUp           bool
}

func (n *network) isCut(from, to *member) bool { return n.w.Now() < n.cut[pair{from.index, to.index}] }

func (n *network) cutFor(from, to *member, length time.Duration) {
	key := pair{from.index, to.index}
	n.cut[key] = min(max(n.cut[key], n.w.Now()+length), n.w.config.duration)
	from.disturbed()
	to.disturbed()
	n.w.At(n.cut[key], func() { from.disturbed(); to.disturbed() })
	// A stream whose bytes are not acknowledged ends some time, as a rule after the cut.
	if s := n.streams[key]; s != nil {
		n.w.After(n.w.Between(200*time.Millisecond, 4*time.Second), func() {
			if n.isCut(from, to) {
				n.breakStream(s)
			}
		})
	}
}

func (n *network) healAll() {
	clear(n.cut)
	n.lossyTo, n.snapshotsSlowTo = 0, 0
}

// delay draws how long a frame takes.
func (n *network) delay() time.Duration {
	w := n.w
	if !w.Calm && (w.OneIn(w.config.slowOneIn) || w.Now() < w.slowTo && w.OneIn(3)) {
		return w.Between(time.Millisecond, w.config.slowMax)
	}
	return w.Between(50*time.Microsecond, 2*time.Millisecond)
}

// dial tries to open a stream until it succeeds.
func (n *network) dial(from, to *member, life int, wait time.Duration) {
	w := n.w
	if from.life != life || !from.up || from.alone {
		return
	}
	key := pair{from.index, to.index}
	if s := n.streams[key]; s != nil && (!s.broken || s.fromLife == life && !s.toldFrom) {
		return // it is open, or this end has not noticed yet that it broke
	}
	again := func(after time.Duration) {
		w.After(after, func() { n.dial(from, to, life, min(max(2*wait, 5*time.Millisecond), 250*time.Millisecond)) })
	}
	w.After(n.delay(), func() {
		switch {
		case from.life != life:
		case n.isCut(from, to) || n.isCut(to, from) || to.up && to.paused || from.paused:
			again(w.Between(100*time.Millisecond, time.Second)) // no answer
		case !to.up || to.alone:
			from.step("refused", func() { from.stepped.Refused(to.id) })
			again(wait)
		case n.streams[key] != nil && (!n.streams[key].broken || n.streams[key].fromLife == life && !n.streams[key].toldFrom):
		default:
			n.connect(from, to)
		}
	})
}

// connect is the exchange of hellos.
func (n *network) connect(from, to *member) {
	w := n.w
	key := pair{from.index, to.index}
	if err := to.stepped.Check(from.stepped.Hello(to.id)); err != nil {
		if w.config.spare == 0 || from.stepped.Log().Ensemble() != 0 || to.stepped.Log().Ensemble() != 0 {
			w.Fail("member-refused", "%s refuses %s: %v", to.name, from.name, err)
		}
		// Their lists can differ until one of them knows the ensemble.
		life := from.life
		w.After(w.Between(100*time.Millisecond, 250*time.Millisecond), func() { n.dial(from, to, life, 0) })
		return
	}
	n.numbers[key]++
	number := n.numbers[key]
	s := &stream{from: from, to: to, fromLife: from.life, toLife: to.life, last: w.Now()}
	n.streams[key] = s
	w.Trace("stream", "%s to %s: number %d", from.name, to.name, number)
	incarnation := from.stepped.Incarnation()
	to.step("stream in", func() { to.stepped.PeerStreamUp(from.id, incarnation) })
	if back := n.streams[pair{to.index, from.index}]; back == nil || back.broken {
		n.dial(to, from, to.life, 0) // it is there: do not wait with our own stream
	}
	w.After(n.delay(), func() {
		if s.broken || from.life != s.fromLife || to.life != s.toLife || !to.up {
			return
		}
		incarnation := to.stepped.Incarnation()
		from.step("stream out", func() {
			s.fromUp = true
			from.stepped.StreamUp(to.id, incarnation, number)
		})
	})
}

// impersonate has a second process with a member's number connect to the others and end again,
// which they take for the death of the first.
func (n *network) impersonate(m *member) {
	if !m.up {
		return
	}
	for _, other := range n.w.members {
		if other != m && other.up && !other.paused {
			other.step("impostor", func() {
				other.stepped.PeerStreamUp(m.id, m.stepped.Incarnation()+1)
				other.stepped.PeerStreamDown(m.id)
			})
		}
	}
}

// breakStream ends a stream; both ends notice, each in its time.
func (n *network) breakStream(s *stream) {
	if s.broken {
		return
	}
	w := n.w
	s.broken, s.late = true, w.OneIn(2)
	w.Trace("stream", "%s to %s breaks", s.from.name, s.to.name)
	s.from.disturbed()
	s.to.disturbed()
	w.After(n.notice(s.from, s.to), func() { n.tellFrom(s) })
	w.After(n.notice(s.to, s.from), func() { n.tellTo(s) })
}

// notice draws when an end of a stream learns that it is over.
func (n *network) notice(who, other *member) time.Duration {
	if n.isCut(who, other) || n.isCut(other, who) {
		return n.w.Between(100*time.Millisecond, 2*time.Second)
	}
	return n.delay()
}

func (n *network) tellFrom(s *stream) {
	if s.toldFrom {
		return
	}
	s.toldFrom = true
	if s.from.life != s.fromLife || !s.from.up {
		return
	}
	if s.fromUp {
		s.from.step("stream out ends", func() { s.from.stepped.StreamDown(s.to.id) })
	}
	n.dial(s.from, s.to, s.fromLife, 0)
}

func (n *network) tellTo(s *stream) {
	if s.toldTo {
		return
	}
	s.toldTo = true
	if s.to.life == s.toLife {
		s.to.step("stream in ends", func() { s.to.stepped.PeerStreamDown(s.from.id) })
	}
}

// memberDied breaks all streams of a process that ended. After a power loss no connection is
// closed: the others notice when the machine is back, or by silence.
func (n *network) memberDied(m *member, power bool) {
	for _, other := range n.w.members {
		for _, key := range []pair{{m.index, other.index}, {other.index, m.index}} {
			s := n.streams[key]
			if s == nil || s.broken {
				continue
			}
			s.broken, s.late = true, n.w.OneIn(2)
			silence := time.Duration(0)
			if power && n.w.OneIn(2) {
				silence = n.w.Between(0, 2*time.Second)
			}
			n.w.After(silence+n.notice(other, m), func() { n.tellFrom(s); n.tellTo(s) })
		}
	}
}

// send carries a frame; false if there is no stream.
func (n *network) send(from, to *member, frame []byte, label string) bool {
	w := n.w
	s := n.streams[pair{from.index, to.index}]
	if s == nil || !s.fromUp || s.toldFrom || s.fromLife != from.life {
		return false
	}
	if s.broken {
		return true // it does not know yet
	}
	copies := 1
	if !w.Calm {
		lossy := w.Now() < n.lossyTo
		switch {
		case lossy && w.OneIn(4), w.OneIn(w.config.dropOneIn):
			copies = 0
		case lossy && w.OneIn(4), w.OneIn(w.config.doubleOneIn):
			copies = 2
		}
	}
	for range copies {
		s.last = max(w.Now()+n.delay(), s.last+time.Microsecond)
		w.At(s.last, func() { n.arrive(s, frame, label) })
	}
	return true
}

func (n *network) arrive(s *stream, frame []byte, label string) {
	w := n.w
	if s.to.life != s.toLife || s.broken && (!s.late || s.toldTo) {
		return
	}
	if n.isCut(s.from, s.to) && !s.broken {
		// Held back until the cut ends, in order.
		until := n.cut[pair{s.from.index, s.to.index}]
		s.last = max(s.last+time.Microsecond, until)
		w.At(max(until, w.Now()+time.Microsecond), func() { n.arrive(s, frame, label) })
		return
	}
	if s.to.paused {
		s.to.backlog = append(s.to.backlog, func() { n.arrive(s, frame, label) })
		return
	}
	if !s.to.stepped.Room() {
		w.After(time.Millisecond, func() { n.arrive(s, frame, label) })
		return
	}
	w.Trace("frame", "%s to %s: %s, %d bytes", s.from.name, s.to.name, label, len(frame))
	s.to.step("frame", func() {
		s.to.heardFrom(s.from, label)
		if err := s.to.stepped.Receive(s.from.id, frame); err != nil {
			w.Fail("panic", "%s refuses a frame %s of %s: %v", s.to.name, label, s.from.name, err)
		}
	})
}

var errSnapshotLost = errors.New("the connection broke")

// sendSnapshot carries a snapshot on a connection of its own.
func (n *network) sendSnapshot(from, to *member, frame, file []byte, done func(error)) {
	w := n.w
	w.Counts["snapshots sent"]++
	n.neededAgain(from, to)
	fromLife, toLife := from.life, to.life
	s := n.streams[pair{from.index, to.index}]
	_, term := from.stepped.Leading()
	list, _, _ := from.stepped.MemberList()
	answered := false
	answer := func(err error) {
		if answered {
			return
		}
		answered = true
		if err == nil && s != nil {
			n.snapshots[pair{from.index, to.index}] = sentSnapshot{s, term, list}
		}
		w.After(n.delay(), func() {
			if from.life == fromLife {
				from.step("snapshot answered", func() { done(err) })
			}
		})
	}
	travel := w.Between(time.Millisecond, 30*time.Millisecond)
	if !w.Calm && w.OneIn(4) {
		travel = w.Between(0, time.Second) // long enough for others to overtake it
	}
	if w.Now() < n.snapshotsSlowTo {
		travel = w.Between(time.Second, 3*time.Second) // the log grows by several snapshots
	}
	w.After(travel, func() {
		gone, cut := to.life != toLife || !to.up, n.isCut(from, to) || n.isCut(to, from)
		if gone || cut || !w.Calm && w.OneIn(8) {
			answer(errSnapshotLost)
			return
		}
		to.atDeath = append(to.atDeath, func() { answer(errSnapshotLost) })
		w.Trace("snapshot", "%s to %s: %d bytes", from.name, to.name, len(file))
		to.step("snapshot", func() {
			to.stepped.ReceiveSnapshot(from.id, frame, file, func(err error) { to.heardFrom(from, "MsgSnap"); answer(err) })
		})
	})
}

// neededAgain looks at a snapshot that is being sent to a member that has one from the same leader,
// on the same stream: the log should have kept what follows the first. But a member that was out
// of reach then refuses the entries sent meanwhile. A refusal that arrives after the first snapshot
// makes the leader believe that the member lacks it. And a member that has left the list since ignores
// the snapshot.
func (n *network) neededAgain(from, to *member) {
	leads, term := from.stepped.Leading()
	key := pair{from.index, to.index}
	last, s := n.snapshots[key], n.streams[key]
	backlog := n.w.Now()-to.disturbedAt < time.Second
	list, _, _ := from.stepped.MemberList()
	repeated := s != nil && !s.broken && last == (sentSnapshot{s, term, list})
	if leads && repeated && !backlog && from.stepped.Log().Bytes() < 60_000 {
		n.w.Fail("snapshot-again", "%s needs another snapshot from %s, whose log has only %d bytes", to.name, from.name, from.stepped.Log().Bytes())
	}
}

// intrude has a member of another ensemble, which has the same numbers, dial a member of this one.
func (n *network) intrude(to, as *member) {
	if !to.up || to.paused || to == as || as.list == nil || to.stepped.Log().Ensemble() == 0 || len(to.agreed().voters) == 1 { // that one would stop serving
		return
	}
	if n.foreigner == nil || n.foreigner.Status().ID != as.id {
		n.foreigner = n.newForeigner(as)
	}
	n.w.Counts["strangers"]++
	if to.stepped.Check(n.foreigner.Hello(to.id)) == nil {
		n.w.Fail("ensembles-mix", "%s takes a member of another ensemble for %s", to.name, as.name)
	}
}

func (n *network) newForeigner(as *member) *ensemble.Stepped {
	config, disk := as.configured(), vfs.NewMem()
	config.FS = disk
	log, err := wal.Open(wal.Options{Dir: dataDir, FS: disk, Identity: config.Identity(), Stepped: true, Now: as.wall})
	if err == nil {
		err = errors.Join(log.JoinEnsemble(4711), log.Close())
	}
	if err != nil {
		n.w.Fail("panic", "a foreign directory: %v", err)
	}
	stepped, err := ensemble.NewStepped(*config, ensemble.Surroundings{Now: as.monotonic, Wall: as.wall})
	if err != nil {
		n.w.Fail("panic", "a foreign member: %v", err)
	}
	return stepped
}
