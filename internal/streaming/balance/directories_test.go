package balance

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"understudy/internal/checks/longtest"
)

// A new broker joins brokers that have all their replicas on the first of three disks of different sizes.
func TestDirectories(t *testing.T) {
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	brokers, partitions := someBrokers(0, 4, 0), generate(random, 300, 3, func() int { return 2 })
	for i := range brokers {
		for path, size := range []int64{1 << 40, 1 << 40, 2 << 40} {
			brokers[i].Directories = append(brokers[i].Directories, Directory{Path: fmt.Sprint(path), Size: size, Room: size})
		}
	}
	brokers[1].Directories[1].Closed, brokers[2].Directories[1].Room = true, 1<<30
	for i := range partitions {
		p := &partitions[i]
		p.Directories = map[int32]string{p.Replicas[0]: "0", p.Replicas[1]: "0"}
	}
	moves, err := even(brokers, partitions)
	if err != nil {
		t.Fatal(err)
	}
	after, bytes := apply(partitions, moves), map[string]float64{}
	for _, move := range moves {
		p := &after[slices.IndexFunc(after, func(p Partition) bool { return p.TopicPartition == move.Of() })]
		copies := len(move.Added())
		for i, dir := range move.Directories {
			if dir != AnyDirectory {
				copies += min(slices.Index(move.From, move.To[i])+1, 1)
				p.Directories[move.To[i]] = dir
			}
		}
		if move.Bytes != int64(copies)*p.Bytes {
			t.Errorf("%+v makes %d copies of %d bytes", move, copies, p.Bytes)
		}
	}
	for _, p := range after {
		for _, id := range p.Replicas {
			bytes[fmt.Sprint(id, "/", p.Directories[id])] += float64(p.Bytes)
		}
	}
	for _, id := range []string{"0/", "3/"} {
		total := bytes[id+"0"] + bytes[id+"1"] + bytes[id+"2"]
		if math.Abs(bytes[id+"0"]-total/4) > total/30 || math.Abs(bytes[id+"2"]-total/2) > total/30 || bytes[id] > 0 {
			t.Errorf("broker %s is uneven: %v", id, bytes)
		}
	}
	if bytes["1/1"] > 0 || bytes["2/1"] > 1<<30 {
		t.Errorf("a closed directory has %.0f bytes, and a full one %.0f", bytes["1/1"], bytes["2/1"])
	}
	brokers[2].Directories[1].Room -= int64(bytes["2/1"])
	if again, err := even(brokers, after); err != nil || len(again) > 0 {
		t.Errorf("a second plan has %v, %v", again, err)
	}
}

func TestClosedBrokers(t *testing.T) {
	longtest.Slow(t)
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	for round := range 500 {
		brokers := someBrokers(1, 4+random.IntN(5), random.IntN(4)) // broker 0 leaves
		closed := &brokers[random.IntN(len(brokers))]
		closed.Closed = true
		partitions := generate(random, random.IntN(80), 3+random.IntN(3), func() int { return 1 + random.IntN(3) })
		moves, err := even(brokers, partitions)
		if err != nil || slices.ContainsFunc(moves, func(move Move) bool { return slices.Contains(move.Added(), closed.ID) }) {
			t.Fatalf("round %d, %v: %v, %v", round, brokers, moves, err)
		}
		if again, err := even(brokers, apply(partitions, moves)); err != nil || len(again) > 0 && !relievesTheRest(brokers, apply(partitions, moves)) {
			t.Fatalf("round %d, %v: a second plan has %v, %v", round, brokers, again, err)
		}
	}
	if moves, err := evacuate([]Broker{{ID: 1}, {ID: 2, Closed: true}}, []Partition{{Replicas: []int32{0, 1}}}); err == nil {
		t.Errorf("without an open broker: %v", moves)
	}
}
