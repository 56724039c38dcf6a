//go:build mutation

package main

import "understudy/sim/mutant"

const (
	inJournal = "internal/streaming/journal/"
	inWitness = "internal/streaming/witness/"
)

// These bugs show themselves when a broker falls silent.
var witnessBugs = []mutant.Bug{
	{
		Name:    "one witness is enough",
		Edits:   when(inJournal+"unresponsive.go", "2*votes > group", "votes > 0"),
		Test:    "internal/streaming/journal.TestJudge",
		Because: "a broker that is cut off takes the leaders from the others",
	},
	{
		Name:    "all brokers can be unresponsive",
		Edits:   when(inJournal+"unresponsive.go", "2*len(verdict) <= len(brokers)", "true"),
		Test:    "internal/streaming/journal.TestJudge",
		Because: "a slow disk that all share stops the cluster",
	},
	{
		Name:    "a witness trusts its late timer",
		Edits:   stmt(inWitness+"detector.go", "d.excuse()", "d.waited += interval"),
		Test:    "internal/streaming/witness.TestSlowWitnessDistrustsItself",
		Because: "overloaded witnesses depose a healthy broker",
	},
	{
		Name:    "a leader in doubt acknowledges alone",
		Edits:   when(inReplication+"standing.go", "d.lasts || h.confirmedDoubt.Load() < d.count", "false"),
		Test:    "internal/streaming/replication.TestLeaderInDoubtAcknowledgesOnlyWhatIsReplicated",
		Because: "records with acks=1 are lost after the leader was replaced",
	},
	{
		Name:    "a doubt ends without the followers",
		Edits:   when(inReplication+"append.go", "op.doubt.concerns(h)", "op.doubt.lasts"),
		Test:    "internal/streaming/replication.TestLeaderInDoubtAcknowledgesOnlyWhatIsReplicated",
		Because: "a leader that returns acknowledges until the controller reaches it",
	},
	{
		Name:    "followers count as witnesses",
		Edits:   when(inJournal+"unresponsive.go", "!r.Follower", "true"),
		Test:    "internal/streaming/witness.TestFollowerReportsALeaderThatItDoesNotWatch",
		Because: "three brokers that are cut off report all their leaders, and then no verdict holds",
	},
	{
		Name:    "a dead witness ends a confirmed verdict",
		Edits:   when(inJournal+"unresponsive.go", "!Confirmed(reports, u.Epoch)", "true"),
		Test:    "internal/streaming/journal.TestJudge",
		Because: "a broker with a closed port joins the ISRs again",
	},
	{
		Name:    "an old answer vouches for an ISR with a broker of Apache",
		Edits:   when(inController+"shrink.go", "!e.ours[member]", "false"),
		Test:    "internal/streaming/controller.TestTheISRShrinksToApachesBrokerAfterItHasAnswered",
		Because: "a broker that has lost power is left as the only member",
	},
	{
		Name:    "a leader is replaced that cannot be told",
		Edits:   when(inController+"links.go", "!e.hears(e.self, old)", "false"),
		Test:    "internal/streaming/controller.TestLeaderThatItsFollowersDoNotHearIsReplaced",
		Because: "it continues to acknowledge records with acks=1",
	},
	{
		Name:    "a leader stays that its followers do not hear",
		Edits:   when(inController+"links.go", "2*replicas > len(p.assignment.Replicas)", "replicas < 0"),
		Test:    "internal/streaming/controller.TestLeaderThatItsFollowersDoNotHearIsReplaced",
		Because: "in a cluster of four, two reports are no verdict",
	},
}

// The simulator finds these when a silent fault does not heal.
var machineBugs = []mutant.Bug{
	{
		Name:    "the controller ignores the verdict",
		Edits:   stmt(inController+"unresponsive.go", "b.unresponsive = verdict.Of(b.Epoch)", "b.unresponsive = nil"),
		Caught:  []string{"no-convergence"},
		Because: "a silent broker keeps its partitions",
	},
	{
		Name:    "a silent controller stays",
		Edits:   when(inController+"unresponsive.go", "c.incumbent.broker.Epoch == event.epoch", "false"),
		Caught:  []string{"no-convergence"},
		Because: "no leader moves",
	},
	{
		Name:    "a witness reports without a proof",
		Edits:   when(inWitness+"witness.go", "w.mayReport(ctx, &p.broker)", "true"),
		Caught:  []string{"futile-failover"},
		Because: "a broker that was only paused cannot return",
	},
	{
		Name:    "a verdict ends when a witness stops",
		Edits:   when(inWitness+"unreached.go", "u.unpingedFor < ticksPerTimeout", "true"),
		Caught:  []string{"no-convergence"},
		Because: "a broker with a closed port becomes the only replica in sync",
	},
	{
		Name:    "a disk may hang for ever",
		Edits:   when(inWitness+"disks.go", "writeFor >= max(limit, min(d.workedAt+limit/2, workingHungAfter))", "limit < 0"),
		Caught:  []string{"no-convergence"},
		Because: "its broker answers pings, and so keeps its partitions",
	},
}
