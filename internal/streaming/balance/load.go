package balance

import (
	"math"
	"slices"
)

// Load is what a broker carries. It leads the partitions of which it is the preferred leader.
type Load struct {
	Replicas, Leads       int64
	StoredBytes, LedBytes int64
}

// AddOther counts a partition that a plan leaves out.
func AddOther(brokers []Broker, of *Partition) {
	for b := range brokers {
		load, position := &brokers[b].Other, slices.Index(of.Replicas, brokers[b].ID)
		if position < 0 {
			continue
		}
		if load.Replicas, load.StoredBytes = load.Replicas+1, load.StoredBytes+of.Bytes; position == 0 {
			load.Leads, load.LedBytes = load.Leads+1, load.LedBytes+of.Bytes
		}
		if dir := named(brokers[b].Directories, of.Directories[brokers[b].ID]); dir != nil {
			dir.Other += of.Bytes
		}
	}
}

// Distances from a broker's share, as parts of it.
const (
	tolerated = 0.04 // costs nothing, which leaves the later goals some freedom
	urgent    = 0.09 // is worth large copies
	promised  = 0.1  // is reported
	ignored   = promised - urgent
	// slackMin keeps nearly empty clusters from moving replicas for a few bytes.
	slackMin = 128 << 10
)

// scale is one kind of load, by broker.
type scale struct {
	amounts []int64
	weights []float64 // their mean is 1
	mean    float64   // the share of a broker with weight 1
}

func newScale(weights []float64) scale {
	return scale{amounts: make([]int64, len(weights)), weights: weights}
}

func (s *scale) level(b int) float64 { return float64(s.amounts[b]) / s.weights[b] }
func (s *scale) share(b int) float64 { return s.mean * s.weights[b] }
func (s *scale) above(b int) float64 { return float64(s.amounts[b]) - s.share(b) }
func (s *scale) slack(b int) float64 { return max(tolerated*s.share(b), slackMin) }

// exceeds reports whether a broker with some more bytes is above its share by more than a part of it.
func (s *scale) exceeds(b int, more int64, part float64) bool {
	return s.above(b)+float64(more) > max(part*s.share(b), 2*slackMin)
}

// surplus returns how much one broker has to give another to be level with it.
func (s *scale) surplus(from, to int) float64 {
	return (s.level(from) - s.level(to)) * s.weights[from] * s.weights[to] / (s.weights[from] + s.weights[to])
}

// costUnit is the cost of a broker that misses its share by the mean.
const costUnit = 1 << 36

// cost grows with the square of the distance of a broker with some more bytes from its share. It is a whole number, so
// that no rounding lets a circle of steps look like a gain.
func (s *scale) cost(b int, more int64) int64 {
	off := math.Abs(float64(s.amounts[b]+more)-s.share(b)) - s.slack(b)
	if off <= 0 {
		return 0
	}
	off /= max(s.mean, slackMin)
	return int64(min(off*off/s.weights[b]*costUnit, 1<<58))
}

func (s *scale) total() (cost float64) {
	for b := range s.amounts {
		cost += float64(s.cost(b, 0))
	}
	return cost
}

// rise returns the change of the cost if a broker gets some bytes.
func (s *scale) rise(b int, bytes int64) int64 { return s.cost(b, bytes) - s.cost(b, 0) }

// harm returns the change of the cost if one broker gives some bytes to another.
func (s *scale) harm(from, to int, bytes int64) int64 {
	return s.rise(from, -bytes) + s.rise(to, bytes)
}

// weightsOf returns the sizes of the brokers' disks, relative to their mean.
func weightsOf(brokers []broker) []float64 {
	weights, total, known := make([]float64, len(brokers)), 0.0, 0.0
	for b := range brokers {
		if weights[b] = capacity(brokers[b].Directories); weights[b] > 0 {
			total, known = total+weights[b], known+1
		}
	}
	for b, size := range weights {
		if weights[b] = 1; size > 0 {
			weights[b] = size * known / total
		}
	}
	return weights
}
