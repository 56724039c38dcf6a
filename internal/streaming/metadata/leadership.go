package metadata

import "understudy/internal/streaming/cluster"

// Leadership sums up who leads the partitions of an image. Each update adjusts it for the partitions that it changes.
type Leadership struct {
	Leaderless int
	Displaced  int // partitions that their preferred replica does not lead
	// Digest is the same in images whose partitions have the same leaders and leader epochs, and otherwise almost
	// never. It is the sum of a hash of each. Tools compare those of different brokers: see cluster.DigestTag.
	Digest uint64
}

// Leadership returns the sums of all partitions.
func (i *Image) Leadership() Leadership { return i.leadership }

// count adds a partition (1), or takes it away (-1).
func (l *Leadership) count(topic string, number int32, p *Partition, sign int) {
	if p.Leader == cluster.NoBroker {
		l.Leaderless += sign
	}
	if len(p.Replicas) > 0 && p.Leader != p.Replicas[0] {
		l.Displaced += sign
	}
	hash := uint64(14695981039346656037) // FNV-1a
	for at := range len(topic) {
		hash = (hash ^ uint64(topic[at])) * 1099511628211
	}
	for _, field := range [...]int32{number, int32(p.Leader), int32(p.LeaderEpoch)} {
		hash = scramble(hash ^ uint64(uint32(field)))
	}
	l.Digest += uint64(sign) * hash
}

// scramble is the finalizer of SplitMix64. Without it, two changes could cancel each other in a sum.
func scramble(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
