package balance

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// MovesTogether is the number of partitions that move at a time. A partition needs the space of its old and its new
// replicas while it moves.
const MovesTogether = 200

// Kafka's settings that limit the traffic of moves: rates in bytes per second for each broker, and lists of
// PARTITION:BROKER for each topic.
const (
	LeaderRate       = "leader.replication.throttled.rate"
	FollowerRate     = "follower.replication.throttled.rate"
	LeaderReplicas   = "leader.replication.throttled.replicas"
	FollowerReplicas = "follower.replication.throttled.replicas"
)

// Rates returns the settings of a broker for a limit.
func Rates(bytesPerSecond int64) map[string]string {
	text := strconv.FormatInt(bytesPerSecond, 10)
	return map[string]string{LeaderRate: text, FollowerRate: text}
}

// Throttled returns the settings by topic with which the rates apply to moves, and the brokers that take part.
func Throttled(moves []Move) (topics map[string]map[string]string, brokers []int32) {
	lists := map[[2]string][]string{} // by topic and key
	for _, move := range moves {
		add := func(key string, ids []int32) {
			list := lists[[2]string{move.Topic, key}]
			for _, id := range ids {
				list = append(list, fmt.Sprintf("%d:%d", move.Partition, id))
			}
			lists[[2]string{move.Topic, key}], brokers = list, append(brokers, ids...)
		}
		add(LeaderReplicas, move.From)
		add(FollowerReplicas, move.Added())
	}
	topics = map[string]map[string]string{}
	for of, list := range lists { // any order: it fills a map
		if topics[of[0]] == nil {
			topics[of[0]] = map[string]string{}
		}
		slices.Sort(list)
		topics[of[0]][of[1]] = strings.Join(slices.Compact(list), ",")
	}
	slices.Sort(brokers)
	return topics, slices.Compact(brokers)
}

// LimitRule says when moves get closer to their end. Kafka's leaders charge all followers of a listed partition to the rate.
const LimitRule = "must be above what producers write to the moving partitions, times their followers, old and new"

// AtMost reports whether a setting is a rate that is not above another.
func AtMost(setting string, rate int64) bool {
	value, err := strconv.ParseInt(strings.TrimSpace(setting), 10, 64)
	return err == nil && value <= rate
}

// AllReplicas is the list of replicas that has every entry.
const AllReplicas = "*"

// Entries splits a list of replicas.
func Entries(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// ListWithout returns a list of replicas without the entries of another.
func ListWithout(list, other string) string {
	has := map[string]bool{}
	for _, entry := range Entries(other) {
		has[entry] = true
	}
	return strings.Join(slices.DeleteFunc(Entries(list), func(entry string) bool { return has[entry] || has[AllReplicas] }), ",")
}

// ListWith returns a list of replicas with the entries of another.
func ListWith(list, other string) string {
	return strings.Join(Entries(list+","+ListWithout(other, list)), ",")
}
