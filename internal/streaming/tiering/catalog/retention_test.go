package catalog

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"understudy/internal/streaming/cluster"
)

// finish adds a copy of the offsets [first, next) with 10 bytes each, whose timestamps are their offsets.
func finish(c *Copies, first, next int64, epochs ...Epoch) Segment {
	s := Segment{ID: SegmentID{byte(len(c.byID) + 1)}, First: first, Last: next - 1, MaxTimestamp: next - 1, Size: int32(10 * (next - first)), Epochs: epochs}
	c.Apply(Event{Kind: Added, Segment: s})
	c.Apply(Event{Kind: Updated, Segment: Segment{ID: s.ID}, State: CopyFinished})
	return s
}

func noLocalBytes(cluster.Offset) int64 { return 0 }

func TestOverlappingCopiesNeverCostRecordsWithinRetention(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		var copies Copies
		var end, overlapping int64
		for range 30 {
			first, next := end, end+1+random.Int64N(100)
			if random.IntN(4) == 0 { // a new leader's segment
				first = max(0, end-random.Int64N(150))
				overlapping += next - end
			}
			finish(&copies, first, next, Epoch{0, first})
			end = next
		}
		lineage := Lineage{Epochs: []cluster.EpochStart{{}}, LocalStart: cluster.Offset(end), End: cluster.Offset(end)}
		retention := Retention{Ms: -1, Bytes: random.Int64N(10 * end), LocalBytesFrom: noLocalBytes}
		lineage.Start = copies.Start(lineage, retention)
		if kept := 10 * (end - int64(lineage.Start)); kept < retention.Bytes || kept > retention.Bytes+10*(2*overlapping+250) {
			t.Fatalf("seed %d: %d bytes are kept for a limit of %d", seed, kept, retention.Bytes)
		}
		for one := range copies.Garbage(lineage, retention) {
			if one.Next() > lineage.Start {
				t.Fatalf("seed %d: %+v is deleted, but the log starts at %d", seed, one.Segment, lineage.Start)
			}
		}
	}
}

func TestCopiesOfLostRecords(t *testing.T) {
	var copies Copies
	finish(&copies, 0, 100, Epoch{1, 0}, Epoch{2, 80})
	lost := finish(&copies, 100, 200, Epoch{2, 100})
	lineage := Lineage{Epochs: []cluster.EpochStart{{Epoch: 1}, {Epoch: 3, Start: 60}}, LocalStart: 20, End: 300}
	if got := copies.Uncopied(lineage); got != 60 {
		t.Errorf("copies reach offset %d, want 60", got)
	}
	for nowMs, want := range map[int64][]Copy{1150: nil, 1250: {{Segment: &lost, State: CopyFinished}}} {
		if got := slices.Collect(copies.Garbage(lineage, Retention{Ms: 1000, NowMs: nowMs})); !reflect.DeepEqual(got, want) {
			t.Errorf("garbage at time %d: %v, want %v", nowMs, got, want)
		}
	}
	finish(&copies, 50, 150, Epoch{1, 50}, Epoch{3, 60})
	want := []cluster.EpochStart{{Epoch: 1}, {Epoch: 1, Start: 50}, {Epoch: 3, Start: 60}}
	if got := copies.LostEpochs(Lineage{LocalStart: 150, End: 150}); !slices.Equal(got, want) {
		t.Errorf("the epochs of a log without any: %v, want %v", got, want)
	}
}

func TestOnlyARecordedDeletionExplainsAMissingBeginning(t *testing.T) {
	var copies Copies
	finish(&copies, 100, 200, Epoch{0, 100})
	lineage, unlimited := Lineage{Epochs: []cluster.EpochStart{{}}, LocalStart: 200, End: 200}, Retention{Ms: -1, Bytes: -1, LocalBytesFrom: noLocalBytes}
	if start := copies.Start(lineage, unlimited); start != 0 {
		t.Errorf("the start has moved to %d over unknown records", start)
	}
	first := finish(&copies, 0, 100, Epoch{0, 0})
	copies.Apply(Event{Kind: Updated, Segment: first, State: DeletionStarted})
	copies.Apply(Event{Kind: Updated, Segment: first, State: CopyFinished}) // late
	if start := copies.Start(lineage, unlimited); start != 100 {
		t.Errorf("the log starts at %d, want 100", start)
	}
	lineage.Epochs[0].Epoch = 7
	if start := copies.Start(lineage, unlimited); start != 0 {
		t.Errorf("the deletion of other records has moved the start to %d", start)
	}
}

func TestASearchByTimeSkipsNoGap(t *testing.T) {
	var copies Copies
	finish(&copies, 100, 200, Epoch{0, 100})
	finish(&copies, 200, 300, Epoch{0, 200})
	lineage := Lineage{Epochs: []cluster.EpochStart{{}}, LocalStart: 400, End: 400}
	for timestampMs, want := range map[int64]bool{50: true, 250: false, 350: true} {
		if _, doubtful := copies.ByTime(lineage, 0, timestampMs, false); doubtful != want {
			t.Errorf("time %d is doubtful: %v", timestampMs, doubtful)
		}
	}
}
