package balance

import (
	"fmt"
	"testing"

	"understudy/internal/checks/must"
)

func TestPlace(t *testing.T) {
	ring := [][]int32{{0, 1}, {1, 2}, {2, 3}, {3, 0}}
	for name, c := range map[string]struct {
		sizes, used         []int64
		racks, topics, each int
		want                string // replicas and leaders
	}{
		"equal brokers":         {[]int64{100}, []int64{0}, 0, 1, 8, "map[0:4 1:4 2:4 3:4] map[0:2 1:2 2:2 3:2]"},
		"many small topics":     {[]int64{100}, []int64{0}, 0, 8, 1, "map[0:4 1:4 2:4 3:4] map[0:2 1:2 2:2 3:2]"},
		"the emptiest":          {[]int64{100}, []int64{50, 40, 20, 0}, 0, 1, 1, "map[0:0 1:0 2:1 3:1] map[0:0 1:0 2:0 3:1]"},
		"larger disks":          {[]int64{100, 200}, []int64{0}, 0, 1, 12, "map[0:4 1:8 2:4 3:8] map[0:3 1:3 2:3 3:3]"},
		"one is nearly full":    {[]int64{100}, []int64{85, 0, 0, 0}, 0, 1, 12, "map[0:0 1:8 2:8 3:8] map[0:0 1:4 2:4 3:4]"},
		"a rack is nearly full": {[]int64{100}, []int64{85, 0}, 2, 1, 8, "map[0:4 1:4 2:4 3:4] map[0:2 1:2 2:2 3:2]"},
	} {
		brokers := someBrokers(0, 4, c.racks)
		for b := range brokers {
			size, used := c.sizes[b%len(c.sizes)]*gib, c.used[b%len(c.used)]*gib
			brokers[b].Directories = AppendDirectory(nil, "", size, size-used, used, nil)
			brokers[b].Other = Load{Replicas: 10, Leads: 5, StoredBytes: used, LedBytes: used / 2}
		}
		var all []Partition
		for range c.topics {
			proposed := topicOn("a", c.each, 0, ring...)
			moves, err := Place(Cluster{Brokers: brokers, Partitions: proposed})
			if must.NoError(t, err); name == "equal brokers" && len(moves) > 0 {
				t.Errorf("Kafka's placement is changed: %v", moves)
			}
			for _, p := range apply(proposed, moves) {
				AddOther(brokers, &p)
				all = append(all, p)
			}
		}
		if counts, _, leads := loads(brokers, all); fmt.Sprint(counts, leads) != c.want {
			t.Errorf("%s: %v %v", name, counts, leads)
		}
	}
}
