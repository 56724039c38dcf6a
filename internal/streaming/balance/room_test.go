package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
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
		plan, err := Evacuate(Cluster{Brokers: brokers, Partitions: partitions})
		var words []string
		for _, move := range plan.Moves {
			words = append(words, fmt.Sprint(move.To[0], strings.Join(move.Directories, "")))
		}
		for _, p := range plan.Unplaced {
			words = append(words, "no room for "+p.String())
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
		moves, err := even(brokers, partitions)
		if err != nil || len(moves) == 0 || slices.ContainsFunc(moves, func(m Move) bool { return m.Bytes > 0 && !slices.Equal(m.Added(), []int32{3}) }) {
			t.Fatalf("round %d: %v, %v", round, moves, err)
		}
	}
}

// withDisks gives each broker a disk of some size, which has its replicas.
func withDisks(brokers []Broker, partitions []Partition, sizes ...int64) []Broker {
	_, bytes, _ := loads(brokers, partitions)
	for b := range brokers {
		size, logs := sizes[b%len(sizes)], bytes[brokers[b].ID]
		brokers[b].Directories = AppendDirectory(nil, "", size, size-logs, logs, nil)
	}
	return brokers
}

// Four disks are 72 % full, and one is lost. The last partition has lost two replicas.
func TestARepairLeavesHeadroom(t *testing.T) {
	partitions := topicOn("a", 48, 2*gib, []int32{0, 1, 2}, []int32{1, 2, 3}, []int32{2, 3, 0}, []int32{3, 0, 1})
	partitions[47].Replicas = []int32{3, 9, 1}
	brokers := withDisks(someBrokers(0, 3, 0), partitions, 100*gib)
	for percent, want := range map[int]struct{ used, unplaced int }{0: {80, 24}, 90: {90, 9}, 100: {96, 0}} {
		plan, err := Evacuate(Cluster{Brokers: brokers, Partitions: partitions, FillPercent: percent})
		_, bytes, _ := loads(brokers, apply(partitions, plan.Moves))
		if err != nil || max(bytes[0], bytes[1], bytes[2]) != int64(want.used)*gib || len(plan.Unplaced) != want.unplaced || bytes[9] > 0 {
			t.Errorf("up to %d %%: bytes %v, %d unplaced, %v", percent, bytes, len(plan.Unplaced), err)
		}
	}
}

func TestSharesFollowTheDisks(t *testing.T) {
	partitions := topicOn("a", 80, gib, []int32{0})
	brokers := withDisks(someBrokers(0, 3, 0), partitions, 100*gib, 100*gib, 200*gib)
	moves, err := even(brokers, partitions)
	if counts, _, _ := loads(brokers, apply(partitions, moves)); err != nil || fmt.Sprint(counts) != "map[0:20 1:20 2:40]" {
		t.Error(counts, err)
	}
}

// Other files take three quarters of the second disk.
func TestAPlanSaysWhatItLeaves(t *testing.T) {
	partitions := topicOn("a", 90, gib, []int32{0})
	brokers := withDisks(someBrokers(0, 2, 0), partitions, 100*gib)
	brokers[1].Directories = AppendDirectory(nil, "", 100*gib, 25*gib, 0, nil)
	plan, err := Even(Cluster{Brokers: brokers, Partitions: partitions})
	if got := fmt.Sprint(len(plan.Moves), plan.Cramped, plan.Overfull, plan.Busy, err); got != "5 [1] [0] [0] <nil>" {
		t.Error(got)
	}
}

func TestVolumesOfApacheBrokers(t *testing.T) {
	for name, c := range map[string]struct{ usable, logs, want int64 }{"new disks": {95, 0, 200}, "even disks": {55, 40, 200}, "one disk": {55, 20, 100}} {
		dirs := AppendDirectory(nil, "a", 100*gib, c.usable*gib, c.logs*gib, nil)
		if got := capacity(AppendDirectory(dirs, "b", 100*gib, c.usable*gib, c.logs*gib, nil)); got != float64(c.want*gib) {
			t.Errorf("%s: %.0f bytes", name, got)
		}
	}
}

// Broker 0 is full, and its replicas lag. A move that kept one would not end.
func TestAFullDiskIsRelievedFirst(t *testing.T) {
	partitions := topicOn("a", 12, gib, []int32{1, 2, 0})
	for i := range partitions {
		partitions[i].Lagging = []int32{0}
	}
	brokers := someBrokers(0, 5, 0)
	brokers[0].Directories = []Directory{{Full: true, Closed: true}}
	moves, err := even(brokers, partitions)
	if err != nil || len(moves) == 0 || slices.ContainsFunc(moves, func(m Move) bool { return m.To[0] == 0 || m.Bytes > 0 && slices.Contains(m.To, 0) }) {
		t.Error(moves, err)
	}
}

func TestProducersTakeTheRoomOfAPlan(t *testing.T) {
	moves := slices.Repeat([]Move{{From: []int32{1}, To: []int32{2}, Bytes: 5 * gib}}, 2)
	for used, want := range map[int64]bool{70: true, 71: false} {
		if dirs := AppendDirectory(nil, "", 100*gib, (100-used)*gib, used*gib, nil); Fits(map[int32][]Directory{2: dirs}, moves, 80) != want {
			t.Errorf("%d %% used: want %t", used, want)
		}
	}
}
