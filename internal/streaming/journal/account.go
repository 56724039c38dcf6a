package journal

import (
	"slices"
	"time"

	"understudy/internal/streaming/cluster"
)

// Recent is how long an election counts for the account of a cluster.
const Recent = 24 * time.Hour

// Account is what the journal shows about records that were acknowledged with acks=all. For acks=1, see
// orderly: any other change of a leader can lose the last of those.
//
// The only proof that an election has lost nothing is that a running leader was replaced by a replica in sync, or
// Decision.Preserved. The absence of a record is no proof.
type Account struct {
	Losses  []Event // elections that have or may have lost records, newest first
	Partial []Event // elections by the rule Partial
	Doubt   string  // why the other elections may have lost records, too; "" if it is proven that they have not
}

// Account judges the elections since a time. It needs no States, but takes them into account.
func (o *Overview) Account(since time.Time) Account {
	var a Account
	var sequence int64
	elections := historyOf(o.Waves)
	for i := range o.Waves {
		wave := &o.Waves[i]
		gap := wave.Sequence > sequence+1
		if sequence = max(sequence, wave.Sequence); wave.At.Before(since) {
			continue
		}
		if gap || wave.Omitted > 0 {
			a.Doubt = "the journal lacks some elections"
		}
		for _, change := range wave.Changes { // a summary lacks the replicas
			if change.Rule == Partial {
				a.Partial = append(a.Partial, Event{wave, change})
			}
			if doubt := change.doubt(elections.after(i)); doubt != "" {
				a.Doubt = doubt + ", by " + wave.At.UTC().Format(time.DateTime) + " UTC" // it may be an earlier failover
			}
		}
		for _, change := range wave.Summary() {
			if change.Rule.Lossy() {
				a.Losses = append(a.Losses, Event{wave, change})
			}
		}
	}
	slices.Reverse(a.Losses)
	switch {
	case o.Controller < 0:
		a.Doubt = "there is no controller"
	case !slices.ContainsFunc(o.Brokers, func(b cluster.Broker) bool { return b.ID == o.Controller && b.Ours }):
		a.Doubt = "the controller is Apache's, which keeps no record of its elections"
	case slices.ContainsFunc(o.States, func(s State) bool { return !o.Runs(s.Leader) }):
		a.Doubt = "some partitions have no leader"
	case a.Doubt == "":
		a.Doubt = o.Unrecorded(since)
	}
	return a
}

// recordLag is more than a controller needs to record an election.
const recordLag = 10 * time.Second

// allDown is a doubt: a machine that loses power loses what it has not flushed, and need not know that.
const allDown = "all in-sync replicas of a partition were down at the same time"

// Unrecorded returns a doubt about what the States show since a time, and the journal does not. It is "" if there is none.
func (o *Overview) Unrecorded(since time.Time) string {
	elections := historyOf(o.Waves)
	for i := range o.States {
		s := &o.States[i]
		if s.LeaderEpoch > 0 && s.ChangedAt.After(since) && (o.Began.IsZero() || s.ChangedAt.Add(recordLag).Before(o.Began)) {
			return "the journal was deleted, or begins after some elections"
		}
		if o.ledAcrossRestart(s, since, elections) {
			return allDown
		}
	}
	return ""
}

// ledAcrossRestart reports whether a partition's leader has registered again since a time, without an election after that.
func (o *Overview) ledAcrossRestart(s *State, since time.Time, elections history) bool {
	leader := o.broker(s.Leader)
	if leader == nil || int64(leader.Epoch) <= s.Created || time.UnixMilli(leader.RegisteredMs).Before(since) {
		return false
	}
	return !slices.ContainsFunc(elections[s.Partition.Topic], func(m mention) bool {
		return o.Waves[m.wave].Zxid > int64(leader.Epoch) && m.spans.Contains(s.Partition.Partition)
	})
}

// doubt returns why an election that is not known to lose records may have lost some, or "".
func (c *Change) doubt(later sequel) string {
	switch {
	case c.Rule.Lossy(), len(c.Preserved) > 0, c.allOrderly(later):
		return ""
	case c.Cause == Unrecorded:
		return "an election was not recorded"
	case c.Rule == InSync && c.From >= 0 && c.From != c.To:
		return ""
	}
	return allDown
}

// Evidence is what the brokers have added to the journal's view. The zero value adds nothing.
type Evidence struct {
	Lost       bool // records that were acknowledged with acks=all are gone, or may be
	Troubled   bool // something else is left to do
	BrokenLink bool // a responsive broker gets no answer from another
	Silent     bool // none of them answers
}
