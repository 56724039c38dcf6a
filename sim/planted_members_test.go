//go:build mutation

package main

import "understudy/sim/mutant"

// memberBugs are faults in the changes of an ensemble's members.
var memberBugs = []mutant.Bug{
	{
		Name:    "the new list counts without the old one",
		Edits:   stmt(inEnsemble+"changes.go", "		next.BeginChange(before)\n", ""),
		Caught:  append([]string{"two-majorities", "one-leader-per-term", "majority-durable", "acknowledged-lost", "lists-differ"}, anyStateBug...),
		Because: "during a change, there can be two majorities",
	},
	{
		Name:    "delegates acknowledge what any voter has",
		Edits:   when(inEnsemble+"roster/electorate.go", "e.Majority(func(id znode.MemberID) bool { return values[uint64(id)] >= value })", "true"),
		Caught:  append([]string{"majority-durable", "acknowledged-lost", "sync-read"}, anyStateBug...),
		Because: "the next leader is elected by other groups",
	},
	{
		Name:    "delegates vote without a majority",
		Edits:   when(inEnsemble+"delegates.go", "d.ballot.granted[uint64(id)]", "d.ballot.granted[uint64(d.members.self)]"),
		Caught:  append([]string{"one-leader-per-term", "majority-durable", "acknowledged-lost"}, anyStateBug...),
		Because: "each candidate is elected",
	},
	{
		Name:    "delegates confirm reads without a majority",
		Edits:   expr(inEnsemble+"delegates.go", "b.Reached(d.reads.confirmed)", "d.reads.confirmed[uint64(d.members.self)]"),
		Caught:  []string{"sync-read"},
		Test:    "internal/coordination/ensemble.TestLeaderWithoutItsGroupConfirmsNoRead",
		Because: "a leader that was replaced does not have the latest writes",
	},
	{
		Name: "a guest votes",
		Edits: always(inEnsemble+"roster/roster.go", "		case p.Role == Voter:\n			state",
			"		case p.Role == Voter || planted(BUG) && p.Role == Guest:\n			state"),
		Caught:  append([]string{"two-majorities", "observer-votes", "one-leader-per-term", "majority-durable", "lists-differ"}, anyStateBug...),
		Because: "it is on no list that the ensemble has agreed on",
	},
	{
		Name:    "a member that was removed keeps its old list",
		Edits:   when(inEnsemble+"changes.go", "c.heard == nil || c.leads()", "true"),
		Caught:  append([]string{"two-majorities", "observer-votes", "one-leader-per-term", "lists-differ"}, anyStateBug...),
		Because: "it was away when the list changed, and the leader no longer sends it the log",
	},
	{
		Name: "a change is lost with its leader",
		Edits: always(inEnsemble+"changes.go", "	if r.Changing() {\n		return c.end(r)\n	}\n",
			"	if r.Changing() {\n		if planted(BUG) && c.asked.IsZero() {\n			return nil\n		}\n		return c.end(r)\n	}\n"),
		Caught:  append([]string{"lists-differ"}, anyStateBug...),
		Because: "both majorities count until the end of the change",
	},
	{
		Name:    "an old configuration changes the list back",
		Edits:   when(inEnsemble+"changes.go", "w.Since == r.Listed", "true"),
		Caught:  append([]string{"lists-differ"}, anyStateBug...),
		Test:    "internal/coordination/ensemble.TestOldFilesChangeNothing",
		Because: "the members that were on the old list still have it in their files",
	},
	{
		Name:    "a member gets a vote while it copies",
		Edits:   expr(inEnsemble+"changes.go", "slices.DeleteFunc(missing, c.members.votes)", "missing[:0]"),
		Caught:  []string{"vote-without-state"},
		Test:    "internal/coordination/ensemble.TestNoVoteBeforeTheData",
		Because: "it cannot finish without a leader, and the loss of one more member leaves none",
	},
	{
		Name:    "a reconfig is confirmed when it begins",
		Edits:   when(inEnsemble+"orders.go", "!r.Changing() && s.applier.applied.Load() >= r.Index", "true"),
		Caught:  []string{"reconfig-answer"},
		Because: "the operator stops old members that the change still needs",
	},
	{
		Name:    "a reconfig is refused after it was proposed",
		Edits:   stmt(inEnsemble+"orders.go", "	s.taken.proposed = true\n", ""),
		Caught:  []string{"reconfig-answer"},
		Because: "the entry can still be committed",
	},
	{
		Name:    "a list is only stored with the next one",
		Edits:   stmt(inEnsemble+"apply.go", "		if err := a.m.storeRoster(r, \".applied\"); err != nil {\n			return err\n		}\n", ""),
		Caught:  append([]string{"two-majorities", "observer-votes", "one-leader-per-term", "lists-differ"}, anyStateBug...),
		Test:    "internal/coordination/ensemble.TestAppliedListIsStored",
		Because: "a snapshot replaces the entry that had it",
	},
	{
		Name:    "an empty majority begins after initLimit",
		Edits:   when(inEnsemble+"blank.go", "r.vouchedFor()", "true"),
		Caught:  []string{"second-ensemble"},
		Test:    "internal/coordination/ensemble.TestNoEnsembleBeginsNextToASingleServer",
		Because: "a single server that is to grow does not answer",
	},
	{
		Name:    "a new disk forgets the last reconfig",
		Edits:   when(inEnsemble+"admission.go", "a.noted != nil", "false"),
		Caught:  []string{"second-ensemble"},
		Test:    "internal/process/server.TestRestoreKeepsTheMembers",
		Because: "the first member's file lists only itself",
	},
	{
		Name:    "a file that is older than a reconfig counts",
		Edits:   when(inEnsemble+"changes.go", "w.Order == r.Order", "true"),
		Caught:  []string{"reconfig-undone"},
		Test:    "internal/coordination/ensemble.TestFilesAfterAReconfig",
		Because: "a member notices an edit only at its next start",
	},
	{
		Name:    "only observers notice a silent leader",
		Edits:   when(inEnsemble+"election.go", "e.leader != 0 && !e.mayLead()", "e.leader != 0 && e.members.roster().Observes(e.members.self)"),
		Caught:  []string{"served-without-leader"},
		Test:    "internal/coordination/ensemble.TestStates",
		Because: "guests and members that recover do not campaign either",
	},
	{
		Name:    "a short session outlives the leader",
		Edits:   when(inEnsemble+"states.go", "without > max(timeout, electionTicks*raftTick)", "without < 0"),
		Caught:  []string{"served-without-leader"},
		Test:    "internal/coordination/ensemble.TestSessionIsOutlastedBeforeServingEnds",
		Because: "the others end the session, and its client keeps its locks",
	},
	{
		Name:    "a member that recovers never votes",
		Edits:   when(inEnsemble+"needed.go", "!r.members.canReplace()", "false"),
		Caught:  append([]string{"lists-differ"}, anyStateBug...),
		Test:    "internal/coordination/ensemble.TestShrinkToTwoWithALostDisk",
		Because: "two voters elect no leader without it",
	},
	{
		Name:    "a member that recovers votes for any log",
		Edits:   when(inEnsemble+"needed.go", "in.Stored.Last > m.GetIndex()", "false"),
		Caught:  anyStateBug,
		Test:    "internal/coordination/ensemble.TestRecoveringMemberElectsTheMostRecentLog",
		Because: "it has forgotten the entries that it helped to commit",
	},
}
