package ensemble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
)

// recovery keeps a member from voting until it has replaced the state that it lost. Its directory
// was found damaged or empty, so it may have forgotten whom it voted for and what it acknowledged.
// DESIGN.md has the argument. In short:
//
//	blank      The directory is empty: this is the ensemble's first start, or a replaced disk. The
//	           other members know which (blank.go).
//	asking     The member exchanges no messages of raft until enough others have reported their terms.
//	following  In a term above all of those, the member accepts and acknowledges entries. It does not
//	           vote and does not campaign, until an entry of such a term has been applied here and
//	           every other member has reported its term.
type recovery struct {
	*consensus
	beginning
	silence
	m        *Member
	election *election

	active   bool                          // false: the member has everything that it ever knew
	damaged  bool                          // this process has found that state was lost
	blank    bool                          // see above
	mark     wal.Recovery                  // its Term is 0 until the member follows
	answers  map[znode.MemberID]termAnswer // of the others, to the question of this process
	held     map[znode.MemberID]*heldAnswer
	since    time.Time
	askedAt  time.Time
	loggedAt time.Time // when the log last said what the member waits for
	storing  bool      // the mark is being written or deleted
}

// termAnswer is what a member answers when it is asked for its term.
type termAnswer struct {
	term     uint64
	ensemble uint64
	state    memberState
	offer    offer // the state that a new ensemble can begin with, or has begun with
}

// memberState is what a member's answer proves.
type memberState uint8

const (
	stateVoter      memberState = 1 // it has everything that it ever knew
	stateBlank      memberState = 2 // its directory is empty, and it does not know why
	stateRecovering memberState = 3 // it has lost its state
)

const (
	recoveryAskInterval = 500 * time.Millisecond
	waitingLogInterval  = 10 * time.Second
)

// openLog opens the log. If it is damaged and the other members have everything that was committed,
// the damaged files are set aside and the member starts with an empty log, in recovery.
func openLog(options wal.Options, members *membership) (*wal.Log, *wal.Recovery, error) {
	log, err := wal.Open(options)
	if errors.Is(err, wal.ErrCorrupt) && members.canReplace() {
		mark, asideErr := wal.SetAside(options, err)
		if asideErr != nil {
			return nil, nil, errors.Join(err, asideErr)
		}
		options.Logger.Error("raft log or snapshot damaged; setting it aside and copying the state of the other members",
			"dir", options.Dir, "cause", err, "highestTermRead", mark.Floor)
		log, err = wal.Open(options)
	}
	if err != nil {
		return nil, nil, err
	}
	mark, err := wal.ReadRecovery(options.FS, options.Dir)
	// During a change, another member may hold the entry that ends it (recovery.isIrreplaceable).
	if err == nil && mark != nil && !members.provisional && !members.roster().Changing() && members.isIrreplaceable() {
		err = fmt.Errorf("ensemble: %s was damaged and set aside (%s), and there are too few members to recover from: "+
			"restore a backup, or put the damaged files back, or delete recovering.json to start with an empty tree",
			options.Dir, mark.Cause)
	}
	if err != nil {
		_ = log.Abandon()
		return nil, nil, err
	}
	return log, mark, nil
}

// begin starts the recovery if there is a mark, or if the directory is empty. It is called before
// the member takes part in anything.
func (r *recovery) begin(mark *wal.Recovery) {
	if mark != nil {
		r.mark, r.damaged = *mark, true
	}
	r.blank = mark == nil && !r.members.alone() && r.log.Blank()
	r.setActive(mark != nil || r.blank)
	if r.m.imported != nil {
		r.own, r.offer, r.m.imported = r.m.imported, r.m.config.offerOf(r.m.imported), nil
	}
	r.answers, r.held = make(map[znode.MemberID]termAnswer), make(map[znode.MemberID]*heldAnswer)
	r.hasData = make(map[znode.MemberID]bool)
	r.since, r.askedAt, r.loggedAt = r.now, r.now, r.now
	if r.blank {
		r.loggedAt = r.now.Add(firstWaitingLog - waitingLogInterval)
	}
}

func (r *recovery) setActive(on bool) {
	r.active = on
	r.m.lacksState.Store(on)
}

// returnToTerm brings raft to the term that the member had chosen before it restarted, so that it
// accepts nothing of an older one. It reports whether that was necessary.
func (r *recovery) returnToTerm() bool {
	if !r.active || r.mark.Term <= r.node.BasicStatus().GetTerm() {
		return false
	}
	r.enterTerm(r.mark.Term)
	return true
}

func (r *recovery) enterTerm(term uint64) {
	if err := r.adoptTerm(term); err != nil {
		r.m.fail(fmt.Errorf("ensemble: raft rejects term %d: %w", term, err))
	}
}

