//go:build mutation

package main

import "understudy/sim/mutant"

const inHealth = "internal/streaming/health/"

// These bugs show themselves when a broker falls silent.
var witnessBugs = []mutant.Bug{
	{
		Name:    "one witness is enough",
		Edits:   when(inHealth+"view.go", "2*votes > group", "votes > 0"),
		Test:    "internal/streaming/health.TestJudge",
		Because: "a broker that is cut off takes the leaders from the others",
	},
	{
		Name:    "all brokers can be unresponsive",
		Edits:   when(inHealth+"view.go", "2*len(verdict) <= len(brokers)", "true"),
		Test:    "internal/streaming/health.TestJudge",
		Because: "a slow disk that all share stops the cluster",
	},
	{
		Name:    "a witness trusts its late timer",
		Edits:   stmt(inHealth+"detector.go", "d.excuse()", "d.waited += interval"),
		Test:    "internal/streaming/health.TestSlowWitnessDistrustsItself",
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
		Edits:   when(inReplication+"standing.go", "d.concerns(h)", "d.lasts"),
		Test:    "internal/streaming/replication.TestLeaderInDoubtAcknowledgesOnlyWhatIsReplicated",
		Because: "a leader that returns acknowledges until the controller reaches it",
	},
	{
		Name:    "followers count as witnesses",
		Edits:   when(inHealth+"view.go", "!r.Follower", "true"),
		Test:    "internal/streaming/health.TestReportsOfFollowersAreNoVotes",
		Because: "three brokers that are cut off report all their leaders, and then no verdict holds",
	},
	{
		Name:    "a dead witness ends a confirmed verdict",
		Edits:   when(inHealth+"view.go", "!journal.Confirmed(reports, u.Epoch)", "true"),
		Test:    "internal/streaming/health.TestJudge",
		Because: "a broker with a closed port joins the ISRs again",
	},
	{
		Name:    "an old answer vouches for an ISR with a broker of Apache",
		Edits:   when(inController+"shrink.go", "!m.ours[member]", "false"),
		Test:    "internal/streaming/controller.TestTheISRShrinksToApachesBrokerAfterItHasAnswered",
		Because: "a broker that has lost power is left as the only member",
	},
	{
		Name:    "a leader is replaced that cannot be told",
		Edits:   when(inController+"links.go", "leads && m.isApaches(id)", "false"),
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
		Edits:   when(inHealth+"reports.go", "m.mayReport(now, p.Epoch)", "true"),
		Caught:  []string{"futile-failover"},
		Because: "a broker that was only paused cannot return",
	},
	{
		Name:    "a verdict ends when a witness stops",
		Edits:   when(inHealth+"reports.go", "m.unpingedFor <= ticksPerTimeout", "true"),
		Caught:  []string{"no-convergence"},
		Test:    "internal/streaming/health.TestAClosedPortOutlastsTheRestartOfTheWitnesses",
		Because: "a broker with a closed port becomes the only replica in sync",
	},
	{
		Name:    "a disk may hang for ever",
		Edits:   when(inHealth+"disks.go", "writeFor >= max(limit, min(d.workedAt+limit/2, minute))", "limit < 0"),
		Caught:  []string{"no-convergence"},
		Because: "its broker answers pings, and so keeps its partitions",
	},
}

// These bugs break a time or a limit of docs/guarantees.md.
var guaranteeBugs = []mutant.Bug{
	{
		Name:    "witnesses are four times slower",
		Edits:   stmt(inHealth+"detector.go", "d.waited += interval", "d.waited += interval / 4"),
		Caught:  []string{"writes-pause"},
		Because: "a dead machine stops writes for more than a second",
	},
	{
		Name:    "a broker has no standing",
		Edits:   stmt(inHealth+"standing.go", "m.standing, m.out.Status = status.Standing, status", "m.out.Status.Lease = status.Lease"),
		Caught:  []string{"acks-1-lost"},
		Because: "it acknowledges for as long as it is cut off",
	},
	{
		Name:    "acks=1 does not wait for a confirmation",
		Edits:   when(inReplication+"standing.go", "unconfirmed > limit", "false"),
		Test:    "internal/streaming/replication.TestAcks1WaitsOnlyWhileTheLeaderMayBeCutOff",
		Because: "a cut costs a record of each partition until the witnesses notice it",
	},
	{
		Name:    "a leader that is ahead is replaced early",
		Edits:   when(inController+"apache.go", "p.isAhead()", "false"),
		Caught:  []string{"acks-1-lost"},
		Test:    "internal/streaming/controller.TestALeaderThatIsAheadIsReplacedNoSoonerThanInKafka",
		Because: "a short freeze costs all that its followers lack",
	},
	{
		Name:    "a leader that is ahead still waits for its followers",
		Edits:   when(inReplication+"standing.go", "h.replica.Ahead()", "false"),
		Caught:  []string{"acks-1-paced"},
		Because: "producers with acks=1 get no further than the saturated link",
	},
	{
		Name:    "a leader hands over without a drain",
		Edits:   when(inController+"handover.go", "len(drain.leaders) == 0", "true"),
		Caught:  []string{"acks-1-lost", "duplicate"},
		Because: "the next leader lacks records with acks=1",
	},
	{
		Name:    "records with acks=1 are truncated without a copy",
		Edits:   stmt(inReplication+"append.go", "h.log.AcknowledgedAlone(info.Last + 1)", ""),
		Caught:  []string{"acks-1-lost"},
		Because: "no producer repeats them",
	},
	{
		Name:    "a failed witness is not replaced",
		Edits:   when(inHealth+"peer.go", "p.Ours && p.downFor == 0", "p.Ours"),
		Test:    "internal/streaming/health.TestAnyMinorityIsFoundInHalfASecond",
		Because: "brokers of a silent zone get no verdict",
	},
	{
		Name: "a recovered follower is not elected",
		Edits: when(inController+"eligible.go", "!p.known || !m.leaderOnline(p) || m.isBehind(p) || m.hasMemberToDrop(p)",
			"!p.known || !m.registered(p.state.Leader) || m.isBehind(p)"),
		Test:    "internal/streaming/controller.TestEveryShortStory",
		Because: "its partition stays with a silent leader",
	},
}
