package balance

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/streaming/cluster"
)

// generate returns partitions on the brokers 0 to old-1. Their sizes have an exponential distribution.
func generate(random *rand.Rand, count, old int, factor func() int) []Partition {
	partitions := make([]Partition, count)
	for i := range partitions {
		p := &partitions[i]
		p.TopicPartition = cluster.TopicPartition{Topic: fmt.Sprint("t", i/50), Partition: int32(i % 50)}
		p.Bytes = int64(random.ExpFloat64() * (1 << 30))
		for _, id := range random.Perm(old)[:factor()] {
			p.Replicas = append(p.Replicas, int32(id))
		}
	}
	return partitions
}

func someBrokers(first, count, racks int) (brokers []Broker) {
	for id := first; id < first+count; id++ {
		b := Broker{ID: int32(id)}
		if racks > 0 {
			b.Rack = fmt.Sprint("r", id%racks)
		}
		brokers = append(brokers, b)
	}
	return brokers
}

func even(brokers []Broker, partitions []Partition) ([]Move, error) {
	plan, err := Even(Cluster{Brokers: brokers, Partitions: partitions, Relocate: true})
	return plan.Moves, err
}

func evacuate(brokers []Broker, partitions []Partition) ([]Move, error) {
	plan, err := Evacuate(Cluster{Brokers: brokers, Partitions: partitions})
	return plan.Moves, err
}

// relievesTheRest reports whether a placement has busy brokers, and a plan leaves none. From another start, the search
// for a way to move large partitions can have more luck.
func relievesTheRest(brokers []Broker, partitions []Partition) bool {
	before, _ := Evacuate(Cluster{Brokers: brokers, Partitions: partitions})
	after, _ := Even(Cluster{Brokers: brokers, Partitions: partitions})
	return len(before.Moves) == 0 && len(before.Busy) > 0 && len(after.Busy) == 0
}

func apply(partitions []Partition, moves []Move) []Partition {
	targets := map[cluster.TopicPartition][]int32{}
	for _, move := range moves {
		targets[move.Of()] = move.To
	}
	after := slices.Clone(partitions)
	for i := range after {
		if to := targets[after[i].TopicPartition]; to != nil {
			after[i].Replicas = to
		}
	}
	return after
}

// loads returns the replicas, bytes and preferred leaders of each broker.
func loads(brokers []Broker, partitions []Partition) (counts, bytes, leads map[int32]int64) {
	counts, bytes, leads = map[int32]int64{}, map[int32]int64{}, map[int32]int64{}
	for _, b := range brokers {
		counts[b.ID], bytes[b.ID], leads[b.ID] = 0, 0, 0
	}
	for _, p := range partitions {
		leads[p.Replicas[0]]++
		for _, id := range p.Replicas {
			counts[id]++
			bytes[id] += p.Bytes
		}
	}
	return counts, bytes, leads
}

func gap(load map[int32]int64) int64 {
	values := slices.Collect(maps.Values(load))
	return slices.Max(values) - slices.Min(values)
}

// racksOf returns the racks of the replicas that are on the brokers, and how many these replicas are.
func racksOf(brokers []Broker, replicas []int32) (racks map[string]bool, known int) {
	racks = map[string]bool{}
	for _, b := range brokers {
		if slices.Contains(replicas, b.ID) {
			racks[b.Rack] = true
			known++
		}
	}
	return racks, known
}

// TestProperties plans for random clusters that gain and lose brokers, and change their replication factors.
func TestProperties(t *testing.T) {
	longtest.Slow(t)
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	for round := range 300 {
		old, racks := 1+random.IntN(8), random.IntN(5)
		brokers := someBrokers(random.IntN(3), 1+random.IntN(9), racks)
		most, uniform := 1+random.IntN(min(old, len(brokers))), random.IntN(2) == 0
		partitions := generate(random, random.IntN(120), old, func() int {
			if uniform {
				return most
			}
			return 1 + random.IntN(most)
		})
		empty := round%3 == 0 // otherwise the bytes come before the numbers
		for i := range partitions {
			if empty {
				partitions[i].Bytes = 0
			}
			if partitions[i].Factor = len(partitions[i].Replicas); !uniform && random.IntN(4) == 0 {
				partitions[i].Factor = 1 + random.IntN(len(brokers))
			}
		}
		for name, plan := range map[string]func([]Broker, []Partition) ([]Move, error){"Even": even, "Evacuate": evacuate} {
			fail := func(format string, values ...any) {
				t.Fatalf("round %d, %s for %v: %s", round, name, brokers, fmt.Sprintf(format, values...))
			}
			moves, err := plan(brokers, partitions)
			if err != nil {
				fail("%v", err)
			}
			after := apply(partitions, moves)
			for i, p := range after {
				spread, known := racksOf(brokers, p.Replicas)
				had, kept := racksOf(brokers, partitions[i].Replicas)
				wanted := min(p.Factor, len(brokers), max(racks, 1))
				if name == "Evacuate" {
					wanted = min(wanted, len(had)+max(p.Factor-kept, 0))
					if _, stay := racksOf(brokers, slices.Concat(p.Replicas, partitions[i].Replicas)); stay != max(kept, p.Factor) {
						fail("%v has moved to %v without need", partitions[i], p.Replicas)
					}
				}
				if len(p.Replicas) != p.Factor || known != p.Factor || len(spread) < wanted {
					fail("%v has become %v", partitions[i], p.Replicas)
				}
			}
			counts, _, leads := loads(brokers, after)
			if name == "Even" && empty && racks < 2 && (gap(counts) > 1 || uniform && gap(leads) > 1) {
				fail("replicas %v, leaders %v", counts, leads)
			}
			if again, err := plan(brokers, after); err != nil || len(again) > 0 && !relievesTheRest(brokers, after) {
				fail("a second plan has %v, %v", again, err)
			}
			shuffled := slices.Clone(partitions)
			random.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
			if same, _ := plan(brokers, shuffled); !reflect.DeepEqual(same, moves) {
				fail("the order of the partitions changes the plan")
			}
		}
	}
}

