package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
)

// kraftLeftovers is what a migration to KRaft has left in the ensemble.
type kraftLeftovers struct {
	path           string                  // of a znode that shows a KRaft controller in charge; "": none
	epoch, highest cluster.ControllerEpoch // of /controller_epoch, and of the partitions' states
	ahead          []string                // partitions whose state has a later epoch than /controller_epoch
}

// readKRaft names what a migration to KRaft that was rolled back has left in the ensemble. Of the partitions' states,
// it reads those given. It finds nothing if the ensemble cannot be read, and returns why.
func readKRaft(ctx context.Context, ensemble zkclient.Config, profile string, partitions []cluster.TopicPartition) (Findings, error) {
	connecting, cancel := context.WithTimeout(ctx, admin.BrokerTimeout)
	defer cancel()
	client, err := zkclient.Connect(connecting, ensemble)
	if err != nil {
		return nil, err
	}
	defer func() { _ = client.Close() }() // otherwise the session ends by its timeout
	reading, cancel := context.WithTimeout(ctx, admin.RequestTimeout)
	defer cancel()
	left, err := readKRaftLeftovers(reading, registry.New(client, slog.New(slog.DiscardHandler)), partitions)
	if err != nil {
		return nil, err
	}
	znode := "understudy znode --zookeeper " + shellWord(ensemble.Servers)
	if profile != "" {
		znode += " --cluster " + shellWord(profile)
	}
	return left.check(znode), nil
}

func readKRaftLeftovers(ctx context.Context, r *registry.Registry, partitions []cluster.TopicPartition) (left kraftLeftovers, err error) {
	taken, err := r.HasKRaftController(ctx)
	migrated, migratedErr := r.HasMigrated(ctx)
	switch {
	case err != nil || migratedErr != nil:
		return left, cmp.Or(err, migratedErr)
	case taken:
		left.path = registry.PathController
	case migrated:
		left.path = registry.PathMigration
	}
	states, err := r.States(ctx, partitions)
	if err != nil {
		return left, err
	}
	if left.epoch, err = r.LatestControllerEpoch(ctx); err != nil { // after the states: an election in between raises both
		return left, err
	}
	for i := range states {
		if epoch := states[i].ControllerEpoch; epoch > left.epoch {
			left.ahead, left.highest = append(left.ahead, states[i].Partition.String()), max(left.highest, epoch)
		}
	}
	return left, nil
}

func (k *kraftLeftovers) check(znode string) Findings {
	var found Findings
	switch {
	case k.path != "": // while KRaft is in charge, later epochs are right
		found.add(Warning, k.path+" shows that a KRaft controller has taken this cluster over.",
			"During a migration that is right. After a rollback, when all KRaft controllers are stopped:", znode+" delete "+k.path)
	case len(k.ahead) > 0:
		found.add(Critical, "Partitions that cannot get a new leader, because KRaft has left a later controller epoch in their state: "+admin.Some(k.ahead)+".",
			"Raise the cluster's epoch, and have a controller elected. No unclean election is needed:",
			fmt.Sprintf("%s set %s %d && %s delete %s", znode, registry.PathControllerEpoch, k.highest, znode, registry.PathController))
	}
	return found
}

// CheckLeaderless is readKRaft for the partitions without a leader. Other findings name an ensemble that does not answer.
func CheckLeaderless(ctx context.Context, s *admin.ClusterState, to admin.Connection) (found Findings) {
	if partitions := partitionsWhere(s, func(p *admin.Partition) bool { return !slices.Contains(s.Brokers, p.Leader) }); len(partitions) > 0 {
		found, _ = checkKRaft(ctx, s, to, partitions)
	}
	return found
}

func checkKRaft(ctx context.Context, s *admin.ClusterState, to admin.Connection, partitions []cluster.TopicPartition) (Findings, error) {
	if errors.Is(s.ReportsErr, admin.ErrOtherCluster) {
		return nil, s.ReportsErr
	}
	ensemble, err := admin.ZooKeeperClient(to.ZooKeeper)
	if err != nil {
		return nil, err
	}
	ensemble.Servers = cmp.Or(ensemble.Servers, admin.ZooKeeperConnect(s.Settings))
	return readKRaft(ctx, ensemble, to.Profile, partitions)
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
