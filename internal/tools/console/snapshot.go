package console

import (
	"context"
	"errors"
	"slices"
	"time"

	kafka "understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/tools/admin"
)

// snapshot is what the console knows of a cluster at one moment, for one user. Nothing in it is ever changed.
// A part keeps its last good value after an error, and is zero before its first one.
type snapshot struct {
	ensembleParts
	brokers  *admin.ClusterState // the running ones, without topics
	cluster  *clusterView
	health   *health
	probe    probe
	flow     *flow
	groups   groupListing
	mayAlter bool // whether the user may alter the cluster
	errs     [partCount]error
}

// ensembleParts are the same for all users.
type ensembleParts struct {
	address    admin.Ensemble
	registered []kafka.Broker
	overview   *journal.Overview
	history    *history
	members    []admin.MemberState

	running        []int32   // the brokers, sorted; nil: not known
	runningChanged time.Time // when a broker last came or went
}

// part names a field of a snapshot. Each is read on its own, so that a slow one delays no other.
type part int

const (
	addressPart part = iota
	registeredPart
	overviewPart
	historyPart
	membersPart
	brokersPart // the first that belongs to a user
	clusterPart
	healthPart
	probePart
	flowPart
	groupsPart
	rightsPart
	partCount

	noPart part = -1
)

// How long a part lasts, for each partition or group in it. These are to keep an open console under 1 % of a core;
// `go run ./bench console` measures that. They do not depend on how long a reading took: readings are slow when
// something has failed, which is when news matter most.
const (
	partitionTTL = 3 * time.Millisecond
	offsetTTL    = 2500 * time.Microsecond
	groupTTL     = 5 * time.Millisecond
	checkTTL     = 45 * time.Millisecond // all checks of doctor; all znodes of partitions
	waveTTL      = 15 * time.Millisecond // for each place in the journal

	minTTL = 250 * time.Millisecond
	// speedup is how many times shorter they are when a broker has just come or gone.
	speedup = 100
)

// due reports whether it is time to read a part again.
func (s *snapshot) due(p part, last *partState) bool {
	age, ttl := time.Since(last.at), minTTL
	if p == healthPart && errors.Is(last.err, context.DeadlineExceeded) {
		return age >= time.Minute // to repeat it would load a slow cluster more
	}
	if !last.known {
		return age >= time.Second
	}
	switch p {
	case addressPart:
		ttl = time.Hour
	case overviewPart:
		ttl = s.scaled(len(s.overview.States), checkTTL)
	case historyPart:
		ttl = s.scaled(journal.WavesMax, waveTTL)
	case membersPart, probePart:
		ttl = 2 * time.Second
	case clusterPart:
		if s.cluster.agreesWith(s) {
			ttl = s.scaled(s.cluster.partitions, partitionTTL)
		}
	case healthPart:
		ttl = max(5*time.Second, s.scaled(s.health.PartitionCount(), checkTTL))
	case flowPart:
		ttl = s.flow.ttl()
	case groupsPart:
		ttl = s.scaled(len(s.groups.groups), groupTTL)
	case rightsPart:
		ttl = 10 * time.Second
	}
	return age >= ttl || last.err != nil && age >= 5*time.Second
}

// scaled returns how long a part with so many items lasts. That is short after a broker has come or gone, because
// partitions then change, and doubles until it has its usual length again.
func (s *snapshot) scaled(items int, each time.Duration) time.Duration {
	usual := time.Duration(items) * each
	return max(minTTL, usual/speedup, min(usual, time.Since(s.runningChanged)/2))
}

func (s *snapshot) noteRunning(brokers []int32) {
	if s.running != nil && !slices.Equal(brokers, s.running) {
		s.runningChanged = time.Now()
	}
	s.running = append([]int32{}, brokers...)
}

// timeout is how long a reading may take. Those of all logs, offsets or znodes get more in a large cluster.
func (s *snapshot) timeout(p part) time.Duration {
	const perPartition = 250 * time.Microsecond
	if s.cluster != nil && (p == healthPart || p == flowPart || p == overviewPart) {
		return readTimeout + time.Duration(s.cluster.partitions)*perPartition
	}
	return readTimeout
}

// maxWait is how long a page waits for a part of which it has no recent value.
func (p part) maxWait() time.Duration {
	switch p {
	case healthPart, flowPart:
		return staleWait
	case historyPart, membersPart:
		return time.Second
	}
	return readTimeout
}
