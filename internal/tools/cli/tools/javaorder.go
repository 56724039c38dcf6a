package tools

import "slices"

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

func bucket(hash int32, buckets int) int {
	spread := uint32(hash) ^ uint32(hash)>>16
	return int(spread & uint32(buckets-1))
}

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
