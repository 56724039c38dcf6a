package balance

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

const gib = 1 << 30

// topicOn returns partitions of one size, which get the lists of replicas in turn.
func topicOn(name string, count int, bytes int64, lists ...[]int32) (partitions []Partition) {
	for i := range count {
		partitions = append(partitions, Partition{
			TopicPartition: cluster.TopicPartition{Topic: name, Partition: int32(i)}, Replicas: lists[i%len(lists)], Bytes: bytes,
		})
	}
	return partitions
}

// skewed returns topics whose sizes differ by orders of magnitude. Each is on the first few of some brokers.
func skewed(random *rand.Rand, brokers int) (partitions []Partition) {
	factor, mixed := 1+random.IntN(3), random.IntN(2) == 0
	for topic := range 3 + random.IntN(20) {
		size, scatter, among := math.Exp(2*random.NormFloat64())*gib*float64(min(random.IntN(5), 1)), float64(random.IntN(3))/2, 3+random.IntN(brokers-2)
		if mixed {
			factor = 1 + random.IntN(3)
		}
		for i, p := range topicOn(fmt.Sprint("t", topic), 1+random.IntN(36), 0, nil) {
			p.Bytes = int64(size * math.Exp(scatter*random.NormFloat64()))
			for position := range factor {
				p.Replicas = append(p.Replicas, int32((topic+i+position)%among))
			}
			partitions = append(partitions, p)
		}
	}
	return partitions
}

// busiest returns the most bytes that one of the first brokers stores and leads, relative to the mean.
func busiest(count int, partitions []Partition) (stored, led float64) {
	brokers := someBrokers(0, count, 0)
	var allStored, allLed float64
	for _, p := range partitions {
		AddOther(brokers, &p)
		allStored, allLed = allStored+float64(p.Bytes)*float64(len(p.Replicas)), allLed+float64(p.Bytes)
	}
	for _, b := range brokers {
		stored, led = max(stored, float64(b.Other.StoredBytes)), max(led, float64(b.Other.LedBytes))
	}
	return stored * float64(count) / allStored, led * float64(count) / allLed
}

// sizesAllow reports whether a placement from scratch, the largest first, ends within 1.05 times the mean.
func sizesAllow(count int, partitions []Partition) bool {
	partitions = slices.SortedFunc(slices.Values(partitions), func(a, b Partition) int { return cmp.Compare(b.Bytes, a.Bytes) })
	brokers := someBrokers(0, count, 0)
	for i := range partitions {
		slices.SortFunc(brokers, func(a, b Broker) int { return cmp.Compare(a.Other.LedBytes, b.Other.LedBytes) })
		slices.SortFunc(brokers[1:], func(a, b Broker) int { return cmp.Compare(a.Other.StoredBytes, b.Other.StoredBytes) })
		partitions[i].Replicas = make([]int32, len(partitions[i].Replicas))
		for position := range partitions[i].Replicas {
			partitions[i].Replicas[position] = brokers[position].ID
		}
		AddOther(brokers, &partitions[i])
	}
	stored, led := busiest(count, partitions)
	return max(stored, led) <= 1.05
}

// About one plan in a thousand misses the aim, and has to say so. In round 153, a broker could only lead less if it
// stored far less than its share.
func TestSkewedClusters(t *testing.T) {
	longtest.Slow(t)
	random := rand.New(rand.NewPCG(1, 0))
	missed := 0
	for round := range 200 {
		count, racks := 4+random.IntN(12), 0
		if count%3 == 0 && round%2 == 0 {
			racks = 3
		}
		partitions := skewed(random, count)
		if !sizesAllow(count, partitions) {
			continue
		}
		plan, err := Even(Cluster{Brokers: someBrokers(0, count, racks), Partitions: partitions})
		must.NoError(t, err)
		stored, led := busiest(count, apply(partitions, plan.Moves))
		if led > 1.1 {
			missed++
		}
		if stored > 1.1 || led > 1.1 && (led > 1.2 || missed > 1 || len(plan.Busy) == 0) {
			t.Errorf("round %d: the busiest of %d brokers stores %.2f times the mean, and leads %.2f", round, count, stored, led)
		}
	}
}

