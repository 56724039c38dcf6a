package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/streaming/cluster"
)

// largeCluster has 1,000 partitions for each broker, on random ones of the first brokers. Racks played no part.
func largeCluster(brokers, filled, racks int) (c Cluster) {
	random := rand.New(rand.NewPCG(1, 2))
	for id := range int32(brokers) {
		c.Brokers = append(c.Brokers, Broker{ID: id, Rack: fmt.Sprint(int(id) % racks)})
	}
	for topic := range 100 * brokers {
		name, usual := fmt.Sprint("topic-", topic), int64(1)<<(20+random.IntN(11))
		for number := range int32(10) {
			p := Partition{TopicPartition: cluster.TopicPartition{Topic: name, Partition: number}, Bytes: usual + random.Int64N(usual)}
			for len(p.Replicas) < 3 {
				if id := random.Int32N(int32(filled)); !slices.Contains(p.Replicas, id) {
					p.Replicas = append(p.Replicas, id)
				}
			}
			c.Partitions = append(c.Partitions, p)
		}
	}
	return c
}

// Among so many brokers, the search for chains of leaders is cut short.
func TestManyBrokersEndEven(t *testing.T) {
	longtest.Slow(t)
	const brokers = 48
	c := largeCluster(brokers, brokers-3, 1)
	plan, err := Even(c)
	must.NoError(t, err)
	moved, leads := map[cluster.TopicPartition][]int32{}, make([]int, brokers)
	for _, move := range plan.Moves {
		moved[move.Of()] = move.To
	}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		if to := moved[p.TopicPartition]; to != nil {
			p.Replicas = to
		}
		leads[p.Replicas[0]]++
	}
	if stored, led := busiest(brokers, c.Partitions); max(stored, led) > 1.05 || slices.Max(leads) > 1010 {
		t.Errorf("a broker stores %.2f times its share, and one leads %.2f times; partitions led: %v", stored, led, leads)
	}
	if again, err := Even(c); len(again.Moves) > 0 || err != nil {
		t.Errorf("a second plan has %d moves: %v", len(again.Moves), err)
	}
}

func BenchmarkLargeCluster(b *testing.B) {
	for _, brokers := range []int{40, 200} {
		retiring := largeCluster(brokers, brokers, 1)
		retiring.Brokers = retiring.Brokers[1:]
		for _, test := range []struct {
			name    string
			plan    func(Cluster) (Plan, error)
			cluster Cluster
		}{
			{"new", Even, largeCluster(brokers, brokers-3, 1)},
			{"doubled", Even, largeCluster(brokers, brokers/2, 1)},
			{"racks", Even, largeCluster(brokers, brokers, 3)},
			{"retired", Retire, retiring},
		} {
			b.Run(fmt.Sprintf("%d/%s", brokers, test.name), func(b *testing.B) {
				for b.Loop() {
					plan, err := test.plan(test.cluster)
					must.NoError(b, err)
					b.ReportMetric(float64(len(plan.Busy)), "busy")
					b.ReportMetric(float64(len(plan.Moves)), "moves")
					b.ReportMetric(float64(plan.copied()>>20), "MiB")
				}
			})
		}
	}
}
