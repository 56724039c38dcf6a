//go:build mutation

package main

import "understudy/sim/mutant"

// These bugs are in the loops around the decisions: the controller's shell, the session, and loading.
var loopBugs = []mutant.Bug{
	{
		Name:    "a refused connection proves a death",
		Edits:   when(inController+"channel.go", "refusals >= refusalsNeeded && ch.hasEnded(presence)", "refusals >= refusalsNeeded"),
		Caught:  []string{"live-controller"},
		Test:    "internal/streaming/controller.TestRunningBrokersCannotReachEachOther",
		Because: "a firewall deposes controllers that run",
	},
	{
		Name: "a channel drops a request without an answer",
		Edits: always(inController+"channel.go", "			return err\n		}\n		if controlError(",
			"			if planted(BUG) { ch.dropHead() }\n			return err\n		}\n		if controlError("),
		Caught:  anything,
		Test:    "internal/streaming/controller.TestAnUnansweredRequestIsRepeatedBeforeTheNext",
		Because: "the broker never learns its role",
	},
	{
		Name:    "a channel keeps answers to itself",
		Edits:   when(inController+"channel.go", "event != nil", "false"),
		Caught:  anything,
		Because: "deletions and inquiries never end",
	},
	{
		Name:    "a controller keeps the channel to an earlier incarnation",
		Edits:   always(inController+"shell.go", "		old.close()\n", "		if planted(BUG) { return }\n		old.close()\n"),
		Caught:  anything,
		Because: "its answers count for the wrong process",
	},
	{
		Name:    "a controller does not look again at partitions that wait",
		Edits:   when(inController+"shell.go", "effects.WakeAfter > 0", "false"),
		Caught:  anything,
		Because: "replicas that had no answer are not asked again",
	},
	{
		Name:    "an event is queued once for ever",
		Edits:   stmt(inController+"inbox.go", "delete(q.mu.pending, next.event)", ""),
		Caught:  anything,
		Because: "the second change of a znode is missed",
	},
	{
		Name:    "a broker does not register under its new session",
		Edits:   when(inController+"candidate.go", "c.config.Register != nil", "false"),
		Caught:  anything,
		Because: "it never returns",
	},
	{
		Name:    "a broker stays out of elections after an expiry",
		Edits:   stmt(inController+"candidate.go", "c.expired = false", ""),
		Caught:  anything,
		Because: "in the end no broker is a candidate",
	},
	{
		Name: "a new controller is deposed without evidence",
		Edits: stmt(inController+"incumbent.go", "c.incumbent = &incumbent{broker, fence, channel}",
			"c.incumbent = &incumbent{broker, fence, channel}; c.inbox.pushOnce(incumbentRefused{fence: fence})"),
		Caught:  []string{"live-controller"},
		Because: "controllers that run replace each other",
	},
	{
		Name:    "a leader continues after its session has expired",
		Edits:   stmt(inBroker+"registration/session.go", "k.config.OnExpired()", ""),
		Caught:  []string{"ack-without-right"},
		Test:    "internal/streaming/broker/registration.TestOnlyThePresentSessionExpires",
		Because: "another broker may lead by then",
	},
	{
		Name:    "the registry keeps the expired session",
		Edits:   stmt(inBroker+"registration/session.go", "k.registry.Attach(client)", ""),
		Caught:  anything,
		Because: "the broker never registers again",
	},
	{
		Name:    "a broker compares for ever with a session that has expired",
		Edits:   when(inBroker+"registration/returned_ensemble.go", "errors.Is(err, zkclient.ErrSessionExpired)", "false"),
		Caught:  anything,
		Test:    "internal/streaming/broker/registration.TestComparisonEndsWithItsSession",
		Because: "it never begins the next one",
	},
	{
		Name:    "a copy of a broker closes the saved session",
		Edits:   when(inBroker+"registration/previous_session.go", "!k.hasEnded(&saved)", "false"),
		Caught:  []string{"session-life"},
		Because: "the original loses its registration",
	},
	{
		Name:    "a load keeps its token",
		Edits:   stmt(inHost+"load.go", "defer func() { s.host.loaders <- struct{}{} }()", ""),
		Caught:  anything,
		Test:    "internal/streaming/group.TestAPartitionLoadsAfterManyElections",
		Because: "after a few elections no partition is loaded",
	},
	{
		Name:    "a session ends early although an unclean election can follow",
		Edits:   when(inController+"brokers.go", "rules[t].unclean", "false"),
		Test:    "internal/streaming/controller.TestADeadBrokerKeepsItsSessionWhereAnElectionCostsRecords",
		Because: "a proxy that restarts costs acknowledged records",
	},
	{
		Name:    "a replaced coordinator disclaims a transaction",
		Edits:   when(inTxn+"leaders/orphans.go", "epoch != state.LeaderEpoch", "epoch < 0"),
		Test:    "internal/streaming/broker.TestNoTransactionIsAbortedWithoutProof",
		Because: "its successor may commit it",
	},
	{
		Name:    "an orphan is aborted although its producer has written since",
		Edits:   expr(inTxn+"leaders/orphans.go", "w.Guard", "producers.Unguarded"),
		Test:    "internal/streaming/broker.TestNoTransactionIsAbortedWithoutProof",
		Because: "the records belong to a transaction that can commit",
	},
}
