package metric

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestQuantilesAreCloseToTheTruth(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var d Distribution
	if d.Quantile(0.5) != 0 {
		t.Error("an empty distribution has a median")
	}
	var all []time.Duration
	for range 10_000 {
		duration := time.Duration(random.Int64N(1 << random.IntN(40)))
		all = append(all, duration)
		d.Add(1, duration)
	}
	slices.Sort(all)
	for _, q := range []float64{0, 0.5, 0.9, 0.99, 0.999, 1} {
		want := all[min(int(q*float64(len(all))), len(all)-1)]
		if got := d.Quantile(q); got < want-time.Microsecond || got > want+want/subBuckets+time.Microsecond {
			t.Errorf("quantile %v is %v, not %v", q, got, want)
		}
	}
	if d.Min != all[0] || d.Max != all[len(all)-1] || d.Count != 10_000 {
		t.Errorf("%v to %v, %d", d.Min, d.Max, d.Count)
	}
	d.Add(1, 1<<62) // longer than the last bucket
	d.Add(1, -time.Second)
}

func TestBucketsFollowEachOther(t *testing.T) {
	for bucket := range len(Distribution{}.buckets) - 1 {
		if limit := limitOf(bucket); bucketOf(limit) != bucket+1 || bucketOf(limit-1) != bucket {
			t.Fatalf("bucket %d ends at %v, which is in bucket %d", bucket, limit, bucketOf(limit))
		}
	}
}

func TestQuantilesCoverTheLastMinutes(t *testing.T) {
	const quick, slow = time.Millisecond, 500 * time.Millisecond
	var d Distribution
	for minute := range Minute(8) { // the bucket wraps around
		d.AddIn(minute, 1<<30, quick)
	}
	d.AddIn(8, 10, slow)
	for now, want := range map[Minute]time.Duration{8: quick, 9: slow, 10: 0} {
		recent := d.Recent(now)
		if got := recent.Quantile(0.99).Truncate(quick); got != want {
			t.Errorf("minute %d: %v, want %v", now, got, want)
		}
	}
	if d.Count != 8<<30+10 {
		t.Errorf("the count is %d", d.Count)
	}
}
