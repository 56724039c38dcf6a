package console

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"understudy/internal/tools/admin"
)

// viewer asks the cluster as one user. Its pages show what the ACLs let that user see.
type viewer struct {
	cache
	// user is "" for readers who have not logged in. For them, the ensemble answers if the brokers do not.
	user     string
	ensemble *ensemble
	// A broker answers the requests of a connection in order. So that a page does not wait for a question about
	// all partitions, those have connections of their own.
	quick, bulk brokerConn
	end         context.CancelFunc
}

func newViewer(user string, ensemble *ensemble, dialer dialer) *viewer {
	alive, end := context.WithCancel(context.Background())
	v := &viewer{user: user, ensemble: ensemble, end: end}
	v.quick, v.bulk = brokerConn{dialer: dialer, alive: alive}, brokerConn{dialer: dialer, alive: alive}
	v.cache = cache{read: v.readPart, common: &ensemble.cache}
	return v
}

func (v *viewer) close() {
	v.end()
	v.quick.disconnect()
	v.bulk.disconnect()
}

// current returns the snapshot for a page: what every headline needs, and more parts.
func (v *viewer) current(ctx context.Context, more ...part) *snapshot {
	// The running brokers come first, because a change among them makes the others due.
	if v.get(ctx, brokersPart).errs[brokersPart] != nil && v.user == "" {
		v.begin(ctx, registeredPart)
	}
	first := v.get(ctx, clusterPart)
	if first.errs[clusterPart] == nil {
		more = append(slices.Clip(more), historyPart, membersPart)
		if !first.cluster.partial {
			more = append(more, rightsPart)
		}
	}
	s := v.get(ctx, more...)
	s.cluster, s.errs[clusterPart] = first.cluster, first.errs[clusterPart] // a newer one could show elections that the history lacks
	return s
}

func (v *viewer) readPart(ctx context.Context, p part) (update func(*snapshot), err error) {
	switch p {
	case addressPart:
		address, err := v.ensemble.locate(ctx)
		return func(s *snapshot) { s.address = address }, err
	case registeredPart, overviewPart, historyPart:
		return v.readZnodes(ctx, p)
	case membersPart:
		var members []admin.MemberState
		address, err := v.ensembleAddress(ctx)
		if err == nil && !errors.Is(v.get(ctx, historyPart).errs[historyPart], admin.ErrOtherCluster) {
			members = admin.GlanceAtEnsemble(ctx, address.Config)
		}
		return func(s *snapshot) { s.members = members }, err
	case brokersPart:
		brokers, err := v.readBrokers(ctx)
		return func(s *snapshot) { s.brokers = brokers; s.noteRunning(brokers.Brokers) }, err
	case clusterPart:
		cluster, err := v.readCluster(ctx)
		return func(s *snapshot) { s.cluster = cluster }, err
	}
	connection := &v.quick
	if p == healthPart || p == flowPart {
		connection = &v.bulk
	}
	client, err := v.clientOf(ctx, connection)
	if err != nil {
		return nil, err
	}
	switch p {
	case healthPart:
		health, err := readHealth(ctx, client)
		return func(s *snapshot) { s.health = health }, err
	case probePart:
		failed := v.get(ctx).brokers.Probe(ctx, client)
		return func(s *snapshot) { s.probe = s.probe.next(failed) }, nil
	case flowPart:
		flow, err := v.get(ctx, clusterPart, groupsPart).readFlow(ctx, client)
		return func(s *snapshot) { s.flow = flow }, err
	case groupsPart:
		groups, silent, err := admin.ListReachableGroups(ctx, client)
		return func(s *snapshot) { s.groups = groupListing{groups, silent} }, err
	default:
		may, err := admin.MayAlterCluster(ctx, client)
		return func(s *snapshot) { s.mayAlter = may }, err
	}
}

// client returns the connection for the questions of one page.
func (v *viewer) client(ctx context.Context) (*admin.Client, error) { return v.clientOf(ctx, &v.quick) }

// clientOf fails immediately while no broker answers: readBrokers finds out when one does again.
func (v *viewer) clientOf(ctx context.Context, l *brokerConn) (*admin.Client, error) {
	s := v.get(ctx, brokersPart)
	if err := s.errs[brokersPart]; err != nil {
		return nil, err
	}
	return l.client(ctx, s.brokers)
}

// readBrokers asks which brokers run. That costs the same in a cluster of any size.
func (v *viewer) readBrokers(ctx context.Context) (*admin.ClusterState, error) {
	client, err := v.quick.client(ctx, nil)
	if err != nil {
		return nil, err
	}
	running, err := admin.ReadTopicMetadata(ctx, client)
	if err != nil {
		v.quick.disconnect() // other brokers may be the first to return
		return nil, fmt.Errorf("no broker answers: %w", err)
	}
	_, err = v.quick.client(ctx, running)
	return running, err
}

// topics asks for the present state of some topics.
func (v *viewer) topics(ctx context.Context, names ...string) (*admin.ClusterState, error) {
	client, err := v.client(ctx)
	if err != nil {
		return nil, err
	}
	state, err := admin.ReadTopicMetadata(ctx, client, names...)
	if err == nil {
		state.Profile = v.ensemble.profile
	}
	return state, err
}
