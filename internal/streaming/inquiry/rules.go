package inquiry

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// situation is what kind of replicas are back. A partition is in the first one that fits: see assessment.rank.
type situation uint8

const (
	apacheLeads    situation = 1 << iota // Apache's broker has the longest log in the ISR, or has not answered
	noCandidate                          // no replica has answered
	oneKeptRunning                       // a whole member has not restarted
	membersAway                          // only replicas run that are neither in the ISR nor eligible
	allBack                              // no replica is missing
	waitsForAll                          // WaitForAll is set, and a missing replica may have the only copy of a record
	someMissing                          // any other replica is missing

	// noneKeptRunning are the situations in which every answer may lack committed records.
	noneKeptRunning = membersAway | allBack | waitsForAll | someMissing
)

// LongWait is how many times Facts.ReplicaWait a partition waits in doubtful cases: 60 s by default.
const LongWait = 6

// Rule is one row of the table below.
type Rule struct {
	Name   string // in the log and the journal
	Elects bool   // otherwise the partition waits
	Text   string // the reason, for operators

	in         situation              // it applies in any of these,
	when       func(*assessment) bool // and only if this holds; nil: always
	readsTopic bool                   // when needs Facts.Topic
}

// The rules. The first one that applies decides. "The wait" is Facts.ReplicaWait. It begins again whenever a replica returns.
var (
	ApacheMemberMissing = waits("apache-member-missing", apacheLeads, (*assessment).awaitsMemberForApache,
		"Apache's broker is back, and another in-sync replica may return or answer soon")
	ApacheLongest = elects("apache-longest", apacheLeads, nil,
		"it is Apache's broker, and no in-sync replica that was back had a longer log")

	NoAnswer = waits("no-answer", noCandidate, nil,
		"no replica has said where its log ends")

	// The last leader may have more records, with acks=1.
	AnswerExpected = waits("answer-expected", oneKeptRunning, (*assessment).expectsAnswer,
		"a replica that runs has not yet said where its log ends")
	KeptRunning = elects("kept-running", oneKeptRunning, nil,
		"a replica with all committed records had kept running, so no missing one was awaited")

	MovedAway = waits("moved-away", noneKeptRunning, func(a *assessment) bool { return len(a.movedTo()) > 0 },
		"the partition has moved since the backup of ZooKeeper")
	// A lost folder can also be that of a partition that has moved since a restored backup. Its new broker needs time to register.
	FolderLost = waits("folder-lost", noneKeptRunning, (*assessment).awaitsStray,
		"an in-sync replica is back without its folder, which another broker may have")

	ChoiceIncomplete = waits("choice-incomplete", membersAway, (*assessment).awaitsChoice,
		"no in-sync replica runs, and one of the others has not yet said where its log ends")

	// Most restarts lose nothing, and a missing replica may never return. See timeForMissing for how long this lasts.
	ReplicaMissing = waits("replica-missing", waitsForAll|someMissing, (*assessment).awaitsMissing,
		"a missing replica may return soon")
	LongWaitOver = elects("long-wait-over", someMissing, func(a *assessment) bool { return a.mayDoWithoutMissing() && a.longWaitIsOver() },
		"the missing replicas had not returned within the long wait")
	EnoughBack = elects("enough-back", someMissing, func(a *assessment) bool { return a.mayDoWithoutMissing() && a.enoughAreBack() },
		"min.insync.replicas were back, and the missing ones were not awaited any longer").withTopic()
	// The partition could not take acks=all anyway.
	TooFewBack = waits("too-few-back", someMissing, (*assessment).mayDoWithoutMissing,
		"fewer than min.insync.replicas are back")

	AllBack = elects("all-back", allBack, (*assessment).hasWholeMember,
		"all replicas were back, and an in-sync one knew of no loss")
	CopySurvives = elects("copy-survives", allBack, (*assessment).copySurvives,
		"all replicas were back, and too few had lost records for all copies to be gone").withTopic()

	Unclean = elects("unclean", noneKeptRunning, (*assessment).mayElectUncleanly,
		"unclean.leader.election.enable is set for the topic").withTopic()

	NeverWritten = elects("never-written", allBack, func(a *assessment) bool { return a.seemsNew() && !a.mayBeElsewhere() },
		"no replica had a folder, as if the brokers had died while the partition was created")
	NothingToAwait = elects("nothing-to-await", allBack, (*assessment).nothingCouldReturn,
		"all replicas were back, and no disk or broker with more records could return")

	// These wait until a replica returns, or an operator runs an unclean election.
	MembersAway = waits("members-away", membersAway, nil,
		"no in-sync replica runs")
	WaitForAll = waits("wait-for-all", waitsForAll, (*assessment).hasAnsweredWholeMember,
		"understudy.election.wait.for.all is set, and an in-sync replica is missing")
	RecordsMissing = waits("records-missing", allBack|waitsForAll|someMissing, nil,
		"committed records are missing from every in-sync replica that is back")
)

