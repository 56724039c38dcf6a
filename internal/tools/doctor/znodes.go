package doctor

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
)

// storedCluster is a cluster as its ensemble has it.
type storedCluster struct {
	*registry.Registry
	znode string // the command for its znodes, up to the action
}

// CheckZnodes names the znodes of a cluster that keep brokers from starting, or partitions from getting a leader.
// Other findings name an ensemble that does not answer.
func CheckZnodes(ctx context.Context, s *admin.ClusterState, to admin.Connection) Findings {
	ensemble, err := ensembleOf(s, to)
	if err != nil {
		return nil
	}
	return CheckZnodesAt(ctx, s, ensemble, to.Profile)
}

// CheckZnodesAt is CheckZnodes for a given ensemble. Of the state, it needs only the members: all brokers may be down.
func CheckZnodesAt(ctx context.Context, s *admin.ClusterState, ensemble zkclient.Config, profile string) (found Findings) {
	if slices.ContainsFunc(s.Members, func(m admin.MemberState) bool { return m.Serving }) {
		found, _ = readZnodes(ctx, s, ensemble, profile, false)
	}
	return found
}

func ensembleOf(s *admin.ClusterState, to admin.Connection) (zkclient.Config, error) {
	if errors.Is(s.ReportsErr, admin.ErrOtherCluster) {
		return zkclient.Config{}, s.ReportsErr
	}
	ensemble, err := admin.ZooKeeperClient(to.ZooKeeper)
	ensemble.Servers = cmp.Or(ensemble.Servers, admin.ZooKeeperConnect(s.Settings))
	return ensemble, err
}

// readZnodes returns an error together with the findings that it has so far.
func readZnodes(ctx context.Context, s *admin.ClusterState, ensemble zkclient.Config, profile string, forKafka4 bool) (Findings, error) {
	connecting, cancel := context.WithTimeout(ctx, admin.BrokerTimeout)
	defer cancel()
	client, err := zkclient.Connect(connecting, ensemble)
	if err != nil {
		return nil, err
	}
	defer func() { _ = client.Close() }() // otherwise the session ends by its timeout
	ctx, cancel = context.WithTimeout(ctx, admin.RequestTimeout)
	defer cancel()
	stored := &storedCluster{registry.New(client, nil), "understudy znode --zookeeper " + shellWord(ensemble.Servers)}
	if profile != "" {
		stored.znode += " --cluster " + shellWord(profile)
	}
	obstacles, obstaclesErr := stored.checkObstacles(ctx, s)
	left, err := stored.checkRollback(ctx, s, forKafka4)
	return slices.Concat(obstacles, left, stored.checkBrokers(ctx, s)), cmp.Or(obstaclesErr, err)
}
