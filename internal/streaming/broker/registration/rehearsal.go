package registration

import (
	"cmp"
	"context"

	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/commitlog"
	"understudy/internal/streaming/registry"
)

// Rehearse returns the errors that CheckBeforeLogs, Join and Register would have now; some of them are nil. ensemble is a
// registry.DryRun. The Keeper is of no use afterwards.
func (k *Keeper) Rehearse(ctx context.Context, ensemble *registry.Registry, fs vfs.FS, logs *commitlog.Rehearsal, endpoints []cluster.Endpoint) (errs []error) {
	k.id = logs.BrokerID
	obstacles, err := Obstacles(ctx, ensemble, newcomerOf(k.config, fs))
	for _, obstacle := range obstacles {
		errs = append(errs, obstacle)
	}
	errs = append(errs, err, cmp.Or(ensemble.CheckPaths(ctx, k.id), ensemble.MarkOurs(ctx, k.id)))
	stopped, err := k.findObstacle(ctx, ensemble)
	if !stopped { // otherwise the start waits until that broker's registration has expired
		errs = append(errs, err)
	}
	if k.id == cluster.NoBroker && !k.config.IDGeneration {
		errs = append(errs, errNoID)
	}
	if k.id == cluster.NoBroker && k.config.IDGeneration {
		_, err := ensemble.GenerateBrokerID(ctx, k.config.ReservedBrokerMaxID)
		errs = append(errs, err)
	}
	errs = append(errs, readTopics(ctx, ensemble, logs.Partitions()))
	clusterID, err := ensemble.KnownClusterID(ctx)
	if err == nil {
		err = logs.CheckCluster(cmp.Or(clusterID, k.config.NewClusterID, "a new one"))
	}
	registration := registry.Registration{Broker: cluster.Broker{ID: k.id, Endpoints: endpoints}}
	if !logs.InUse { // otherwise the broker that runs with this id is the one to be replaced
		registration.Runs = k.config.Runs
	}
	return append(errs, err, ensemble.CheckRegistration(ctx, registration))
}

// readTopics reads the znodes that compareWithEnsemble reads.
func readTopics(ctx context.Context, ensemble *registry.Registry, hosted []cluster.TopicPartition) error {
	names, err := ensemble.Topics(ctx, false)
	if err == nil {
		_, err = ensemble.TopicAssignments(ctx, names, false)
	}
	if err == nil {
		_, err = ensemble.States(ctx, hosted)
	}
	return err
}
