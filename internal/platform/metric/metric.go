// Package metric holds figures between the code that counts them and the code that prints them.
// Each part of the program returns its figures as a list of Metric. A four-letter word and an HTTP
// endpoint print the same list.
package metric

import (
	"math/bits"
	"sync"
	"time"
)

// Kind is the type of a figure, as in Prometheus.
type Kind uint8

// The kinds.
const (
	Gauge   Kind = iota // can go up and down
	Counter             // only goes up while the process runs
	Summary             // describes many durations
)

// Metric is one figure at one moment.
type Metric struct {
	Name     string
	Kind     Kind
	Value    float64 // of a gauge or a counter
	Fraction bool    // the value is not always a whole number
	Labels   []Label

	Times     *Distribution // of a summary
	Quantiles bool          // the summary is worth printing with quantiles
}

// Label distinguishes figures of the same name.
type Label struct{ Name, Value string }

// Distribution describes durations by their number, sum, minimum and maximum, and by an approximate
// histogram. The zero value is empty. It is not safe for concurrent use; see Times.
type Distribution struct {
	Count    int64
	Sum      time.Duration
	Min, Max time.Duration
	buckets  [subBuckets * 36]uint32 // by bucketOf; 36 doublings of a microsecond are 19 hours

	// The buckets wrap around, so only their differences count. These are the figures at the beginning of minute, and of
	// the one before it. They never change, so copies share them; nil is empty.
	thisMinute, lastMinute *Distribution
	minute                 Minute
}

// Minute counts the minutes of this process.
type Minute int64

var processBegan = time.Now()

// MinuteOf returns the minute of a time.
func MinuteOf(t time.Time) Minute { return Minute(t.Sub(processBegan) / time.Minute) }

// ThisMinute returns the present one.
func ThisMinute() Minute { return Minute(time.Since(processBegan) / time.Minute) }

// subBuckets is the number of buckets in each doubling. With 8, a quantile is at most an eighth too
// large.
const subBuckets = 8

// Add adds a duration n times.
func (d *Distribution) Add(n int64, duration time.Duration) { d.AddIn(ThisMinute(), n, duration) }

// AddIn is Add for a caller that has read the clock.
func (d *Distribution) AddIn(now Minute, n int64, duration time.Duration) {
	if n <= 0 {
		return
	}
	d.advance(now)
	duration = max(duration, 0)
	if d.Count == 0 || duration < d.Min {
		d.Min = duration
	}
	d.Max = max(d.Max, duration)
	d.Count += n
	d.Sum += time.Duration(n) * duration
	d.buckets[bucketOf(duration)] += uint32(n)
}

// Recent returns the durations of this minute and the one before, for their quantiles. Min and Max remain those of all.
func (d *Distribution) Recent(now Minute) Distribution {
	aged := *d
	aged.advance(now)
	return aged.Since(aged.lastMinute)
}

func (d *Distribution) advance(now Minute) {
	if now <= d.minute {
		return
	}
	d.lastMinute, d.thisMinute = d.thisMinute, &Distribution{Count: d.Count, Sum: d.Sum, buckets: d.buckets}
	if now > d.minute+1 {
		d.lastMinute = d.thisMinute
	}
	d.minute = now
}

// Since returns the durations that were added after an earlier copy, which may be nil. Min and Max remain those of all.
func (d *Distribution) Since(earlier *Distribution) Distribution {
	since := *d
	if earlier != nil {
		since.Count, since.Sum = d.Count-earlier.Count, d.Sum-earlier.Sum
		for i, n := range earlier.buckets {
			since.buckets[i] -= n
		}
	}
	return since
}

// bucketOf numbers the buckets: one for each microsecond up to subBuckets, then subBuckets for each
// doubling.
func bucketOf(duration time.Duration) int {
	us := uint64(duration / time.Microsecond)
	if us < subBuckets {
		return int(us)
	}
	doublings := bits.Len64(us) - bits.Len64(subBuckets)
	return min(subBuckets*doublings+int(us>>doublings), len(Distribution{}.buckets)-1)
}

// limitOf is the first duration after a bucket.
func limitOf(bucket int) time.Duration {
	if bucket < subBuckets {
		return time.Duration(bucket+1) * time.Microsecond
	}
	doublings := bucket/subBuckets - 1
	return time.Duration(bucket%subBuckets+subBuckets+1) << doublings * time.Microsecond
}

// Quantile returns approximately the duration that a share q of all durations does not exceed. It is for
// the result of Recent or Since.
func (d *Distribution) Quantile(q float64) time.Duration {
	rank, seen := int64(q*float64(d.Count)), int64(0)
	for bucket, n := range d.buckets {
		if seen += int64(n); seen > rank || seen == d.Count && n > 0 {
			return min(max(limitOf(bucket)-time.Microsecond, d.Min), d.Max)
		}
	}
	return 0
}

// Times is a Distribution for several goroutines.
type Times struct {
	mu           sync.Mutex
	distribution Distribution
}

// Add adds one duration.
func (t *Times) Add(duration time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.distribution.Add(1, duration)
}

// Read returns a copy.
func (t *Times) Read() Distribution {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.distribution
}

// Sizes are the last, the smallest and the largest of some sizes.
type Sizes struct {
	Last, Min, Max int64
	known          bool
}

// Add adds one size.
func (s *Sizes) Add(size int) {
	n := int64(size)
	if !s.known || n < s.Min {
		s.Min = n
	}
	s.Last, s.Max, s.known = n, max(s.Max, n), true
}

// Merge adds the sizes of another Sizes, which were added later.
func (s *Sizes) Merge(later Sizes) {
	switch {
	case !later.known:
	case !s.known:
		*s = later
	default:
		s.Last, s.Min, s.Max = later.Last, min(s.Min, later.Min), max(s.Max, later.Max)
	}
}

// OrUnknown returns s, or -1 for each value if no size was added.
func (s Sizes) OrUnknown() Sizes {
	if !s.known {
		return Sizes{Last: -1, Min: -1, Max: -1}
	}
	return s
}
