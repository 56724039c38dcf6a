package ensemble

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"understudy/internal/coordination/ensemble/roster"
	"understudy/internal/coordination/ensemble/transport"
	"understudy/internal/coordination/wal"
	"understudy/internal/coordination/znode"
)

// An empty member listens before it begins an ensemble, if a reconfig can have added members that its
// configuration lacks.
const (
	// unlistedWait lets those dial it four times.
	unlistedWait = 4 * transport.RedialMax
	// soleVoterWait is for a member that has no other to ask. It includes two attempts that time out.
	soleVoterWait = unlistedWait + 2*transport.DialTimeout
)

var errIrreplaceable = errors.New("ensemble: the data directory is empty, and the ensemble makes no decision without this member, " +
	"so the others may lack what it had; put its files back, or see understudy coordinator new-ensemble --help")

// leaveBlank decides what the empty directory means. If another member has state, this one may have
// lost its disk, and recovers. Otherwise this may be the ensemble's first start.
func (r *recovery) leaveBlank() {
	from := r.memberWithState()
	if err := cmp.Or(r.refusal, r.contradiction(from)); err != nil {
		r.refuse(err)
		return
	}
	switch {
	case from == 0:
		r.beginEnsemble()
	case r.isIrreplaceable():
		r.refuse(errIrreplaceable)
	case r.members.canReplace() || r.members.roster().Changing() || len(r.members.otherVoters()) > 1:
		r.storeMark(wal.Recovery{Cause: fmt.Sprintf("the data directory is empty, and member %d has the ensemble's state", from)})
	case len(r.membersWithoutTerm()) == 0:
		// Of two members, the other one has everything that was committed, and only it can be
		// elected. It must be elected again: within a term, a leader does not send what was
		// acknowledged before.
		if other := r.answers[r.members.otherVoters()[0]]; other.state == stateVoter {
			r.own = nil
			r.enterTerm(r.highestTerm() + 1)
			r.takePart()
		}
	}
}

// beginEnsemble takes part in a new ensemble, if nothing shows that another one exists.
func (r *recovery) beginEnsemble() {
	if r.beginsWithout() || r.own != nil && !r.members.votes(r.members.self) {
		return // until it has an id
	}
	if r.m.loop.changes.heard != nil || r.members.roster().Index > 0 {
		return // a member with state has told its list
	}
	waited := r.now.Sub(r.since)
	mayBeAdded := r.m.config.Joinable && waited < unlistedWait
	if r.m.awaitsName || mayBeAdded || r.reliesOnSilence() && waited < soleVoterWait {
		return
	}
	missing := r.silentMembers()
	switch {
	case len(missing) == 0:
		r.m.logger.Info("every member answers that it is empty; a new ensemble begins")
	case waited > r.silenceWait() && r.vouchedFor() && r.members.majority(r.answered) && r.memberWithOtherList() == 0:
		r.m.logger.Warn("a new ensemble begins without the members that do not answer", "missing", missing)
	default:
		return
	}
	if r.copies, r.offer = r.bestOffer(); r.copies == 0 && r.own != nil {
		r.install(r.takePart)
		return
	}
	r.own = nil
	r.takePart()
}

// reliesOnSilence reports whether the only evidence for a first start is that no other process has dialled.
// Without reconfig, the configuration names all members.
func (r *recovery) reliesOnSilence() bool {
	return r.m.config.Joinable && r.members.decidesAlone() && r.own == nil && !r.m.config.FirstStart
}

// vouchedFor reports whether a majority may begin without the rest. With a state to begin with, each of the majority
// must have a state, or have been told to copy the one that the operator has chosen. A member that is merely empty does
// not count: it may have lost its disk after this very ensemble had begun.
func (r *recovery) vouchedFor() bool {
	_, best := r.bestOffer()
	if best.checksum == 0 {
		return r.m.config.FirstStart || r.silenceMeansEmpty()
	}
	return r.members.roster().Majority(func(id znode.MemberID) bool {
		if id == r.members.self {
			return r.own != nil || r.m.copiesFirst && !best.found
		}
		in := r.m.loop.changes.met[id]
		return r.answers[id].offer.checksum != 0 || r.answered(id) && in != nil && in.CopiesFirst && !best.found
	})
}

