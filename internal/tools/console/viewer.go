package console

import (
	"context"
	"fmt"
	"time"

	"understudy/internal/tools/admin"
)

// viewer asks the cluster as one user. Its pages show what the access control lists let that user see.
type viewer struct {
	// user is "" for readers who have not logged in. For them, the ensemble answers if the brokers do not.
	user     string
	ensemble *ensemble
	// A broker answers the requests of a connection in order. So that a page does not wait for a question about
	// all partitions, those have connections of their own.
	quick, bulk link
	end         context.CancelFunc

	liveBrokers cache[*admin.ClusterState] // the running brokers, without topics
	snapshot    cache[*clusterSnapshot]
	health      cache[*health]
	probe       cache[*probe]
	flow        cache[*flow]
	groups      cache[groupListing]
	rights      cache[bool] // whether the user may alter the cluster
}

func newViewer(user string, ensemble *ensemble, route route) *viewer {
	alive, end := context.WithCancel(context.Background())
	v := &viewer{user: user, ensemble: ensemble, quick: link{route: route, alive: alive}, bulk: link{route: route, alive: alive}, end: end}
	v.liveBrokers = cache[*admin.ClusterState]{read: v.readLiveBrokers, ttl: fixedTTL[*admin.ClusterState](minTTL), maxWait: readBound}
	v.snapshot = cache[*clusterSnapshot]{read: v.readSnapshot, ttl: v.snapshotTTL, maxWait: readBound}
	v.health = cache[*health]{read: v.readHealth, ttl: v.healthTTL, maxWait: staleWait, timeoutBackoff: time.Minute}
	v.probe = cache[*probe]{read: v.readProbe, ttl: fixedTTL[*probe](probeTTL)}
	v.flow = cache[*flow]{read: v.readFlow, ttl: (*flow).ttl, maxWait: staleWait}
	v.groups = cache[groupListing]{read: v.readGroups, ttl: v.groupsTTL, maxWait: readBound}
	v.rights = cache[bool]{read: v.readRights, ttl: fixedTTL[bool](10 * time.Second), maxWait: readBound}
	return v
}

func (v *viewer) close() {
	v.end()
	v.quick.disconnect()
	v.bulk.disconnect()
}

// client returns the connection for the questions of one page.
func (v *viewer) client(ctx context.Context) (*admin.Client, error) { return v.clientOf(ctx, &v.quick) }

// clientOf fails immediately while no broker answers: readLiveBrokers finds out when one does again.
func (v *viewer) clientOf(ctx context.Context, l *link) (*admin.Client, error) {
	running, err := v.liveBrokers.get(ctx)
	if err != nil {
		return nil, err
	}
	return l.client(ctx, running)
}

// readLiveBrokers asks which brokers run. That costs the same in a cluster of any size.
func (v *viewer) readLiveBrokers(ctx context.Context, _ *admin.ClusterState) (*admin.ClusterState, error) {
	client, err := v.quick.client(ctx, nil)
	if err != nil {
		return nil, err
	}
	running, err := admin.SurveyTopics(ctx, client)
	if err != nil {
		v.quick.disconnect() // other brokers may be the first to return
		return nil, fmt.Errorf("no broker answers: %w", err)
	}
	v.ensemble.pace.note(running.Brokers)
	_, err = v.quick.client(ctx, running)
	return running, err
}

// topics asks for the present state of some topics.
func (v *viewer) topics(ctx context.Context, names ...string) (*admin.ClusterState, error) {
	client, err := v.client(ctx)
	if err != nil {
		return nil, err
	}
	return admin.SurveyTopics(ctx, client, names...)
}

// groupListing has the groups of the brokers that answer.
type groupListing struct {
	groups []admin.ListedGroup
	silent []int32 // the other brokers
}

func (v *viewer) readGroups(ctx context.Context, _ groupListing) (listing groupListing, err error) {
	client, err := v.client(ctx)
	if err != nil {
		return listing, err
	}
	listing.groups, listing.silent, err = admin.ListReachableGroups(ctx, client)
	return listing, err
}

func (v *viewer) groupsTTL(last groupListing) time.Duration {
	return v.ensemble.pace.ttl(len(last.groups), groupsTTL)
}

func (v *viewer) readRights(ctx context.Context, _ bool) (bool, error) {
	client, err := v.client(ctx)
	if err != nil {
		return false, err
	}
	return admin.MayAlterCluster(ctx, client)
}
