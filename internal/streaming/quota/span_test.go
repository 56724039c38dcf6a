package quota

import (
	"math"
	"testing"
	"time"
)

func TestLargestWindowsStillMeasure(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	for _, count := range []int{5, 11, math.MaxInt32} {
		const length = math.MaxInt32 * time.Second
		rate, bucket := NewClientRate(count, length), NewBucket(count, length)
		rate.SetLimit(1)
		bucket.SetLimit(1)
		rate.Record(now, 1000)
		if pause, debt := rate.Excess(now), bucket.Spend(now, 1000, false); pause != 0 || debt != 0 || rate.idle(now) || rate.Burst() < 1000 {
			t.Errorf("%d samples: pauses of %v and %v, a burst of %v", count, pause, debt, rate.Burst())
		}
	}
}