func (r *recovery) answered(id znode.MemberID) bool { return r.answers[id].state != 0 }

// silentMembers are the others that have not answered. An observer may have data like any other.
func (r *recovery) silentMembers() []znode.MemberID {
	return slices.DeleteFunc(r.members.others(), r.answered)
}

// memberWithOtherList is a member that is trying to begin an ensemble with another list; 0 if there is none. It is not
// down, and a majority of each list could begin an ensemble of its own.
func (r *recovery) memberWithOtherList() znode.MemberID {
	if id := znode.MemberID(r.m.greeter.otherList.Swap(0)); id != 0 {
		r.otherList, r.otherListAt = id, r.now
	}
	if r.now.Sub(r.otherListAt) > soleVoterWait { // it would have dialled again
		return 0
	}
	return r.otherList
}

// askAll forgets the answers, which change while an ensemble starts, and asks every process that is connected.
func (r *recovery) askAll() {
	clear(r.answers)
	for _, id := range slices.Sorted(maps.Keys(r.members.links)) {
		if r.members.connected(id) {
			r.askTerm(id)
		}
	}
}

// takePart ends the blank state.
func (r *recovery) takePart() {
	r.setActive(false)
	r.election.planIn(r.election.retryDelay())
}

// memberWithState is a member whose ensemble has started, 0 if no answer comes from one.
func (r *recovery) memberWithState() (member znode.MemberID) {
	for id, a := range r.answers {
		if (a.ensemble != 0 || a.state == stateRecovering) && (member == 0 || id < member) {
			member = id
		}
	}
	return member
}

// logWaiting logs whom an empty member waits for.
func (r *recovery) logWaiting() {
	var missing []string
	for _, id := range r.silentMembers() {
		what := "does not answer"
		if r.hasData[id] {
			what = "answers, but not as a member, and may have data"
		} else if r.members.link(id).refuses(r.now) {
			what = "refuses connections"
		}
		missing = append(missing, fmt.Sprintf("server.%d at %s %s", roster.NumberOf(id), r.members.address(id), what))
	}
	hint := "start them; a single server that is to grow needs a restart with the new server.N lines. " +
		"For a first start without them, see: understudy coordinator new-ensemble --help"
	if _, best := r.bestOffer(); best.checksum == 0 && !r.m.copiesFirst && r.silenceMeansEmpty() {
		hint = fmt.Sprintf("start them, or an empty ensemble begins without them, %v after the start (initLimit)", r.silenceWait())
	}
	if len(missing) == 0 {
		hint = "start the member that has the ensemble's state; if new-ensemble copy was run on it, too, see new-ensemble --help"
	}
	if other := r.memberWithOtherList(); other != 0 {
		hint = fmt.Sprintf("server.%d has another list of members than this one, which has %v. Give all the same server.N lines, "+
			"remove the notes of the last reconfig that differ (understudy-members.json, zoo.cfg.members.N), and restart them",
			roster.NumberOf(other), Members{Peers: r.members.roster().Peers}.List().Numbers())
	}
	if r.own != nil && !r.members.votes(r.members.self) {
		hint += ". " + hintOnlyVotersOffer
	}
	r.m.logger.Warn("this member is empty, and waits for members that may have data", "waitsFor", strings.Join(missing, "; "), "hint", hint)
}

// hintOnlyVotersOffer is for an ensemble whose only import is on an observer or a guest.
const hintOnlyVotersOffer = "An ensemble begins only with the state of a participant: " +
	"if none has one, copy the folder import into the dataDir of a participant, and restart that"

// firstWaitingLog is how long an empty member waits before it says so. One that only listens has begun by then.
const firstWaitingLog = soleVoterWait + time.Second
