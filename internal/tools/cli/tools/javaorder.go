package tools

import (
	"cmp"
	"slices"

	"understudy/internal/streaming/cluster"
)

// Apache's tools print many lists in the order of a Java HashMap. hashOrder puts items into that
// order, so that the output can be compared with an earlier one, byte by byte. capacity is the
// initial one of the map; 16 is Java's default.
func hashOrder[T any](items []T, capacity int, hash func(T) int32) {
	buckets := 1
	for buckets < capacity {
		buckets *= 2
	}
	for len(items) > buckets*3/4 {
		buckets *= 2
	}
	slices.SortStableFunc(items, func(a, b T) int { return bucket(hash(a), buckets) - bucket(hash(b), buckets) })
}

// transactionOrder puts sorted partitions into the order of the Scala HashSet that Apache's tool fills topic by topic.
// A topic with more than four partitions only makes room for itself. Each bucket is sorted.
func transactionOrder(partitions []cluster.TopicPartition) {
	counts := map[string]int{}
	for _, tp := range partitions {
		counts[tp.Topic]++
	}
	buckets := 16
	for i, tp := range partitions {
		count := counts[tp.Topic]
		for (count+1)*4/3 > buckets {
			buckets *= 2
		}
		if count <= 4 && i+1 >= buckets*3/4 {
			buckets *= 2
		}
	}
	slices.SortStableFunc(partitions, func(a, b cluster.TopicPartition) int {
		x, y := hashPartition(a.Topic, a.Partition), hashPartition(b.Topic, b.Partition)
		return cmp.Or(bucket(x, buckets)-bucket(y, buckets), cmp.Compare(spread(x), spread(y)))
	})
}

func spread(hash int32) int32 { return hash ^ int32(uint32(hash)>>16) }

func bucket(hash int32, buckets int) int { return int(spread(hash)) & (buckets - 1) }

// hashText is Java's String.hashCode, for texts in the Basic Multilingual Plane.
func hashText(text string) int32 {
	var hash int32
	for _, r := range text {
		hash = 31*hash + r
	}
	return hash
}

// hashPartition is the hashCode of Kafka's TopicPartition.
func hashPartition(topic string, partition int32) int32 {
	return 31*(31+partition) + hashText(topic)
}
