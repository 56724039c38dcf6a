package metric

import (
	"sync"
	"time"
)

// Counts counts events by the value of a label, such as their cause. The zero value is empty.
type Counts[L ~string] struct {
	mu      sync.Mutex
	byValue map[L]int64
}

// Add adds n events.
func (c *Counts[L]) Add(value L, n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byValue == nil {
		c.byValue = map[L]int64{}
	}
	c.byValue[value] += n
}

// Metrics returns a counter for each value. It includes those without events, so that the first
// event is seen as an increase.
func (c *Counts[L]) Metrics(name, label string, values ...L) (list []Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, value := range values {
		list = append(list, Metric{Name: name, Kind: Counter, Value: float64(c.byValue[value]), Labels: []Label{{label, string(value)}}})
	}
	return list
}

// TimesBy has a Distribution for each value of a label. The zero value is empty.
type TimesBy[L ~string] struct {
	mu      sync.Mutex
	byValue map[L]*Distribution
}

// Add adds one duration.
func (t *TimesBy[L]) Add(value L, duration time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byValue == nil {
		t.byValue = map[L]*Distribution{}
	}
	if t.byValue[value] == nil {
		t.byValue[value] = new(Distribution)
	}
	t.byValue[value].Add(1, duration)
}

// Metrics returns a summary for each value, also for those without durations.
func (t *TimesBy[L]) Metrics(name, label string, values ...L) (list []Metric) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, value := range values {
		var times Distribution
		if known := t.byValue[value]; known != nil {
			times = *known
		}
		list = append(list, Metric{Name: name, Kind: Summary, Times: &times, Labels: []Label{{label, string(value)}}})
	}
	return list
}