func TestImpossible(t *testing.T) {
	three := []Partition{{Replicas: []int32{0, 1, 2}}}
	for name, brokers := range map[string][]Broker{
		"no brokers": nil, "too few": someBrokers(0, 2, 0), "one twice": {{ID: 0}, {ID: 1}, {ID: 1}},
		"one without a rack": append(someBrokers(0, 3, 3), Broker{ID: 3}),
	} {
		if moves, err := even(brokers, three); err == nil {
			t.Errorf("%s: got %v", name, moves)
		}
	}
}

// TestGrowth adds brokers, and compares the plan with the least that an even cluster needs: the mean for each.
func TestGrowth(t *testing.T) {
	for _, c := range []struct{ partitions, old, added int }{{200, 3, 1}, {1000, 6, 3}, {100_000, 30, 6}} {
		if c.partitions > 1000 && !longtest.Enabled() {
			continue
		}
		partitions := generate(rand.New(rand.NewPCG(1, 0)), c.partitions, c.old, func() int { return 3 })
		brokers := someBrokers(0, c.old+c.added, 0)
		moves, err := even(brokers, partitions)
		if err != nil {
			t.Fatal(err)
		}
		var total, copied float64
		for _, p := range partitions {
			total += 3 * float64(p.Bytes)
		}
		for _, move := range moves {
			copied += float64(move.Bytes)
		}
		counts, bytes, leads := loads(brokers, apply(partitions, moves))
		mean := total / float64(len(brokers))
		uneven, cost := float64(gap(bytes))/mean, copied/(mean*float64(c.added))
		t.Logf("%+v: the bytes differ by %.3f of the mean; the plan copies %.3f of the least", c, uneven, cost)
		if gap(counts) > 1 || gap(leads) > 1 || uneven > 0.1 || cost > 1.05 {
			t.Errorf("%+v: replicas %v, leaders %v", c, counts, leads)
		}
	}
}

// Broker 2 was away while the second topic was created. The partitions of the first are the cheapest to move.
func TestATopicIsNotGatheredOnOneBroker(t *testing.T) {
	var partitions []Partition
	for i := range int32(6) {
		partitions = append(partitions,
			Partition{TopicPartition: cluster.TopicPartition{Topic: "single", Partition: i}, Replicas: []int32{i % 3}},
			Partition{TopicPartition: cluster.TopicPartition{Topic: "twice", Partition: i}, Replicas: []int32{i % 2, 1 - i%2}})
	}
	brokers := someBrokers(0, 3, 0)
	moves, err := even(brokers, partitions)
	if err != nil || len(moves) == 0 || slices.ContainsFunc(moves, func(m Move) bool { return m.Topic == "single" }) {
		t.Errorf("got %v, %v", moves, err)
	}
}

// TestLargePartitions evens out brokers that have equally many replicas.
func TestLargePartitions(t *testing.T) {
	partitions := generate(rand.New(rand.NewPCG(1, 0)), 40, 1, func() int { return 1 })
	for i := range partitions[:20] {
		partitions[i].Replicas, partitions[i].Bytes = []int32{1}, 0
	}
	brokers := someBrokers(0, 2, 0)
	moves, err := even(brokers, partitions)
	if counts, bytes, _ := loads(brokers, apply(partitions, moves)); err != nil || gap(counts) > 0 || gap(bytes) > bytes[0]/9 {
		t.Errorf("got replicas %v, bytes %v and %v", counts, bytes, err)
	}
}

// Broker 2 is full, so its replicas lag. Broker 3 is down.
func TestALowerFactorDropsLaggingReplicas(t *testing.T) {
	brokers := someBrokers(0, 3, 0)
	brokers[2].Closed = true
	var partitions []Partition
	for i, replicas := range [][]int32{{0, 1, 2}, {1, 2, 0}, {2, 0, 1}, {2, 3, 1, 0}} {
		partitions = append(partitions, Partition{
			TopicPartition: cluster.TopicPartition{Partition: int32(i)}, Replicas: replicas, Lagging: []int32{2, 3}, Factor: 2,
		})
	}
	moves, err := even(brokers, partitions)
	if counts, _, _ := loads(brokers, apply(partitions, moves)); err != nil || counts[0] != 4 || counts[1] != 4 {
		t.Errorf("got %v, %v", moves, err)
	}
}
