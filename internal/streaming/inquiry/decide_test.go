package inquiry

import (
	"slices"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
)

const (
	wait = 10 * time.Second
	// inSyncAt is the AsOf of the states. Processes with a later registration have restarted.
	inSyncAt = 50
)

// The states of a replica.
var (
	absent     = Replica{}
	notLive    = Replica{Presence: NotLive}
	unanswered = Replica{Presence: Live, Asked: true}
	emptied    = answered(Log{LastEpoch: cluster.NoLeaderEpoch, Short: true})
)

func answered(log Log) Replica {
	if log.Process == 0 {
		log.Process = inSyncAt + 1
	}
	return Replica{Presence: Live, Asked: true, Answered: true, Log: &log}
}

func whole(end cluster.Offset) Replica { return answered(Log{LastEpoch: 4, End: end}) }
func short(end cluster.Offset) Replica { return answered(Log{LastEpoch: 4, End: end, Short: true}) }

func running(end cluster.Offset) Replica {
	return answered(Log{LastEpoch: 4, End: end, Process: inSyncAt})
}

func apache(end cluster.Offset) Replica {
	r := answered(Log{LastEpoch: cluster.NoLeaderEpoch, End: end})
	r.Apache = true
	return r
}

func ids(list ...cluster.BrokerID) []cluster.BrokerID { return list }

// partition has the replicas 1, 2 and 3, and min.insync.replicas=2.
func partition(isr []cluster.BrokerID, waited time.Duration, replicas ...Replica) Facts {
	facts := Facts{
		State:  cluster.PartitionState{Leader: cluster.NoBroker, LeaderEpoch: 5, ISR: isr, AsOf: inSyncAt},
		Waited: waited, ReplicaWait: wait, Topic: &Topic{MinISR: 2},
	}
	for i, r := range replicas {
		r.ID, r.Assigned = cluster.BrokerID(i+1), true
		facts.Replicas = append(facts.Replicas, r)
	}
	return facts
}

func (f Facts) with(changes ...func(*Facts)) Facts {
	f.Replicas, f.Topic = slices.Clone(f.Replicas), new(*f.Topic)
	for _, change := range changes {
		change(&f)
	}
	return f
}

func unclean(f *Facts)    { f.Topic.Unclean = true }
func waitForAll(f *Facts) { f.WaitForAll = true }
func isrAway(f *Facts)    { f.MembersAway = true }

func eligible(id cluster.BrokerID, committed cluster.Offset) func(*Facts) {
	return func(f *Facts) {
		f.State.Eligible = cluster.Eligible{Replicas: ids(id), AsOf: inSyncAt, MinEnd: committed}
	}
}

func movedToBroker4(f *Facts) {
	f.Restored = true
	f.Strays = []Stray{{Broker: 4, LastEpoch: 8, End: 200}}
}

// examples has a case for each rule, and the broker with the furthest log.
var examples = map[*Rule]struct {
	facts  Facts
	leader cluster.BrokerID
}{
	ApacheMemberMissing: {partition(ids(1, 2), 0, apache(90), absent, absent), 1},
	ApacheLongest:       {partition(ids(1, 2), 0, whole(80), apache(90), absent), 2},
	NoAnswer:            {partition(ids(1, 2), time.Hour, unanswered, absent, absent), cluster.NoBroker},
	AnswerExpected:      {partition(ids(1), 0, unanswered, running(80), absent).with(eligible(2, 80)), 2},
	KeptRunning:         {partition(ids(1), 0, absent, running(80), whole(90)).with(eligible(2, 80)), 2},
	MovedAway:           {partition(ids(1, 2, 3), time.Hour, whole(80), whole(80), whole(80)).with(movedToBroker4), 1},
	FolderLost:          {partition(ids(1, 2, 3), 0, emptied, whole(80), whole(80)), 2},
	ChoiceIncomplete:    {partition(ids(1), 0, absent, whole(70), unanswered).with(isrAway, unclean), 2},
	ReplicaMissing:      {partition(ids(1, 2, 3), wait-1, whole(80), whole(90), absent), 2},
	LongWaitOver:        {partition(ids(1, 2, 3), LongWait*wait, whole(80), absent, absent), 1},
	EnoughBack:          {partition(ids(1, 2, 3), wait, whole(80), whole(90), absent), 2},
	TooFewBack:          {partition(ids(1, 2, 3), wait, whole(80), absent, absent).with(unclean), 1},
	AllBack:             {partition(ids(1), wait, emptied, whole(80), emptied).with(eligible(2, 80)), 2},
	CopySurvives:        {partition(ids(1), wait, emptied, whole(80), whole(70)), 2},
	Unclean:             {partition(ids(1), 0, absent, whole(70), whole(80)).with(isrAway, unclean), 3},
	NeverWritten:        {partition(ids(1, 2), wait, emptied, emptied, emptied), 1},
	NothingToAwait:      {partition(ids(1, 2, 3), 0, short(70), short(80), short(60)), 2},
	MembersAway:         {partition(ids(1), time.Hour, absent, whole(70), whole(80)).with(isrAway), 3},
	WaitForAll:          {partition(ids(1, 2, 3), time.Hour, whole(80), whole(90), absent).with(waitForAll), 2},
	RecordsMissing:      {partition(ids(1, 2), time.Hour, emptied, absent, whole(70)), 3},
}

