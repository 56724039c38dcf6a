package plan

import (
	"testing"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/txn/lifecycle"
)

func TestAFailoverNamesATimeBeforeTheCommitsThatItMayTear(t *testing.T) {
	const (
		ongoing, prepared, completed = lifecycle.Ongoing, lifecycle.PrepareCommit, lifecycle.CompleteCommit
		aheadS                       = 5000 // the source's clock
		completeS, withinS           = 900, 60
	)
	type entry struct {
		status lifecycle.Status
		atS    int64
	}
	timeline := Timeline{{200_000, []cluster.Offset{1}}, {300_000, []cluster.Offset{2}}, {completeS * 1000, []cluster.Offset{9}}}
	for name, test := range map[string]struct {
		log   []entry
		wantS int64
	}{
		"undecided":                   {[]entry{{ongoing, 100}}, completeS},
		"aborted":                     {[]entry{{ongoing, 100}, {lifecycle.PrepareAbort, 250}}, completeS},
		"a marker waits":              {[]entry{{ongoing, 100}, {prepared, 250}}, 199},
		"under a new coordinator":     {[]entry{{ongoing, 100}, {prepared, 250}, {prepared, 400}}, 149},
		"older than every proof":      {[]entry{{prepared, 100}}, 0},
		"a marker has waited":         {[]entry{{ongoing, 100}, {prepared, 880}, {completed, 910}, {ongoing, 911}}, 869},
		"one has waited long ago":     {[]entry{{ongoing, 100}, {prepared, 200}, {completed, 500}, {ongoing, 800}}, completeS},
		"compacted to its completion": {[]entry{{completed, 910}}, 89},
	} {
		commits := NewCommits(0, []int64{7})
		for offset, e := range test.log {
			state := lifecycle.Metadata{ProducerID: 7, PreviousID: lifecycle.NoProducer, Status: e.status, StartMs: (aheadS + 100) * 1000}
			commits.Record(cluster.Offset(offset), (aheadS+e.atS)*1000, "till", &state)
			state.ProducerID, state.Status = 8, prepared // the failover aborts nothing of this producer
			commits.Record(cluster.Offset(offset), (aheadS+e.atS)*1000, "other", &state)
		}
		if got := timeline.Before(commits.Within(withinS*1000), completeS*1000); got != test.wantS*1000 {
			t.Errorf("%s: %d ms, want %d s", name, got, test.wantS)
		}
	}
}

func TestATimelineStaysShortAndClose(t *testing.T) {
	const seconds = 20_000
	var timeline Timeline
	for s := int64(1); s <= seconds; s++ {
		timeline = timeline.With(Proof{s * 1000, []cluster.Offset{cluster.Offset(s)}})
	}
	if len(timeline) > 200 {
		t.Errorf("it has %d proofs", len(timeline))
	}
	for s := int64(1); s <= seconds; s += 7 {
		if early := s - timeline.beforeRecord(0, cluster.Offset(s))/1000; early < 0 || early > (seconds-s)/8 {
			t.Fatalf("the time for the record of second %d is %d s early", s, early)
		}
	}
}