// askedEnough reports whether voters have answered of which at least one is in every majority that
// this member was part of.
func (r *recovery) askedEnough() bool {
	return r.members.everyMajorityHas(func(id znode.MemberID) bool { return r.answers[id].state == stateVoter })
}

// highestTerm is the highest that any member has reported.
func (r *recovery) highestTerm() (term uint64) {
	for _, a := range r.answers {
		term = max(term, a.term)
	}
	return term
}

// admits reports whether raft may receive a message from another member.
func (r *recovery) admits(m *pb.Message) bool {
	if !r.active {
		return true
	}
	if r.mark.Term == 0 {
		return false
	}
	switch m.GetType() {
	case pb.MsgVote, pb.MsgPreVote, pb.MsgTimeoutNow:
		return r.mayVoteFor(m)
	}
	return true
}

func (r *recovery) tick() {
	if r.awaitsState() && r.now.Sub(r.loggedAt) >= waitingLogInterval {
		r.loggedAt = r.now
		hint := "start that member"
		if !r.members.votes(r.copies) {
			hint = hintOnlyVotersOffer
		}
		r.m.logger.Warn("this member waits for the state that the ensemble begins with", "from", r.copies, "hint", hint)
	}
	if !r.active {
		return
	}
	r.noteMajority()
	if r.blank && r.now.Sub(r.loggedAt) >= waitingLogInterval {
		r.loggedAt = r.now
		r.logWaiting()
	}
	switch {
	case r.now.Sub(r.askedAt) < recoveryAskInterval:
	case r.blank:
		r.askedAt = r.now
		r.askAll()
	default:
		r.askedAt = r.now
		for _, id := range r.membersWithoutTerm() {
			r.askTerm(id)
		}
	}
	r.advance()
	if r.active && r.now.Sub(r.loggedAt) >= waitingLogInterval {
		r.loggedAt = r.now
		r.m.logger.Warn("this member copies the others' state before it votes", "cause", r.mark.Cause, "term", r.mark.Term, "applied", r.applier.applied.Load(),
			"members", len(r.members.ids()), "waitsFor", r.membersWithoutTerm(),
			"hint", "members that recover, too, do not count; if too few others are left, see: understudy coordinator new-ensemble --help")
	}
}

// membersWithoutTerm are the members whose answer is still needed. Observers have never voted, and no
// acknowledgement of theirs has counted.
func (r *recovery) membersWithoutTerm() (missing []znode.MemberID) {
	asking := !r.blank && r.mark.Term == 0
	for _, id := range r.members.otherVoters() {
		a, answered := r.answers[id]
		if !answered || asking && a.state != stateVoter {
			missing = append(missing, id)
		}
	}
	return missing
}

// advance takes the next step if its condition holds.
func (r *recovery) advance() {
	if r.storing || !r.active {
		return
	}
	r.useHeldAnswers()
	if r.blank {
		r.leaveBlank()
		return
	}
	if r.mark.Term == 0 {
		if r.askedEnough() {
			next := r.mark
			next.Term = max(r.mark.Floor, r.highestTerm()) + 1 // above every term in which this member can have acted
			r.storeMark(next)
		}
		return
	}
	needed := max(r.mark.Term, r.highestTerm())
	if r.node.BasicStatus().GetTerm() < needed {
		r.enterTerm(needed)
	}
	// An applied entry is durable here, and so is its term. A member that has no vote by then gets one only
	// through a later entry, which no candidate of its past has.
	if (len(r.membersWithoutTerm()) == 0 || !r.members.votes(r.members.self)) && r.applier.term.Load() >= needed && r.log.Ensemble() != 0 {
		r.storing = true
		r.m.runAsync(func() {
			err := wal.EndRecovery(r.m.config.FS, r.m.config.Dir)
			r.m.events.Put(func(*loop) { r.end(err) })
		})
	}
}

// storeMark writes the mark of the next step. The step begins once the mark is durable.
func (r *recovery) storeMark(next wal.Recovery) {
	r.storing = true
	r.m.runAsync(func() {
		err := next.Store(r.m.config.FS, r.m.config.Dir)
		r.m.events.Put(func(*loop) {
			if err != nil {
				r.m.fail(fmt.Errorf("ensemble: cannot write recovering.json: %w", err))
				return
			}
			r.storing, r.blank, r.damaged, r.mark = false, false, true, next
			if next.Term == 0 {
				r.m.logger.Warn("this member copies the others' state before it votes", "cause", next.Cause)
			} else {
				r.m.logger.Info("recovering: following the leader from a new term", "term", next.Term, "heardFrom", len(r.answers))
			}
			r.advance()
		})
	})
}

