package broker

import (
	"context"

	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/internal/streaming/standby"
)

// loadStandby reads whether the cluster takes writes, before the broker serves a request.
func (b *Broker) loadStandby(ctx context.Context) (err error) {
	if b.outside.OpenSource == nil {
		return nil
	}
	b.standby, err = standby.New(ctx, standby.Config{
		Broker: b.zk, ClusterID: b.ClusterID(), Dynamic: b.dynamic, Logs: b.logs, Replicas: b.replicas, Peers: b.outside.Network,
		NewRunner: b.outside.NewRunner, Open: b.outside.OpenSource, Controls: b.speaksForCluster, Lacks: b.lacksCertificate,
		Controlling: func() *registry.Registry { return b.controller.Registry() },
		SetFloor:    func(floor cluster.LeaderEpoch) { b.controller.SetStandbyFloor(floor) },
	})
	return err
}

func (b *Broker) lacksCertificate(host string) (lacks bool) {
	for _, listener := range b.config.Listeners {
		if keys := b.authenticator.Keystore(listener.Listener); keys != nil {
			if lacks = !keys.Covers(host); !lacks {
				break
			}
		}
	}
	return lacks
}
