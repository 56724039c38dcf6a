package offsets

import (
	"errors"
	"slices"
	"testing"
	"time"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/group/records"
	"understudy/internal/streaming/statemachine"
)

var (
	tp0 = cluster.TopicPartition{Topic: "t"}
	tp1 = cluster.TopicPartition{Topic: "t", Partition: 1}
)

func at(offset int64) records.Offset { return records.Offset{Offset: offset} }

// visible returns the offset that a consumer gets, -1 for none.
func visible(t *Table, tp cluster.TopicPartition) int64 {
	if offset, found := t.Get(tp); found {
		return offset.Offset
	}
	return -1
}

func ignore(error, *statemachine.Effects) {}

// The order in the log decides, not the order in which writes complete.
func TestTheLogsOrderCounts(t *testing.T) {
	table := New("g")
	var out statemachine.Effects
	first := table.Write([]Commit{{tp0, at(1)}, {tp1, at(1)}}, nil, ignore)
	second := table.Write([]Commit{{tp0, at(2)}}, nil, ignore)
	second.Complete(time.Time{}, nil, &out)
	first.Complete(time.Time{}, nil, &out)
	if visible(table, tp0) != 2 || visible(table, tp1) != 1 {
		t.Errorf("offsets %d and %d", visible(table, tp0), visible(table, tp1))
	}
	failed := table.Write([]Commit{{tp0, at(3)}}, nil, ignore)
	failed.Complete(time.Time{}, errors.New("not replicated"), &out)
	if visible(table, tp0) != 2 {
		t.Errorf("a failed commit is visible: %d", visible(table, tp0))
	}
}

func TestTransactions(t *testing.T) {
	for name, c := range map[string]struct {
		then      func(*Table)
		committed bool
		want      int64
	}{
		"committed":                    {then: func(*Table) {}, committed: true, want: 5},
		"aborted":                      {then: func(*Table) {}, want: 1},
		"overtaken by a plain commit":  {then: func(t *Table) { t.Put(tp0, at(9)) }, committed: true, want: 9},
		"deleted before the end":       {then: func(t *Table) { t.Remove(tp0) }, committed: true, want: -1},
		"another producer's is open":   {then: func(t *Table) { t.PutOpen(8, tp0, at(7)) }, committed: true, want: 5},
		"its topic was deleted":        {then: func(t *Table) { t.Forget(t.Recorded()) }, committed: true, want: -1},
		"committed again after a drop": {then: func(t *Table) { t.Remove(tp0); t.PutOpen(7, tp0, at(6)) }, committed: true, want: 6},
	} {
		table := New("g")
		table.Put(tp0, at(1))
		table.PutOpen(7, tp0, at(5))
		if visible(table, tp0) != 1 {
			t.Errorf("%s: visible before the end of its transaction", name)
		}
		c.then(table)
		table.EndTransaction(7, c.committed)
		if got := visible(table, tp0); got != c.want {
			t.Errorf("%s: offset %d, want %d", name, got, c.want)
		}
	}
}

// The offsets of a transaction may be deleted before it ends. Nothing is left of them then, so that the
// group can end.
func TestDeletedOffsetsOfATransaction(t *testing.T) {
	table := New("g")
	table.PutOpen(7, tp0, at(5))
	table.Forget(table.Recorded())
	if !table.Empty() {
		t.Error("the table keeps a transaction without offsets")
	}
}

func TestEpochsOfASourceAreDropped(t *testing.T) {
	table := New("g")
	tp2 := cluster.TopicPartition{Topic: "t", Partition: 2}
	for tp, epoch := range map[cluster.TopicPartition]int32{tp0: 99, tp1: 100, tp2: 7} {
		table.Put(tp, records.Offset{Offset: 5, LeaderEpoch: epoch})
	}
	var out statemachine.Effects
	deletion := table.Delete([]cluster.TopicPartition{tp0}, func(time.Time, error, *statemachine.Effects) {})
	if table.DropEpochsBelow(100, &out); len(out.Writes) > 0 {
		t.Fatal("a commit follows a deletion, and would undo it")
	}
	deletion.Complete(time.Time{}, errors.New("not replicated"), &out)
	commit := table.Write([]Commit{{tp2, records.Offset{Offset: 6, LeaderEpoch: 101}}}, nil, ignore)
	table.DropEpochsBelow(100, &out)
	for _, write := range append([]statemachine.Write{commit}, out.Writes...) {
		write.Complete(time.Time{}, nil, &out)
	}
	for tp, want := range map[cluster.TopicPartition][2]int64{tp0: {5, -1}, tp1: {5, 100}, tp2: {6, 101}} {
		if got, _ := table.Get(tp); [2]int64{got.Offset, int64(got.LeaderEpoch)} != want {
			t.Errorf("%v: %+v, want %v", tp, got, want)
		}
	}
}

func TestTheDeletionOfAnotherTopicAllocatesNothing(t *testing.T) {
	table := New("g")
	table.Put(tp1, at(1))
	table.PutOpen(7, tp0, at(2))
	of := func(topic string) func(cluster.TopicPartition) bool {
		return func(tp cluster.TopicPartition) bool { return tp.Topic == topic }
	}
	if found := table.RecordedAmong(of("t")); !slices.Equal(found, []cluster.TopicPartition{tp0, tp1}) {
		t.Errorf("recorded: %v", found)
	}
	if found := table.RecordedAmong(of("other")); cap(found) > 0 {
		t.Errorf("room for %d partitions", cap(found))
	}
}
