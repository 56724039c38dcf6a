package api

import "slices"

// merged returns the topics as Apache's broker has them after reading a request into a map. Entries
// for the same topic are joined, and topics without partitions are removed. Of several entries for
// one partition, the last one takes the place of the first. Most requests repeat nothing; merged
// returns them unchanged.
func merged[T, P any, K comparable](topics []T, parts func(*T) (K, *[]P), number func(*P) int32) []T {
	return merge(topics, false, parts, number)
}

// merge is merged. With inOrder, it joins only neighbouring entries of a topic, so that the partitions keep
// their order.
func merge[T, P any, K comparable](topics []T, inOrder bool, parts func(*T) (K, *[]P), number func(*P) int32) []T {
	if isCanonical(topics, parts, number) {
		return topics
	}
	type place struct {
		topic  K
		number int32
	}
	type position struct{ entry, index int }
	var out []T
	topicAt, partitionAt := map[K]int{}, map[place]position{}
	for i := range topics {
		key, partitions := parts(&topics[i])
		for j := range *partitions {
			partition := place{key, number(&(*partitions)[j])}
			if first, twice := partitionAt[partition]; twice {
				_, list := parts(&out[first.entry])
				(*list)[first.index] = (*partitions)[j]
				continue
			}
			at, known := topicAt[key]
			if !known || inOrder && at != len(out)-1 {
				at, out = len(out), append(out, topics[i])
				topicAt[key] = at
				_, list := parts(&out[at])
				*list = nil
			}
			_, list := parts(&out[at])
			partitionAt[partition] = position{at, len(*list)}
			*list = append(*list, (*partitions)[j])
		}
	}
	return out
}

// isCanonical reports whether no topic and no partition is repeated, and no topic is empty.
func isCanonical[T, P any, K comparable](topics []T, parts func(*T) (K, *[]P), number func(*P) int32) bool {
	var seenTopics map[K]bool
	if len(topics) > 1 {
		seenTopics = make(map[K]bool, len(topics))
	}
	for i := range topics {
		key, partitions := parts(&topics[i])
		if len(*partitions) == 0 || seenTopics[key] {
			return false
		}
		if seenTopics != nil {
			seenTopics[key] = true
		}
		if !noneTwice(*partitions, number) {
			return false
		}
	}
	return true
}

func noneTwice[P any](partitions []P, number func(*P) int32) bool {
	const few = 8
	if len(partitions) <= few {
		for i := range partitions {
			for j := range partitions[:i] {
				if number(&partitions[i]) == number(&partitions[j]) {
					return false
				}
			}
		}
		return true
	}
	seen := make(map[int32]bool, len(partitions))
	for i := range partitions {
		if seen[number(&partitions[i])] {
			return false
		}
		seen[number(&partitions[i])] = true
	}
	return true
}

// repeatsMax limits the repeated entries in requests with large responses. Apache's broker answers
// an entry as often as the request names it. This broker does the same up to repeatsMax entries,
// and answers each distinct entry of a longer request once. Otherwise a request that names the same
// group a million times would cost gigabytes.
const repeatsMax = 100

func boundRepeats[T any, K comparable](asked []T, name func(*T) K) []T {
	if len(asked) <= repeatsMax {
		return asked
	}
	return distinct(asked, name)
}

// distinct removes repeated entries.
func distinct[T any, K comparable](asked []T, name func(*T) K) []T {
	if len(asked) < 2 {
		return asked
	}
	seen := make(map[K]bool, len(asked))
	return slices.DeleteFunc(asked, func(one T) bool {
		key := name(&one)
		again := seen[key]
		seen[key] = true
		return again
	})
}

// topicKey identifies a topic in requests that have names or ids.
type topicKey struct {
	name string
	id   [16]byte
}
