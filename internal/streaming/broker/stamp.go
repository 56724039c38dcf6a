package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// stamps keeps the broker's cluster.Stamp. The broker raises it after the cluster has changed, and when it
// stops: first in the ensemble, then on its disk. So the ensemble's is the same as the disk's, or higher by
// one. Any other difference shows that one of them went back in time.
//
// A start can leave doubts: about the ends of the logs after an unclean stop, or about the ensemble. The
// broker's registration tells them to the controller, but it ends with the process. So the stamp stays as it
// is, and no stop is recorded, until the states of the partitions show that the controller has acted. If
// the process ends before that, the next one has the same doubts.
type stamps struct {
	b      *Broker
	runner background.Runner
	// unsettled are the partitions about which the controller has not acted yet. They are known once listed
	// is set. Both belong to run, and after it to recordStop.
	unsettled []cluster.TopicPartition
	listed    bool
	// inEnsemble is the highest stamp that this process has seen there.
	inEnsemble atomic.Int64
	// outlived is set when the ensemble has lost data while this process ran.
	outlived atomic.Bool
}

// StampDelay is how long after a change of the cluster the stamp rises. Elections do not have to share
// disks with it, and many changes cost one write.
const StampDelay = time.Second

func (s *stamps) onDisk() cluster.Stamp { return s.b.logs.Directories().Stamp() }

func (s *stamps) seen() cluster.Stamp { return cluster.Stamp(s.inEnsemble.Load()) }

// compare reports, at the start, which side has lost what the other one knows.
func (s *stamps) compare(ctx context.Context) (olderEnsemble, olderDisk bool, err error) {
	ensemble, err := s.b.registry.Stamp(ctx, s.b.id)
	if err != nil {
		return false, false, err
	}
	s.inEnsemble.Store(int64(ensemble))
	dirs, disk := s.b.logs.Directories(), s.onDisk()
	switch {
	case disk == cluster.NoStamp: // a new disk, or one of Apache's broker
		if ensemble != cluster.NoStamp && len(s.b.logs.All()) == 0 {
			dirs.RaiseStamp(0) // so that the next start doubts the logs that it gets now
		}
		return false, false, nil
	case dirs.LastStop() == disk:
		return ensemble < disk, ensemble > disk, nil
	}
	return ensemble < disk, ensemble > disk+1, nil
}

// check returns errOlderEnsemble if the ensemble has lost a stamp that this process had seen there.
func (s *stamps) check(ctx context.Context, seen cluster.Stamp) error {
	found, err := s.b.registry.Stamp(ctx, s.b.id)
	if err != nil {
		return err
	}
	return lostStamp(found, seen)
}

func lostStamp(found, seen cluster.Stamp) error {
	if found < seen {
		return fmt.Errorf("%w (this broker's stamp is %d, and was %d)", errOlderEnsemble, found, seen)
	}
	return nil
}

// outrun puts the disk's stamp ahead of the ensemble's, so that the next start finds the ensemble older,
// whatever has shown it this time. A write to the ensemble may be in flight.
func (s *stamps) outrun() { s.b.logs.Directories().RaiseStamp(max(s.onDisk(), s.seen()) + 2) }

func (s *stamps) start() { s.runner.Go(s.run) }

func (s *stamps) stop() {
	s.runner.Stop()
	s.runner.Join()
}

// run raises the stamp after each change of the cluster's metadata.
func (s *stamps) run(ctx context.Context) {
	for background.Sleep(ctx, s.runner, StampDelay) {
		changed := s.b.metadata.Changed()
		if _, err := s.raise(ctx); err != nil {
			s.b.logger.Debug("cannot raise the stamp", "error", err)
		}
		s.runner.Wait(ctx, time.Time{}, changed)
	}
}

// recordStop raises the stamp, and puts it into the mark of the clean stop. Without that, the next start
// counts the stop as unclean.
func (s *stamps) recordStop(ctx context.Context) {
	s.stop()
	if s.b.Epoch() == cluster.UnknownBrokerEpoch {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	stamp, err := s.raise(ctx)
	if err != nil {
		s.b.logger.Info("the stop is not recorded in ZooKeeper; the next start treats it as unclean", "cause", err)
		return
	}
	s.b.logs.Directories().SetStop(stamp)
}

var errUnsettled = errors.New("partitions still wait for an election")

func (s *stamps) raise(ctx context.Context) (cluster.Stamp, error) {
	if s.outlived.Load() {
		return cluster.NoStamp, errOlderEnsemble
	}
	if err := s.settle(ctx); err != nil {
		return cluster.NoStamp, err
	}
	disk, seen := s.onDisk(), s.seen()
	stamp, err := s.b.registry.RaiseStamp(ctx, s.b.id, func(found cluster.Stamp) (cluster.Stamp, error) {
		if found == disk+1 { // the response to the last write was lost
			return found, lostStamp(found, seen)
		}
		return max(found, disk) + 1, lostStamp(found, seen)
	})
	if err != nil {
		return cluster.NoStamp, err
	}
	s.inEnsemble.Store(int64(stamp))
	s.b.logs.Directories().RaiseStamp(stamp)
	return stamp, nil
}

// settle returns errUnsettled until the controller has acted on this broker's registration everywhere.
func (s *stamps) settle(ctx context.Context) error {
	if !s.listed && s.b.lastStop == cluster.StopUnclean {
		image := s.b.metadata.Image()
		if !image.Complete() {
			return errUnsettled
		}
		s.unsettled, s.listed = assignedTo(image, s.b.id), true
	}
	if len(s.unsettled) == 0 {
		return nil
	}
	states, err := s.b.registry.States(ctx, s.unsettled)
	if err != nil {
		return err
	}
	s.unsettled = nil
	for i := range states {
		state := &states[i]
		suspect := slices.Contains(state.ISR, s.b.id) && (state.Leader < 0 || state.Predates(s.b.Epoch()))
		if suspect || state.LeaderEpoch.Behind(s.b.forgotten) {
			s.unsettled = append(s.unsettled, state.Partition)
		}
	}
	if len(s.unsettled) > 0 {
		return fmt.Errorf("%w, for example %v", errUnsettled, s.unsettled[0])
	}
	return nil
}

func assignedTo(image *metadata.Image, id cluster.BrokerID) (partitions []cluster.TopicPartition) {
	byName := func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) }
	for _, topic := range slices.SortedFunc(image.Topics(), byName) {
		for i, p := range topic.Partitions {
			if p != nil && slices.Contains(p.Replicas, id) {
				partitions = append(partitions, cluster.TopicPartition{Topic: topic.Name, Partition: int32(i)})
			}
		}
	}
	return partitions
}
