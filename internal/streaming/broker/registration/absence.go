package registration

import (
	"context"
	"slices"
	"time"

	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/health"
	"understudy/internal/streaming/journal"
)

// A new controller of Apache notices a restart only if the broker is absent when it first lists the brokers. Apache's
// broker needs seconds to return, but this one could register within milliseconds. It would then lead in its old epoch,
// or stay in sync, with a log that a power failure has shortened.

// awaitAbsenceNoticed returns when no partition relies on this broker's earlier process, or when waiting is of no use.
func (k *Keeper) awaitAbsenceNoticed(ctx context.Context) error {
	partitions, err := k.assigned(ctx)
	if err != nil {
		return err
	}
	began, retry := k.runner.Now(), background.Retry{First: 10 * time.Millisecond, Last: 200 * time.Millisecond}
	for logged := false; ; {
		states, err := k.registry.States(ctx, partitions)
		if err != nil || !slices.ContainsFunc(states, k.reliesOnSelf) {
			return err
		}
		limit, err := k.absenceLimit(ctx)
		waited := k.runner.Now().Sub(began)
		if err != nil || waited >= limit {
			return err
		}
		if !logged && waited >= time.Second {
			logged = true
			k.logger.Info("waiting until a controller has noticed that this broker has restarted", "atMost", limit)
		}
		if !background.Sleep(ctx, k.runner, retry.Next()) {
			return ctx.Err()
		}
	}
}

func (k *Keeper) reliesOnSelf(state journal.State) bool {
	return state.Leader >= 0 && slices.Contains(state.ISR, k.id)
}

// absenceLimit returns how long to wait. A controller of understudy notices every restart. But it may have died with
// this broker, and Apache's takes over when its session ends.
func (k *Keeper) absenceLimit(ctx context.Context) (time.Duration, error) {
	brokers, err := k.registry.Brokers(ctx, false)
	if err != nil {
		return 0, err
	}
	apaches := slices.DeleteFunc(brokers, func(b cluster.Broker) bool { return b.Ours })
	controller, err := k.registry.Controller(ctx, false)
	switch {
	case err != nil || len(apaches) == 0:
		return 0, err
	case slices.ContainsFunc(apaches, func(b cluster.Broker) bool { return b.ID == controller }):
		return waitForExpiry(k.config.ZooKeeperSessionTimeout), nil
	}
	return k.config.ZooKeeperSessionTimeout + health.JVMPause, nil
}

// assigned returns this broker's partitions. It leaves out topics that are being deleted, whose states stay as they are.
func (k *Keeper) assigned(ctx context.Context) (partitions []cluster.TopicPartition, err error) {
	names, err := k.registry.Topics(ctx, false)
	if err != nil {
		return nil, err
	}
	deleted, err := k.registry.TopicsMarkedDeleted(ctx)
	if err != nil {
		return nil, err
	}
	topics, err := k.registry.TopicAssignments(ctx, slices.DeleteFunc(names, func(name string) bool { return slices.Contains(deleted, name) }), false)
	for name, topic := range topics {
		for number, assignment := range topic.Partitions {
			if slices.Contains(assignment.Replicas, k.id) {
				partitions = append(partitions, cluster.TopicPartition{Topic: name, Partition: number})
			}
		}
	}
	return partitions, err
}
