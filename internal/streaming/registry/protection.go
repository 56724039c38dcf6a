package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
)

// secretPaths begin the paths of znodes that only brokers can read: they have passwords
// (ZkData.SensitiveRootPaths).
var secretPaths = []string{"/config/users", PathConfigBrokers, "/delegation_token/tokens"}

// ProtectedRoots returns the znodes that belong to the brokers, with all their descendants
// (ZkData.SecureRootPaths, and our own). Every cluster has the required ones.
func ProtectedRoots() (required, others []string) {
	return []string{"/admin", "/brokers", "/cluster", "/config", PathControllerEpoch, PathISRChanges, PathLogDirEvents},
		[]string{
			PathController, PathFeature, "/latest_producer_id_block", "/delegation_token", "/migration", pathOwn,
			"/kafka-acl", "/kafka-acl-changes", "/kafka-acl-extended", "/kafka-acl-extended-changes",
		}
}

// ProtectedACL returns the ACL of a znode that only brokers can change (ZkData.defaultAcls). Old
// consumers, which are no brokers, write below /consumers.
func ProtectedACL(path string) []jute.ACL {
	creator := jute.ACL{Perms: jute.PermAll, ID: jute.ID{Scheme: "auth"}}
	switch {
	case path == "/consumers":
		return jute.OpenACL
	case slices.ContainsFunc(secretPaths, func(secret string) bool { return strings.HasPrefix(path, secret) }):
		return []jute.ACL{creator}
	}
	return []jute.ACL{creator, jute.ReadOnlyACL[0]}
}

// FollowMigration protects or opens our own znodes if Kafka's are in that state, and reports whether they are. Apache's
// zookeeper-security-migration knows only Kafka's. Ours must not go first: some brokers may have no login yet.
func (r *Registry) FollowMigration(ctx context.Context, protect bool) (migrated bool, err error) {
	if kafkas := r.do(ctx, zkclient.GetACL(PathBrokerIDs)); kafkas.Err != nil || isProtected(kafkas.ACL) != protect {
		return false, kafkas.Err
	}
	wanted := jute.OpenACL
	if protect {
		wanted = ProtectedACL(pathOwn)
	}
	each := func(paths []string, op func(path string) zkclient.Op, then func(path string, result zkclient.Result)) {
		ops := make([]zkclient.Op, len(paths))
		for i, path := range paths {
			ops[i] = op(path)
		}
		for i, result := range r.doAll(ctx, ops) {
			if result.Err == nil {
				then(paths[i], result)
			} else if !errors.Is(result.Err, ErrNoNode) {
				err = fmt.Errorf("%v %s: %w", ops[i].Code, paths[i], result.Err)
			}
		}
	}
	for level := []string{pathOwn}; len(level) > 0; { // parents first, so that strangers add no children afterwards
		var differing, below []string
		each(level, zkclient.GetACL, func(path string, result zkclient.Result) {
			if isProtected(result.ACL) != protect {
				differing = append(differing, path)
			}
		})
		each(differing, func(path string) zkclient.Op { return zkclient.SetACL(path, wanted, AnyVersion) }, func(path string, _ zkclient.Result) {
			if path == pathOwn {
				r.logger.Info("changing the ACLs of our znodes, as those of Kafka's were changed", "path", path, "protected", protect)
			}
		})
		each(level, func(path string) zkclient.Op { return zkclient.Children(path, false) }, func(path string, result zkclient.Result) {
			for _, name := range result.Children {
				below = append(below, path+"/"+name)
			}
		})
		level = below
	}
	return true, err
}

// isProtected reports whether a client without a login can at most read.
func isProtected(acl []jute.ACL) bool {
	return !slices.ContainsFunc(acl, func(entry jute.ACL) bool { return entry.ID.Scheme == "world" && entry.Perms&^jute.PermRead != 0 })
}
