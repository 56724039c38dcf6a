package registration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"understudy/internal/platform/kafkaversion"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/interbroker"
	"understudy/internal/streaming/registry"
)

// stoppedPeerPause is how often a start looks whether the registration of a stopped broker has expired.
const stoppedPeerPause = 250 * time.Millisecond

// checkPeers returns an error if one of Apache's brokers runs next to which this one cannot work. The registration of
// a killed broker lasts until its session ends, so it waits for that. After a success it does nothing.
func (k *Keeper) checkPeers(ctx context.Context, ensemble *registry.Registry) error {
	limit := waitForExpiry(k.config.ZooKeeperSessionTimeout)
	deadline := k.runner.Now().Add(limit)
	for logged := false; !k.peersChecked; logged = true {
		stopped, err := k.findObstacle(ctx, ensemble)
		if k.peersChecked = err == nil; !stopped || k.runner.Now().After(deadline) {
			return err
		}
		if !logged {
			k.logger.Info("waiting until the registrations of Apache's stopped brokers expire", "atMost", limit)
		}
		if !background.Sleep(ctx, k.runner, stoppedPeerPause) {
			return ctx.Err()
		}
	}
	return nil
}

// findObstacle asks all of Apache's brokers. stopped means that the error is about one whose port is closed.
func (k *Keeper) findObstacle(ctx context.Context, ensemble *registry.Registry) (stopped bool, err error) {
	brokers, err := ensemble.Brokers(ctx, false)
	brokers = slices.DeleteFunc(brokers, func(b cluster.Broker) bool { return b.Ours || b.ID == k.id })
	if err != nil || len(brokers) == 0 || k.config.Describe == nil {
		return false, err
	}
	peers, errs := k.config.Describe(ctx, brokers)
	for i := range peers {
		peers[i].Ancient = peers[i].Ancient || brokers[i].Ancient
		// If this user may not see the settings, those of this file count, unless the registration contradicts them.
		if peers[i].Protocol == 0 && brokers[i].Ancient == k.config.InterBrokerProtocol.Before(kafkaversion.Features) {
			peers[i].Protocol, peers[i].MessageFormat = k.config.InterBrokerProtocol, k.config.MessageFormat
		}
	}
	var oldTopics []string
	if slices.ContainsFunc(peers, interbroker.Peer.ObeysMessageFormat) {
		oldTopics, err = topicsWith(ctx, ensemble, kafkaversion.TopicFormatKey, func(value string) bool {
			return interbroker.IsOldFormat(kafkaversion.Parse(value))
		})
		if err != nil {
			return false, err
		}
	}
	for i, peer := range peers {
		if k.peerRelease == 0 || peer.Release.Before(k.peerRelease) {
			k.peerRelease = peer.Release
		}
		if obstacle := peer.Obstacle(oldTopics); obstacle != nil {
			err = fmt.Errorf("broker %d %s, so understudy cannot run next to it: %s", brokers[i].ID, obstacle.Cause, obstacle.Way)
			if !errors.Is(errs[i], syscall.ECONNREFUSED) {
				return false, err
			}
		}
	}
	return err != nil, err
}

// Origin returns the version of Apache Kafka to which the cluster may have to return: the one in this broker's file, or
// the last one that has run next to understudy. If only the log directories show that there was one, it may be any.
func (k *Keeper) Origin(ctx context.Context) (kafkaversion.Version, error) {
	if pinned := k.config.InterBrokerProtocol; pinned != 0 {
		return pinned, nil
	}
	seen, err := k.registry.Origin(ctx)
	if k.apacheDirs {
		return cmp.Or(seen, kafkaversion.OldestPeer), err
	}
	return cmp.Or(seen, kafkaversion.Newest), err
}
