package doctor

import (
	"context"
	"fmt"
	"slices"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
)

// checkRollback names what a migration to KRaft that was rolled back has left in the ensemble. It reads the states of
// the partitions without a leader, and those of all if there has been a migration or one is planned.
func (e *storedCluster) checkRollback(ctx context.Context, s *admin.ClusterState, forKafka4 bool) (found Findings, err error) {
	taken, err := e.HasKRaftController(ctx)
	if err != nil || taken { // while KRaft is in charge, /migration and later epochs are right
		return nil, err
	}
	migrated, err := e.HasMigrated(ctx)
	if err != nil {
		return nil, err
	}
	if migrated {
		severity := Note
		if forKafka4 {
			severity = Warning
		}
		found.add(severity, registry.PathMigration+" shows that a migration to KRaft was rolled back. Brokers start with it, but the next migration would skip the copy of the metadata.",
			"When all KRaft controllers are stopped, delete it:", e.znode+" delete "+registry.PathMigration)
	}
	later, err := e.checkEpochs(ctx, partitionsWhere(s, func(p *admin.Partition) bool {
		return migrated || forKafka4 || !slices.Contains(s.Brokers, p.Leader)
	}))
	return append(found, later...), err
}

// checkEpochs names the partitions whose state has a later epoch than /controller_epoch.
func (e *storedCluster) checkEpochs(ctx context.Context, partitions []cluster.TopicPartition) (found Findings, err error) {
	states, err := e.States(ctx, partitions)
	if err != nil || len(states) == 0 {
		return nil, err
	}
	current, err := e.LatestControllerEpoch(ctx) // after the states: an election in between raises both
	if err != nil {
		return nil, err
	}
	var ahead []string
	highest := current
	for i := range states {
		if epoch := states[i].ControllerEpoch; epoch > current {
			ahead, highest = append(ahead, states[i].Partition.String()), max(highest, epoch)
		}
	}
	if len(ahead) > 0 {
		found.add(Critical, "Partitions that cannot get a new leader, because KRaft has left a later controller epoch in their state: "+admin.Some(ahead)+".",
			"Raise the cluster's epoch, and have a controller elected. No unclean election is needed:",
			fmt.Sprintf("%s set %s %d && %s delete %s", e.znode, registry.PathControllerEpoch, highest, e.znode, registry.PathController))
	}
	return found, nil
}

// partitionsWhere returns those partitions of the cluster that meet a condition.
func partitionsWhere(s *admin.ClusterState, meets func(*admin.Partition) bool) (partitions []cluster.TopicPartition) {
	for i := range s.Topics {
		for j := range s.Topics[i].Partitions {
			if p := &s.Topics[i].Partitions[j]; meets(p) {
				partitions = append(partitions, cluster.TopicPartition{Topic: p.Topic, Partition: p.Partition})
			}
		}
	}
	return partitions
}
