package tools

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
)

// When a member loses its coordinator or its session, kgo joins again, but forgets what the member has read since its
// last commit. The methods here remember that, so that the member does not print it again.

// uncommitted is the offsets between a member's last confirmed commit and the end of its output.
type uncommitted struct {
	from int64
	to   kgo.EpochOffset
}

// rejoins reports whether err is a failure of the membership that passes by itself. A member that does not commit
// would not find its place again.
func (p *Positions) rejoins(err error) bool {
	var session *kgo.ErrGroupSession
	if !p.commits || !errors.As(err, &session) {
		return false
	}
	return transient(err) || admin.IsAny(err, kerr.UnknownMemberID, kerr.IllegalGeneration)
}

// warnOfOutage warns once for each time that the member drops out, and of the records that other members print again.
func (p *Positions) warnOfOutage(warnings io.Writer, fetches kgo.Fetches) {
	p.mu.Lock()
	lines := p.forfeits
	p.forfeits = nil
	for _, failed := range fetches.Errors() {
		if p.outage == nil && p.rejoins(failed.Err) {
			lines = append(lines, fmt.Sprintf("%v; joining again", failed.Err))
			if p.assigned.IsZero() { // otherwise it has already
				p.outage = failed.Err
			}
		}
	}
	p.mu.Unlock()
	for _, line := range lines {
		fmt.Fprintln(warnings, "WARN:", line)
	}
}

// owe notes what is not committed of partitions that the member loses.
func (p *Positions) owe(member *kgo.Client, lost map[string][]int32) {
	if p.abandoned.Load() {
		return
	}
	marked, committed := member.MarkedOffsets(), member.CommittedOffsets()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.owed == nil {
		p.owed = map[cluster.TopicPartition]uncommitted{}
	}
	for topic, numbers := range lost {
		for _, number := range numbers {
			partition := cluster.TopicPartition{Topic: topic, Partition: number}
			if to, printed := marked[topic][number]; printed {
				debt, earlier := p.owed[partition]
				if !earlier {
					debt.from = committed[topic][number].Offset
				}
				p.owed[partition] = uncommitted{debt.from, to}
			}
		}
	}
}

// forfeit gives up the owed offsets of the partitions that the member has not got back.
func (p *Positions) forfeit(assigned map[string][]int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for partition, debt := range p.owed {
		if !slices.Contains(assigned[partition.Topic], partition.Partition) {
			p.forfeits = append(p.forfeits, fmt.Sprintf("partition %s: the offsets %d to %d were not committed, so another member can print them again",
				partition, debt.from, debt.to.Offset-1))
			delete(p.owed, partition)
		}
	}
}

// resumptions returns where to continue instead of the group's offsets. If those are outside of what is owed, another
// member or a reset has moved them, and they count.
func (p *Positions) resumptions(offsets map[string]map[int32]kgo.Offset) map[cluster.TopicPartition]kgo.EpochOffset {
	p.mu.Lock()
	defer p.mu.Unlock()
	starts := map[cluster.TopicPartition]kgo.EpochOffset{}
	for partition, debt := range p.owed {
		offset, assigned := offsets[partition.Topic][partition.Partition]
		if at := offset.EpochOffset().Offset; assigned && debt.from <= at && at < debt.to.Offset {
			starts[partition] = debt.to
		} else {
			delete(p.owed, partition)
		}
	}
	return starts
}

// paid notes that the offsets of partitions are committed.
func (p *Positions) paid(commits map[cluster.TopicPartition]kgo.EpochOffset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.owed, func(partition cluster.TopicPartition, _ uncommitted) bool {
		_, committed := commits[partition]
		return committed
	})
}

// checkOwed returns an error if printed records are left that the member cannot commit.
func (p *Positions) checkOwed() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.owed) > 0 || len(p.forfeits) > 0 {
		return errors.New("the member has lost its partitions")
	}
	return nil
}
