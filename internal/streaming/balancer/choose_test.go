package balancer

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"understudy/internal/streaming/balance"
	"understudy/internal/streaming/cluster"
)

func TestChoose(t *testing.T) {
	// A broker with * is closed. A partition with ! has no leader, and one with ~ is catching up. With ?, its last
	// replica is offline. Each has 10 MiB.
	for name, c := range map[string]struct {
		brokers, partitions string
		room                map[int32]int64
		want                string
	}{
		"even":                            {"1 2", "12 21", nil, ""},
		"a new broker":                    {"1 2", "1 1", nil, "[1]>[2]"},
		"a cordoned one":                  {"1 2*", "1 1", nil, ""},
		"a replica catches up":            {"1 2", "1 1~", nil, "the lagging replicas of t-1"},
		"it never does":                   {"1 2", "1 1~", nil, "[1]>[2] replicas of t-1 do not get in sync"},
		"a disk has failed":               {"1 2 3", "12?", nil, "[1 2]>[1 3] repairs"},
		"and no broker is left":           {"1 2", "12? 1", nil, "[1]>[2] too few brokers can take a replica of t-0"},
		"a lost broker comes first":       {"1 2 4", "13 1 1 1~", nil, "[1 3]>[2 1] repairs"},
		"no broker to spare":              {"1 2", "123 1 1", nil, "[1]>[2] too few brokers can take a replica of t-0: add one"},
		"the last replica is lost":        {"1 2", "3! 31", nil, "[3 1]>[2 1] repairs there is no leader to copy t-0 from"},
		"half are down":                   {"1 2", "13 14", nil, `half of the brokers or more are down: start them, or use "understudy broker retire"`},
		"room for one of two lost":        {"1 2", "13 13", map[int32]int64{2: 15}, "[1 3]>[2 1] repairs no disk has room for a lost replica of t-1"},
		"a small broker stops no other":   {"1 2 3", "1 1 1", map[int32]int64{2: 5}, "[1]>[3] the brokers [2] have no room"},
		"no room to even out altogether ": {"1 2", "1 1 1 1", map[int32]int64{2: 15}, "[1]>[2] the brokers [2] have no room"},
	} {
		v := &view{impatient: name == "it never does"}
		for word := range strings.FieldsSeq(c.brokers) {
			broker := balance.Broker{ID: int32(word[0] - '0'), Closed: strings.HasSuffix(word, "*")}
			if room, known := c.room[broker.ID]; known {
				broker.Directories = []balance.Directory{{Room: room << 20}}
			}
			v.brokers = append(v.brokers, broker)
		}
		for i, word := range strings.Fields(c.partitions) {
			p := partition{led: !strings.HasSuffix(word, "!"), catchesUp: strings.HasSuffix(word, "~")}
			p.TopicPartition, p.Bytes = cluster.TopicPartition{Topic: "t", Partition: int32(i)}, 10<<20
			for _, digit := range strings.TrimRight(word, "!~?") {
				p.Replicas = append(p.Replicas, digit-'0')
			}
			if strings.HasSuffix(word, "?") {
				p.Offline = p.Replicas[len(p.Replicas)-1:]
			}
			v.partitions = append(v.partitions, p)
		}
		p, err := v.choose()
		var words []string
		for _, move := range p.moves {
			words = append(words, fmt.Sprint(move.From, ">", move.To))
		}
		if p.repairs {
			words = append(words, "repairs")
		} else if p.awaited != "" {
			words = append(words, p.awaited)
		}
		words = append(words, p.obstacles...)
		if got := strings.Join(words, " "); err != nil || !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: %s, %v; want %s", name, got, err, c.want)
		}
	}
}

// One broker that may only be restarting holds everything back.
func TestRestartIsNoLoss(t *testing.T) {
	began := time.Unix(0, 0)
	b := &Balancer{term: term{downSince: map[cluster.BrokerID]time.Time{1: began, 2: began.Add(time.Minute)}}}
	if b.allLost(began.Add(time.Hour), time.Hour) || !b.allLost(began.Add(time.Hour+time.Minute), time.Hour) {
		t.Error("the later broker does not decide")
	}
}

// Broker 2 has a third of a moving replica, and copies half of another one between its directories.
func TestRunningMovesKeepTheirRoom(t *testing.T) {
	a, b := cluster.TopicPartition{Topic: "a"}, cluster.TopicPartition{Topic: "b"}
	disks := storage{
		sizes:    map[cluster.TopicPartition]int64{a: 30, b: 10},
		dirs:     map[int32][]balance.Directory{2: {{Path: "x", Room: 100}, {Path: "y", Room: 200}}},
		replicas: map[replica]stored{{a, 2, false}: {"x", 10}, {b, 2, false}: {"x", 10}, {b, 2, true}: {"y", 5}},
	}
	disks.claimForMoves(map[cluster.TopicPartition]balance.Move{a: {Topic: "a", From: []int32{1}, To: []int32{2}}})
	if dirs := disks.dirs[2]; dirs[0].Room != 80 || dirs[1].Room != 195 {
		t.Errorf("%+v", dirs)
	}
}
