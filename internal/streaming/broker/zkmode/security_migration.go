package zkmode

import (
	"context"
	"errors"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/streaming/background"
)

// migrationCheck is how often a broker looks for a security migration. No watch tells of a changed ACL.
const migrationCheck = time.Second

// FollowSecurityMigration gives the znodes below /understudy the ACLs that zookeeper.set.acl asks for, as soon as Kafka's
// znodes have them. That is usually so at the start. Otherwise it continues in the background.
func (b *Broker) FollowSecurityMigration(ctx context.Context) {
	if !b.Config.ZooKeeperACLs && b.Config.ZooKeeperUser == "" && b.Config.ZooKeeperTLS == nil {
		return // without an identity, it can change no protected znode
	}
	follow := func(ctx context.Context) (done bool) {
		migrated, err := b.Registry.FollowMigration(ctx, b.Config.ZooKeeperACLs)
		if errors.Is(err, jute.NoAuth) || errors.Is(err, jute.InvalidACL) {
			b.Logger.Warn("cannot change the ACLs of our znodes", "error", err, "remedy", "run understudy tool zookeeper-security-migration as their owner")
			return true
		}
		return migrated && err == nil
	}
	if follow(ctx) {
		return
	}
	b.Runner.Go(func(ctx context.Context) {
		for background.Sleep(ctx, b.Runner, migrationCheck) && !follow(ctx) {
		}
	})
}