// Without its rule, an example waits instead of being elected, or the reverse, or reports another loss. The last rule of a
// situation only names the reason of a wait.
func TestEachRuleIsNeeded(t *testing.T) {
	onlyNames := []*Rule{NoAnswer, MembersAway, WaitForAll, RecordsMissing}
	for i, rule := range rules {
		example, found := examples[rule]
		got := Decide(example.facts)
		if !found || got.Rule != rule || got.Leader != example.leader {
			t.Errorf("%s: the example gets the rule %s, and broker %d", rule.Name, got.Rule.Name, got.Leader)
		}
		without := decide(example.facts, slices.Delete(slices.Clone(rules), i, i+1))
		if without.Rule.Elects == rule.Elects && without.Loss == got.Loss && !slices.Contains(onlyNames, rule) {
			t.Errorf("without %s, the rule %s decides the same", rule.Name, without.Rule.Name)
		}
		if RuleNamed(rule.Name) != rule {
			t.Errorf("two rules are called %s", rule.Name)
		}
	}
}

// eachState visits the states of three replicas, with each ISR and each setting. Waited is 0.
func eachState(visit func(Facts)) {
	states := []Replica{absent, notLive, unanswered, whole(90), whole(80), running(80), short(70), emptied, apache(85)}
	for n := range len(states) * len(states) * len(states) {
		replicas := []Replica{states[n%len(states)], states[n/len(states)%len(states)], states[n/len(states)/len(states)]}
		for _, isr := range [][]cluster.BrokerID{ids(1), ids(1, 2), ids(1, 2, 3)} {
			facts := partition(isr, 0, replicas...)
			facts.MembersAway = !slices.ContainsFunc(replicas[:len(isr)], func(r Replica) bool { return r.Presence == Live })
			visit(facts)
			visit(facts.with(unclean))
			visit(facts.with(waitForAll))
		}
	}
}

func TestEveryState(t *testing.T) {
	eachState(func(facts Facts) {
		elected := false
		for _, facts.Waited = range []time.Duration{0, wait, LongWait * wait} {
			d := Decide(facts)
			if problem := problemOf(facts, d); problem != "" || (elected && !d.Rule.Elects) {
				t.Fatalf("%s, or a wait after an election: %+v\n%+v", problem, d, facts)
			}
			elected = d.Rule.Elects
			unread := facts
			unread.Topic = nil
			if rule := Decide(unread).Rule; rule != d.Rule && rule != ReadTopic {
				t.Fatalf("without the topic's settings, the rule is %s, and not %s: %+v", rule.Name, d.Rule.Name, facts)
			}
		}
	})
}

// problemOf returns which promise of docs/guarantees.md a decision breaks, or "".
func problemOf(facts Facts, d Decision) string {
	if d.Rule == noRule {
		return "no rule applies"
	}
	if !d.Rule.Elects {
		return ""
	}
	leader := facts.Replicas[d.Leader-1]
	inISR := func(r Replica) bool { return slices.Contains(facts.State.ISR, r.ID) }
	wholeAndLonger := func(r Replica) bool { return inISR(r) && r.Answered && !r.Log.Short && r.Log.End > leader.Log.End }
	memberMissing := slices.ContainsFunc(facts.Replicas, func(r Replica) bool { return inISR(r) && !r.Answered })
	switch {
	case slices.ContainsFunc(facts.Replicas, wholeAndLonger):
		return "a replica in the ISR has a longer log"
	case !slices.Contains(d.Next.ISR, d.Leader) || d.Next.LeaderEpoch <= facts.State.LeaderEpoch:
		return "the next state is not valid"
	case facts.MembersAway && d.Rule != Unclean:
		return "an unclean election without the setting"
	case d.Rule == KeptRunning || d.Rule == Unclean:
	case memberMissing && d.Loss == NoLoss:
		return "it reports no loss, although a replica in the ISR is missing"
	case memberMissing && facts.Waited < wait:
		return "it has not waited for a replica in the ISR"
	case memberMissing && facts.WaitForAll && d.Rule != ApacheLongest:
		return "it has not waited for all"
	}
	return ""
}

// The only replica has committed records alone, whatever min.insync.replicas says. It loses them while two are added.
func TestAddedReplicasProveNothing(t *testing.T) {
	facts := partition(ids(1), time.Hour, emptied, whole(10), whole(10))
	facts.Replicas[1].Adding, facts.Replicas[2].Adding = true, true
	if rule := Decide(facts).Rule; rule != RecordsMissing {
		t.Errorf("the rule is %s", rule.Name)
	}
}

func TestAnOperatorEndsEveryWait(t *testing.T) {
	for rule, example := range examples {
		example.facts.Topic = nil
		if d := Insist(example.facts); d.Rule != Requested || d.Leader != example.leader {
			t.Errorf("%s: %+v", rule.Name, d)
		}
	}
}

func TestOnlyAnOrderlyStopPreservesTheISR(t *testing.T) {
	elected := answered(Log{LastEpoch: 2, End: 105, CleanStop: true, Tail: cluster.LogTail{Committed: 100, Epochs: []cluster.EpochStart{{Epoch: 2}}}})
	for name, test := range map[string]struct {
		member Replica
		want   bool
	}{
		"in order":      {answered(Log{LastEpoch: 2, End: 100, CleanStop: true}), true},
		"no answer":     {absent, false},
		"a crash":       {answered(Log{LastEpoch: 2, End: 100}), false},
		"a lost tail":   {answered(Log{LastEpoch: 2, End: 100, CleanStop: true, Short: true}), false},
		"an older copy": {answered(Log{LastEpoch: 2, End: 90, CleanStop: true}), false},
		"other records": {answered(Log{LastEpoch: 1, End: 103, CleanStop: true}), false},
	} {
		if d := Decide(partition(ids(1, 2), 0, elected, test.member)); d.Leader != 1 || d.Preserved != test.want {
			t.Errorf("%s: %+v", name, d)
		}
	}
}
