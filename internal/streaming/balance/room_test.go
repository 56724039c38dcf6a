package balance

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// Broker 1 leaves. Each of the others has a list of directories.
func TestNewReplicasGoWhereTheyFit(t *testing.T) {
	dir := func(path, volume string, room int64) Directory {
		return Directory{Path: path, Volume: volume, Room: room}
	}
	for name, c := range map[string]struct {
		brokers [][]Directory
		sizes   []int64
		want    string
	}{
		"large and empty ones alternate": {[][]Directory{{dir("a", "", 90), dir("b", "", 90)}}, []int64{40, 0, 40, 0, 40}, "2a 2 2b 2 2a"},
		"disks of different sizes":       {[][]Directory{{dir("a", "", 100), dir("b", "", 50)}}, []int64{45, 45, 45}, "2a 2a 2b"},
		"one volume counts once":         {[][]Directory{{dir("a", "v", 90), dir("b", "v", 90)}}, []int64{60, 60}, "2a no room for t-1"},
		"a replica is not split":         {[][]Directory{{dir("a", "", 90), dir("b", "", 90)}}, []int64{110}, "no room for t-0"},
		"another broker has room":        {[][]Directory{{dir("a", "", 90)}, {dir("a", "", 900)}}, []int64{100, 80, 70, 60}, "3 2 3 3"},
	} {
		var brokers []Broker
		for i, dirs := range c.brokers {
			brokers = append(brokers, Broker{ID: int32(i + 2), Directories: dirs})
		}
		partitions := make([]Partition, len(c.sizes))
		for i, bytes := range c.sizes {
			partitions[i].Topic, partitions[i].Partition, partitions[i].Replicas, partitions[i].Bytes = "t", int32(i), []int32{1}, bytes
		}
		moves, err := Evacuate(brokers, partitions)
		moves, lack := Fit(brokers, partitions, moves)
		var words []string
		for _, move := range moves {
			words = append(words, fmt.Sprint(move.To[0], strings.Join(move.Directories, "")))
		}
		if lack != nil {
			words = append(words, "no room for "+lack.Partition.String())
		}
		if got := strings.Join(words, " "); err != nil || got != c.want {
			t.Errorf("%s: %s, %v; want %s", name, got, err, c.want)
		}
	}
}

func TestANewBrokerRelievesNearlyFullOnes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for round := range 200 {
		brokers, partitions := someBrokers(0, 4, 0), generate(random, 40, 3, func() int { return 2 })
		for i, room := range []int64{1, 1, 1, 1 << 60} {
			brokers[i].Directories = []Directory{{Room: room}}
		}
		moves, err := Even(brokers, partitions)
		_, lack := Fit(brokers, partitions, moves)
		if err != nil || len(moves) == 0 || lack != nil && gain(lack.Broker, partitions, moves) <= 0 {
			t.Fatalf("round %d: %d moves, %v, %v", round, len(moves), err, lack)
		}
	}
}
