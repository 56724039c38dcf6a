package broker

import (
	"fmt"

	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/tiering"
	"understudy/internal/streaming/tiering/archive"
)

// openArchive checks the settings of tiered storage. A store that is down does not keep the broker from starting.
func (b *Broker) openArchive() (err error) {
	if b.config.Tiering.Enabled && b.config.Archive == nil {
		b.config.Archive, err = archive.New(b.config.Tiering.Archive)
	}
	return err
}

// checkRemoteRecords keeps a broker without tiered storage from hiding the remote records of a topic that was tiered once.
func (b *Broker) checkRemoteRecords() error {
	for _, log := range b.logs.All() {
		if log.HasRemote() && !b.config.Tiering.Enabled {
			return remoteRecordsError(log.Path(), log.LocalStartOffset())
		}
	}
	return nil
}

func remoteRecordsError(folder string, localStart cluster.Offset) error {
	return fmt.Errorf("%s has its records before offset %d in tiered storage: keep its keys, or --tier, until they have expired or are deleted",
		folder, localStart)
}

// attachTier gives the replicas their tiered storage, if the broker has one.
func (b *Broker) attachTier() {
	if !b.config.Tiering.Enabled {
		return
	}
	b.tier = tiering.New(b.config.Tiering, tiering.Broker{
		Self: b.id, Archive: b.config.Archive, Logs: b.logs, Replicas: b.replicas, Metadata: b.metadata, Peers: b.outside.Network,
		Runner: b.outside.NewRunner(), UUID: b.outside.UUID, Logger: b.logger, InitialDelay: b.config.LogPeriods.InitialDelay,
		ClusterID: b.ClusterID(), Ensemble: b.registry,
		MetadataSize: zkmode.AwaitSizeOf(b.zk, cluster.RemoteMetadataTopic),
	})
	b.replicas.SetTier(b.tier)
}

func (b *Broker) startTier(topics *zkmode.AutoCreator) {
	if b.tier == nil {
		return
	}
	b.tier.Start(func(done func(error)) {
		topics.Create([]string{cluster.RemoteMetadataTopic}, nil, func(errs map[string]error) { done(errs[cluster.RemoteMetadataTopic]) })
	})
}