func (r *recovery) end(err error) {
	if err != nil {
		r.m.fail(fmt.Errorf("ensemble: cannot delete recovering.json: %w", err))
		return
	}
	r.setActive(false)
	r.m.logger.Info("recovered; this member votes again", "term", r.term, "applied", r.applier.applied.Load())
}

// greet reports this member's term to a member that was just connected, which may recover, and asks
// for the other's if this one does.
func (r *recovery) greet(peer znode.MemberID, incarnation uint64) {
	r.reportTerm(peer, incarnation)
	if r.active {
		r.askTerm(peer)
	}
}

func (r *recovery) askTerm(of znode.MemberID) {
	r.m.carrier.Send(of, transport.EncodedFrame(appendTermAsk(nil, r.log.Incarnation())))
}

// reportTerm answers the question of a member's process.
func (r *recovery) reportTerm(to znode.MemberID, incarnation uint64) {
	if r.log.MembersEntry() > max(r.members.roster().Index, r.applier.applied.Load()) {
		r.m.loop.changes.introduce(to, introduction{Held: r.holdAnswer(incarnation)})
		return // it may be a list that counts, and that the other member has to know; it asks again
	}
	r.m.loop.changes.introduce(to, introduction{}) // first: the answer means something to those who know the list
	a := termAnswer{term: r.node.BasicStatus().GetTerm(), ensemble: r.log.Ensemble(), state: stateVoter, offer: offer{checksum: r.applier.imported.Load()}}
	if r.own != nil || r.awaitsState() {
		a.offer = r.offer
	} else if a.offer.checksum == 0 && a.ensemble == 0 {
		a.offer.checksum = r.offer.checksum // the applier has not read the first snapshot yet
	}
	switch {
	case r.active && r.blank:
		a.state = stateBlank
	case r.active:
		a.state = stateRecovering
	}
	r.m.carrier.Send(to, transport.EncodedFrame(appendTermReport(nil, incarnation, a)))
}

// termReported handles an answer, if it is one to this process's question.
func (r *recovery) termReported(from znode.MemberID, incarnation uint64, a termAnswer) {
	if !r.active || incarnation != r.log.Incarnation() || !r.m.loop.changes.knows(from) {
		return
	}
	if !r.blank && !slices.Contains(r.membersWithoutTerm(), from) {
		return
	}
	r.answers[from] = a
	r.advance()
}

// Recovering reports whether the member copies the others' state because its own was damaged or
// lost.
func (m *Member) Recovering() bool {
	mark, err := wal.ReadRecovery(m.config.FS, m.config.Dir)
	return mark != nil || err != nil
}

func appendTermAsk(dst []byte, incarnation uint64) []byte {
	start := len(dst)
	dst = binary.LittleEndian.AppendUint64(transport.BeginFrame(dst, transport.FrameTermAsk), incarnation)
	return transport.EndFrame(dst, start)
}

func parseTermAsk(payload []byte) (incarnation uint64, err error) {
	if len(payload) != 8 {
		return 0, io.ErrUnexpectedEOF
	}
	return binary.LittleEndian.Uint64(payload), nil
}

func appendTermReport(dst []byte, incarnation uint64, a termAnswer) []byte {
	start := len(dst)
	dst = binary.LittleEndian.AppendUint64(transport.BeginFrame(dst, transport.FrameTermReport), incarnation)
	dst = binary.LittleEndian.AppendUint64(dst, a.term)
	dst = binary.LittleEndian.AppendUint64(dst, a.ensemble)
	dst = append(dst, byte(a.state))
	if a.offer.checksum != 0 {
		dst = binary.LittleEndian.AppendUint64(dst, a.offer.checksum)
	}
	if a.offer.found {
		dst = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, a.offer.epoch), a.offer.last)
	}
	return transport.EndFrame(dst, start)
}

func parseTermReport(payload []byte) (incarnation uint64, a termAnswer, err error) {
	if len(payload) != 25 && len(payload) != 33 && len(payload) != 49 {
		return 0, a, io.ErrUnexpectedEOF
	}
	a = termAnswer{term: binary.LittleEndian.Uint64(payload[8:]), ensemble: binary.LittleEndian.Uint64(payload[16:]), state: memberState(payload[24])}
	if len(payload) > 25 {
		a.offer.checksum = binary.LittleEndian.Uint64(payload[25:])
	}
	if len(payload) > 33 {
		a.offer.found, a.offer.epoch, a.offer.last = true, binary.LittleEndian.Uint64(payload[33:]), binary.LittleEndian.Uint64(payload[41:])
	}
	if a.state < stateVoter || a.state > stateRecovering {
		return 0, a, fmt.Errorf("unknown state %d of a member", a.state)
	}
	return binary.LittleEndian.Uint64(payload), a, nil
}