// rules has them in their order.
var rules = []*Rule{
	ApacheMemberMissing, ApacheLongest, NoAnswer, AnswerExpected, KeptRunning, MovedAway, FolderLost, ChoiceIncomplete,
	ReplicaMissing, LongWaitOver, EnoughBack, TooFewBack, AllBack, CopySurvives, Unclean, NeverWritten, NothingToAwait,
	MembersAway, WaitForAll, RecordsMissing,
}

// ReadTopic is no decision: the caller sets Facts.Topic, and asks again.
var ReadTopic = &Rule{Name: "read-topic"}

// noRule is never returned, because the last rule of each situation always applies.
var noRule = &Rule{Name: "none"}

// Requested is the rule of Insist.
var Requested = &Rule{Name: "requested", Elects: true, Text: "an operator had asked for an unclean election"}

// RuleNamed returns a rule, or nil if this version does not know it.
func RuleNamed(name string) *Rule {
	for _, rule := range slices.Concat(rules, []*Rule{Requested}) {
		if rule.Name == name {
			return rule
		}
	}
	return nil
}

func waits(name string, in situation, when func(*assessment) bool, text string) *Rule {
	return &Rule{Name: name, Text: text, in: in, when: when}
}

func elects(name string, in situation, when func(*assessment) bool, text string) *Rule {
	return &Rule{Name: name, Elects: true, Text: text, in: in, when: when}
}

func (r *Rule) withTopic() *Rule {
	r.readsTopic = true
	return r
}

func (a *assessment) waitIsOver() bool     { return a.Waited >= a.ReplicaWait }
func (a *assessment) longWaitIsOver() bool { return a.Waited >= LongWait*a.ReplicaWait }

// awaitsMemberForApache waits for each replica in the ISR: longer for one that is registered, because it may run.
func (a *assessment) awaitsMemberForApache() bool {
	return slices.ContainsFunc(a.all, func(r *replica) bool {
		switch {
		case !r.inISR:
			return false
		case r.Presence == Unregistered, r.Presence == DiskFailed, !r.Assigned:
			return !a.waitIsOver()
		}
		return (r.Presence == NotLive || !r.Answered) && !a.longWaitIsOver()
	})
}

func (a *assessment) expectsAnswer() bool {
	return slices.ContainsFunc(a.assigned, func(r *replica) bool {
		canAnswer := r.Presence == Live && (r.inISR || !r.Apache)
		hadTime := r.Asked && a.waitIsOver()
		return canAnswer && !r.Answered && !hadTime
	})
}

// movedTo returns the brokers that are no replicas, and have a log that goes further than all answers. Only after a
// restore can such a log have committed records that no replica ever had.
func (a *assessment) movedTo() (brokers []cluster.BrokerID) {
	if !a.Restored {
		return nil
	}
	for _, stray := range a.Strays {
		reaches := func(r *replica) bool { return r.Log != nil && goesAsFar(r.Log, stray) }
		if !slices.ContainsFunc(a.all, reaches) {
			brokers = append(brokers, stray.Broker)
		}
	}
	return slices.Compact(brokers)
}

func goesAsFar(log *Log, stray Stray) bool {
	epochsKnown := log.LastEpoch != cluster.NoLeaderEpoch && stray.LastEpoch != cluster.NoLeaderEpoch
	if epochsKnown && log.LastEpoch != stray.LastEpoch {
		return log.LastEpoch > stray.LastEpoch
	}
	return log.End >= stray.End
}

func (a *assessment) awaitsStray() bool {
	emptied := func(r *replica) bool { return r.isCandidate() && r.inISR && r.lostFolder() }
	return slices.ContainsFunc(a.assigned, emptied) && !a.waitIsOver()
}

func (a *assessment) awaitsChoice() bool {
	return slices.ContainsFunc(a.assigned, (*replica).owesAnswer) && !a.waitIsOver()
}

func (a *assessment) awaitsMissing() bool { return a.Waited < a.timeForMissing() }

// timeForMissing returns how long missing replicas are awaited at least.
func (a *assessment) timeForMissing() time.Duration {
	mayRun := func(r *replica) bool { return r.owesAnswer() || (r.inISR && r.Presence == NotLive) }
	switch {
	case slices.ContainsFunc(a.assigned, mayRun): // it may have every record
		return LongWait * a.ReplicaWait
	case a.Restored, a.isrSeemsOutdated(): // a missing replica may have been in the real ISR
		return LongWait * a.ReplicaWait
	case a.membersAgree():
		return 0
	}
	// After a power cut of the ensemble, the inquiry begins only when the session of the missing leader has ended. The time
	// for which all candidates had been back by then counts, too.
	before := a.ReplicaWait
	for _, r := range a.ranking {
		before = min(before, r.RegisteredFor-a.Waited)
	}
	return a.ReplicaWait - max(before, 0)
}

