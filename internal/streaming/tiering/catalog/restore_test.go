package catalog

import (
	"fmt"
	"slices"
	"testing"
)

func TestChains(t *testing.T) {
	of := func(first, last int64, epochs ...Epoch) *Segment {
		return &Segment{First: first, Last: last, Epochs: epochs}
	}
	for name, test := range map[string]struct {
		copies []*Segment
		want   string
	}{
		"overlap":             {[]*Segment{of(0, 9, Epoch{0, 0}), of(5, 19, Epoch{0, 5}, Epoch{1, 12})}, "0-10 10-20 diverged 0"},
		"a gap":               {[]*Segment{of(3, 9, Epoch{0, 3}), of(20, 29, Epoch{4, 20})}, "3-10 20-30 gap 10-20 diverged 0"},
		"gaps in one epoch":   {[]*Segment{of(0, 0, Epoch{}), of(2, 2, Epoch{0, 2}), of(4, 4, Epoch{0, 4})}, "0-1 2-3 4-5 gap 1-2 gap 3-4 diverged 0"},
		"an unclean election": {[]*Segment{of(0, 9, Epoch{0, 0}), of(10, 99, Epoch{0, 10}), of(7, 12, Epoch{2, 7})}, "0-7 7-13 diverged 1"},
	} {
		chain, got := ChainOf(test.copies, After(slices.MaxFunc(test.copies, Further))), ""
		for _, span := range chain.Spans {
			got += fmt.Sprintf("%d-%d ", span.From, span.Next)
		}
		for before, next := range chain.Gaps {
			got += fmt.Sprintf("gap %d-%d ", before.Next, next)
		}
		if got += fmt.Sprint("diverged ", chain.Diverged); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}

func TestACopyIsRevivedFromAnyState(t *testing.T) {
	life := Expired(Partition{}, SegmentID{1}, 10)
	for lived := range len(life) + 1 {
		var c Copies
		for _, event := range life[:lived] {
			c.Apply(event)
		}
		for _, event := range c.Revival(life[0].Segment) {
			c.Apply(event)
		}
		if head, deleted := c.Head(); head == nil || deleted || len(slices.Collect(c.All)) != 1 {
			t.Errorf("after %d events: %+v", lived, c)
		}
	}
}