// One of twelve even brokers leaves. Most of its replicas are empty.
func TestARetirementEndsEven(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for round := range 10 {
		partitions := generate(random, 600, 12, func() int { return 3 })
		for i := range partitions[:450] {
			partitions[i].Bytes = 0
		}
		moves, err := even(someBrokers(0, 12, 0), partitions)
		must.NoError(t, err)
		partitions = apply(partitions, moves)
		moves, err = evacuate(someBrokers(0, 11, 0), partitions)
		if stored, led := busiest(11, apply(partitions, moves)); err != nil || max(stored, led) > 1.1 {
			t.Errorf("round %d: the busiest stores %.2f times the mean, and leads %.2f; %v", round, stored, led, err)
		}
	}
}

// The leaving broker has one large replica. Another can take it only if it passes on small ones.
func TestARetirementMakesRoomForALargeReplica(t *testing.T) {
	for name, c := range map[string]struct {
		large  int64
		others [][]int32
		moves  int
		busy   bool
	}{
		"fits":          {gib, [][]int32{{0}, {1}, {2}}, 1, false},
		"needs room":    {9 * gib, [][]int32{{0}, {1}, {2}}, 7, false},
		"uneven before": {gib, [][]int32{{0}}, 1, true},
	} {
		partitions := append(topicOn("large", 1, c.large, []int32{3}), topicOn("small", 30, gib, c.others...)...)
		plan, err := Retire(Cluster{Brokers: someBrokers(0, 3, 0), Partitions: partitions})
		stored, led := busiest(3, apply(partitions, plan.Moves))
		if err != nil || len(plan.Moves) != c.moves || max(stored, led) > 1.1 != c.busy {
			t.Errorf("%s: after %d moves, the busiest stores %.2f times the mean, and leads %.2f; %v", name, len(plan.Moves), stored, led, err)
		}
	}
}

// Broker 0 leads a whole topic. Another topic makes up for that in numbers, and in the last case also in bytes.
func TestATopicsLeadersAreSpread(t *testing.T) {
	for _, sizes := range [][2]int64{{gib, 0}, {0, 0}, {gib, gib}} {
		brokers := someBrokers(0, 3, 0)
		partitions := append(topicOn("busy", 12, sizes[0], []int32{0, 1, 2}), topicOn("other", 24, sizes[1], []int32{1, 2, 0}, []int32{2, 0, 1})...)
		moves, err := even(brokers, partitions)
		if _, _, leads := loads(brokers, apply(partitions, moves)[:12]); err != nil || gap(leads) > 0 {
			t.Errorf("sizes %v: leaders %v, %v", sizes, leads, err)
		}
	}
}

// Twelve topics get three replicas, one after the other.
func TestOtherTopicsCountAsLoad(t *testing.T) {
	for _, bytes := range []int64{0, gib} {
		all := topicOn("a", 12, bytes, []int32{0}, []int32{1}, []int32{2}, []int32{3}, []int32{4}, []int32{5})
		for i := range all {
			brokers := someBrokers(0, 6, 0)
			for _, other := range slices.Concat(all[:i], all[i+1:]) {
				AddOther(brokers, &other)
			}
			all[i].Factor = 3
			moves, err := even(brokers, all[i:i+1])
			must.NoError(t, err)
			all = apply(all, moves)
		}
		if counts, _, _ := loads(someBrokers(0, 6, 0), all); gap(counts) > 2 {
			t.Errorf("%d bytes: replicas %v", bytes, counts)
		}
	}
}

// Four partitions cannot be even on three brokers. Those that share one are not always the smallest.
func TestReplicasDoNotFollowSmallChanges(t *testing.T) {
	partitions := topicOn("a", 4, 100*gib, []int32{0, 1}, []int32{1, 2}, []int32{2, 0})
	partitions[0].Bytes += 3 * gib
	if moves, err := even(someBrokers(0, 3, 0), partitions); err != nil || len(moves) > 0 {
		t.Error(moves, err)
	}
}