// isrSeemsOutdated reports whether the furthest log goes beyond all members, in a way that records in flight do not explain.
// Either the ISR is from a backup, or its replicas have lost records. That is no proof, so it only lengthens the wait.
func (a *assessment) isrSeemsOutdated() bool {
	furthest := a.ranking[0]
	return !slices.ContainsFunc(a.ranking, func(r *replica) bool {
		hasAllCommitted := furthest.Log.Tail.Committed > 0 && isShorterCopy(r, furthest)
		hasAll := r.member && a.equal(r, furthest)
		return hasAll || hasAllCommitted || a.lacksOnlyUncommitted(r, furthest)
	})
}

// membersAgree reports whether the ISR and the eligible replicas have all answered, and two are whole. A single one may
// have an older copy of its disk.
func (a *assessment) membersAgree() bool {
	unanswered := func(r *replica) bool {
		return r.Log == nil && (r.inISR || slices.Contains(a.State.Eligible.Replicas, r.ID))
	}
	return len(those(a.ranking, (*replica).isWholeMember)) > 1 && !slices.ContainsFunc(a.all, unanswered)
}

// mayDoWithoutMissing reports whether the members that are back have lost at most their last second. Kafka would elect
// them, too. If they have lost their disks, an operator decides.
func (a *assessment) mayDoWithoutMissing() bool { return a.hasWholeMember() || a.lostOnlyPower() }

// lostOnlyPower reports whether a power failure explains what the members lack.
func (a *assessment) lostOnlyPower() bool {
	if slices.ContainsFunc(a.all, func(r *replica) bool { return r.member && r.hasFolder() }) {
		return true
	}
	// In a partition's first seconds, a power failure takes the folders, too.
	isr := those(a.all, func(r *replica) bool { return r.inISR })
	severalAnswers := len(those(isr, func(r *replica) bool { return r.Log != nil })) > 1
	noFolder := !slices.ContainsFunc(a.assigned, (*replica).hasFolder)
	sameDisks := !slices.ContainsFunc(isr, func(r *replica) bool { return r.NewDisk })
	seemsNew := severalAnswers && noFolder && sameDisks
	return seemsNew && !a.mayBeElsewhere()
}

// enoughAreBack does not count the unfinished copies of a move.
func (a *assessment) enoughAreBack() bool {
	return len(those(a.ranking, (*replica).isEstablished)) >= min(a.Topic.MinISR, len(a.assigned))
}

// copySurvives reports whether some log should have all committed records, although no member is whole. A record is only
// committed while min.insync.replicas have it, so it survives if fewer have lost their ends.
func (a *assessment) copySurvives() bool {
	beforeMove := those(a.assigned, func(r *replica) bool { return !r.Adding })
	copies := min(a.Topic.MinISR, len(beforeMove)) // fewer replicas than the minimum commit, too
	if a.Topic.Changed > int64(a.State.AsOf) {     // the records may be from a time with a lower minimum
		copies = 1
	}
	return a.isrKeptItsEnd() || len(those(a.assigned, (*replica).mayLackEnd)) < copies
}

// isrKeptItsEnd reports whether a replica in the ISR lacks at most damaged batches.
func (a *assessment) isrKeptItsEnd() bool {
	return slices.ContainsFunc(a.assigned, func(r *replica) bool { return r.inISR && !r.mayLackEnd() })
}

// mayElectUncleanly needs more than the unfinished copy of a move. Otherwise a restart that loses nothing without the move
// would lose all that is not copied yet.
func (a *assessment) mayElectUncleanly() bool {
	return a.Topic.Unclean && slices.ContainsFunc(a.ranking, (*replica).isEstablished) && !a.KafkaWouldWait
}

// seemsNew reports whether no replica had a folder. The ISR may have shrunk even so: the brokers need not have died in the
// same moment.
func (a *assessment) seemsNew() bool {
	return len(those(a.assigned, (*replica).lostFolder)) == len(a.assigned)
}

// mayBeElsewhere reports whether a broker that is no replica may have the records. They can have moved there since a backup.
func (a *assessment) mayBeElsewhere() bool {
	formerReplica := func(r *replica) bool { return !r.Assigned && r.Presence != Unregistered && r.end() > 0 }
	return a.Restored || len(a.Strays) > 0 || slices.ContainsFunc(a.all, formerReplica)
}

// nothingCouldReturn reports whether an operator has nothing to wait for. If some replica outside the ISR has records, and
// the ISR has lost its disks, those disks may return.
func (a *assessment) nothingCouldReturn() bool {
	allWereInSync := len(a.State.ISR) == len(a.assigned)
	return !a.seemsNew() && (allWereInSync || a.lostOnlyPower())
}

func (a *assessment) hasAnsweredWholeMember() bool {
	return slices.ContainsFunc(a.assigned, func(r *replica) bool { return r.Log != nil && r.isWholeMember() })
}
