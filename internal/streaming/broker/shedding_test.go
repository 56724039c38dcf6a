package broker

import (
	"slices"
	"testing"
	"time"
)

func TestASickBrokerShedsItsClientsAfterEachLossOfLeaders(t *testing.T) {
	for name, test := range map[string]struct{ served, want []int }{ // by seconds
		"it keeps its leaders":     {served: []int{2, 2, 3}},
		"it hands them over":       {served: []int{2, 0}, want: []int{1, 3, 5, 7}},
		"in two waves":             {served: []int{2, 1, 0}, want: []int{1, 2, 4, 6, 8}},
		"it has lost them already": {served: []int{0}, want: []int{0, 2, 4, 6}},
	} {
		var s shedding
		var got []int
		for second := range 60 {
			if s.due(time.Unix(int64(second), 0), test.served[min(second, len(test.served)-1)]) {
				got = append(got, second)
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: it sheds them at %v, want %v", name, got, test.want)
		}
	}
}
