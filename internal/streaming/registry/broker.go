package registry

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/cluster"
)

// EnsureChroot creates the path after the servers in a connection string, if there is one. It uses
// a client of its own, without a chroot.
func EnsureChroot(ctx context.Context, config zkclient.Config) error {
	return ensureChroot(ctx, config, func(r *Registry) *Registry { return r })
}

// CheckChroot returns the error that EnsureChroot would have. It changes nothing.
func CheckChroot(ctx context.Context, config zkclient.Config) error {
	return ensureChroot(ctx, config, (*Registry).DryRun)
}

func ensureChroot(ctx context.Context, config zkclient.Config, view func(*Registry) *Registry) error {
	servers, chroot, found := strings.Cut(config.Servers, "/")
	if !found || strings.Trim(chroot, "/") == "" {
		return nil
	}
	config.Servers, config.Resume, config.OnState, config.OnEvent = servers, nil, nil, nil
	client, err := zkclient.Connect(ctx, config)
	if err != nil {
		return fmt.Errorf("create the chroot /%s: %w", chroot, err)
	}
	defer func() { _ = client.Close() }() // the path exists already; if closing fails, the session expires
	r, path := view(New(client, config.Logger)), "/"+strings.Trim(chroot, "/")
	missing := slices.DeleteFunc(append(ancestors(path), path), func(path string) bool { // the parent of another may be protected
		return r.do(ctx, zkclient.Exists(path, false)).Err == nil
	})
	if err := r.ensure(ctx, missing); err != nil {
		return fmt.Errorf("create the chroot /%s: %w", chroot, err)
	}
	return nil
}

// EnsurePaths creates the persistent znodes that a broker needs, if they are missing.
func (r *Registry) EnsurePaths(ctx context.Context) error { return r.ensure(ctx, persistentPaths) }

// CheckPaths returns an error if this session may not make the znodes of EnsurePaths, or a registration. ZooKeeper checks
// the permission first, also for a znode that exists.
func (r *Registry) CheckPaths(ctx context.Context, id cluster.BrokerID) error {
	paths := append(slices.Clone(persistentPaths), BrokerPath(id))
	if known, err := r.KnownClusterID(ctx); known == "" && err == nil {
		paths = append(paths, PathClusterID)
	}
	return r.DryRun().ensure(ctx, paths)
}

func createError(path string, err error) error {
	if errors.Is(err, jute.NoAuth) {
		return fmt.Errorf("create %s: %w: the znodes are protected; use the JAAS file or the certificate of the other brokers", path, err)
	}
	return fmt.Errorf("create %s: %w", path, err)
}

// ensure creates those of the znodes that are missing, parents first.
func (r *Registry) ensure(ctx context.Context, paths []string) error {
	ops := make([]Op, len(paths))
	for i, path := range paths {
		ops[i] = Op{Kind: OpCreate, Path: path}
	}
	for i, result := range r.Execute(ctx, nil, ops) {
		if result.Err != nil && !errors.Is(result.Err, ErrNodeExists) {
			return createError(paths[i], result.Err)
		}
	}
	return nil
}

// ClusterID returns the cluster's id. If the cluster has none, it gets the proposal, or a random id
// if the proposal is empty.
func (r *Registry) ClusterID(ctx context.Context, proposal string) (string, error) {
	if proposal == "" {
		var random [16]byte
		if _, err := rand.Read(random[:]); err != nil {
			return "", fmt.Errorf("make a cluster id: %w", err)
		}
		proposal = base64.RawURLEncoding.EncodeToString(random[:])
	}
	for {
		id, err := r.KnownClusterID(ctx)
		if err != nil || id != "" {
			return id, err
		}
		err = r.createRecursive(ctx, PathClusterID, encodeClusterID(proposal))
		if err != nil && !errors.Is(err, ErrNodeExists) {
			return "", fmt.Errorf("create %s: %w", PathClusterID, err)
		}
	}
}

// KnownClusterID returns the cluster's id, or "" if it has none.
func (r *Registry) KnownClusterID(ctx context.Context) (string, error) {
	result := r.do(ctx, zkclient.GetData(PathClusterID, false))
	switch {
	case errors.Is(result.Err, ErrNoNode):
		return "", nil
	case result.Err != nil:
		return "", fmt.Errorf("read %s: %w", PathClusterID, result.Err)
	}
	return decodeClusterID(result.Data)
}

// GenerateBrokerID returns a new broker id. The first one is reservedMax + 1
// (reserved.broker.max.id).
func (r *Registry) GenerateBrokerID(ctx context.Context, reservedMax int32) (cluster.BrokerID, error) {
	result := r.do(ctx, zkclient.SetData(PathBrokerSequence, []byte{}, AnyVersion))
	if errors.Is(result.Err, ErrNoNode) {
		if err := r.createRecursive(ctx, PathBrokerSequence, nil); err != nil && !errors.Is(err, ErrNodeExists) {
			return cluster.NoBroker, fmt.Errorf("create %s: %w", PathBrokerSequence, err)
		}
		result = r.do(ctx, zkclient.SetData(PathBrokerSequence, []byte{}, AnyVersion))
	}
	if result.Err != nil {
		return cluster.NoBroker, fmt.Errorf("take a broker id from %s: %w", PathBrokerSequence, result.Err)
	}
	if reservedMax > math.MaxInt32-result.Stat.Version {
		return cluster.NoBroker, fmt.Errorf("reserved.broker.max.id=%d leaves no id to generate: lower it, or set broker.id", reservedMax)
	}
	return cluster.BrokerID(reservedMax + result.Stat.Version), nil
}

// Registration is what RegisterBroker needs.
type Registration struct {
	Broker cluster.Broker // its Epoch is ignored
	NowMs  int64
	// Previous are earlier sessions of this broker, from its memory or its disk. A registration
	// that belongs to one of them is deleted. Zeros are ignored.
	Previous []jute.SessionID
	// WaitForExpiry limits how long to wait while another session owns the registration. Apache's
	// broker does not wait, and exits. Here a late start is better than none.
	WaitForExpiry time.Duration
	// Runs asks the registered address whether a broker with this id runs there. It may be nil. After
	// the answer yes, RegisterBroker does not wait.
	Runs func(ctx context.Context, registered *cluster.Broker) bool
	// WhileAbsent is called once if another registered broker is Apache's, when the broker's old registration is gone. It may
	// be nil.
	WhileAbsent func(ctx context.Context) error
}

// RegisterBroker creates the broker's ephemeral znode, and returns its czxid, which is the broker
// epoch. It returns ErrNodeExists if another broker with this id runs, or if another session still
// owns the znode after WaitForExpiry.
func (r *Registry) RegisterBroker(ctx context.Context, registration Registration) (cluster.BrokerEpoch, error) {
	broker := &registration.Broker
	others, err := r.Brokers(ctx, false)
	if err != nil {
		return cluster.UnknownBrokerEpoch, err
	}
	others = slices.DeleteFunc(others, func(other cluster.Broker) bool { return other.ID == broker.ID })
	if err := CheckEndpoints(broker, others); err != nil {
		return cluster.UnknownBrokerEpoch, err
	}
	mayCreate := registration.WhileAbsent == nil || !slices.ContainsFunc(others, func(other cluster.Broker) bool { return !other.Ours })
	path := BrokerPath(broker.ID)
	data := EncodeBroker(broker, registration.NowMs)
	deadline := r.Runner.Now().Add(registration.WaitForExpiry)
	retry := background.Retry{First: 50 * time.Millisecond, Last: 200 * time.Millisecond}
	var absence Absence
	for {
		if mayCreate {
			result := r.do(ctx, zkclient.Multi(zkclient.CreateEphemeral(path, nil), zkclient.SetData(path, data, 0)))
			if result.Err == nil {
				return cluster.BrokerEpoch(result.Results[1].Stat.Czxid), nil
			}
			if !errors.Is(result.Err, ErrNodeExists) {
				return cluster.UnknownBrokerEpoch, fmt.Errorf("register broker %d: %w", broker.ID, result.Err)
			}
		}
		current := r.do(ctx, zkclient.GetData(path, false))
		if errors.Is(current.Err, ErrNoNode) {
			if !mayCreate {
				if err := registration.WhileAbsent(ctx); err != nil {
					return cluster.UnknownBrokerEpoch, fmt.Errorf("register broker %d: %w", broker.ID, err)
				}
			}
			mayCreate = true
			continue
		}
		if current.Err != nil {
			return cluster.UnknownBrokerEpoch, fmt.Errorf("register broker %d: %w", broker.ID, current.Err)
		}
		owner := current.Stat.EphemeralOwner
		switch {
		case owner == r.store.Load().Session().ID: // this call has written it, but the response was lost
			return cluster.BrokerEpoch(current.Stat.Czxid), nil
		case isPrevious(owner, registration.Previous):
			if err := r.do(ctx, zkclient.Delete(path, AnyVersion)).Err; err != nil && !errors.Is(err, ErrNoNode) {
				return cluster.UnknownBrokerEpoch, fmt.Errorf("remove the old registration of broker %d: %w", broker.ID, err)
			}
		case owner == 0:
			return cluster.UnknownBrokerEpoch, persistentError(path)
		default:
			presence, _ := r.Presence(ctx, broker.ID, cluster.BrokerEpoch(current.Stat.Czxid)) // after an error it is untold
			switch {
			case r.Runner.Now().After(deadline):
				return cluster.UnknownBrokerEpoch, takenError(broker, &current)
			case absence.Observe(presence, r.Runner.Now()) >= reconnectMax:
				err = r.EndLostSession(ctx, broker.ID)
			case registration.answers(ctx, current.Data):
				return cluster.UnknownBrokerEpoch, takenError(broker, &current)
			}
			if !retry.Failing() {
				r.logger.Info("waiting until the old registration of this broker expires", "broker", broker.ID,
					"session", fmt.Sprintf("0x%x", uint64(owner)), "atMost", registration.WaitForExpiry)
			}
			if err := cmp.Or(err, r.pause(ctx, retry.Next())); err != nil {
				return cluster.UnknownBrokerEpoch, fmt.Errorf("register broker %d: %w", broker.ID, err)
			}
		}
	}
}

// CheckRegistration returns the error of RegisterBroker if another broker has an address of this one, or its id is taken.
func (r *Registry) CheckRegistration(ctx context.Context, registration Registration) error {
	others, err := r.Brokers(ctx, false)
	if err != nil {
		return err
	}
	if err := CheckEndpoints(&registration.Broker, others); err != nil {
		return err
	}
	current := r.do(ctx, zkclient.GetData(BrokerPath(registration.Broker.ID), false))
	switch exists := current.Err == nil; {
	case exists && current.Stat.EphemeralOwner == 0:
		return persistentError(BrokerPath(registration.Broker.ID))
	case exists && registration.answers(ctx, current.Data):
		return takenError(&registration.Broker, &current)
	}
	return nil
}

func persistentError(path string) error {
	return fmt.Errorf("%s is a persistent znode, so it never expires, and the broker cannot register: "+
		"delete it with zookeeper-shell; a tool that copies znodes may have made it (%w)", path, ErrNodeExists)
}

// reconnectMax is ample time for a running broker to return to an ensemble that serves. If the owner of a registration
// has had no connection for so long, and does not answer at its address, its process has ended.
const reconnectMax = time.Second

// answers reports whether the broker of a registration runs at its address.
func (r *Registration) answers(ctx context.Context, document []byte) bool {
	registered, err := DecodeBroker(r.Broker.ID, document)
	return err == nil && r.Runs != nil && r.Runs(ctx, &registered)
}

// SetEndpoints changes the addresses in the registration that this session owns. The broker epoch stays.
func (r *Registry) SetEndpoints(ctx context.Context, id cluster.BrokerID, endpoints []cluster.Endpoint) error {
	path := BrokerPath(id)
	current := r.do(ctx, zkclient.GetData(path, false))
	if current.Err != nil {
		return fmt.Errorf("read %s: %w", path, current.Err)
	}
	if current.Stat.EphemeralOwner != r.store.Load().Session().ID {
		return fmt.Errorf("%s belongs to another session", path)
	}
	broker, err := DecodeBroker(id, current.Data)
	if err != nil {
		return err
	}
	broker.Endpoints = endpoints
	data := EncodeBroker(&broker, r.Runner.Now().UnixMilli())
	if err := r.do(ctx, zkclient.SetData(path, data, current.Stat.Version)).Err; err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// takenError says which broker has the id, and what to do.
func takenError(broker *cluster.Broker, current *zkclient.Result) error {
	other := "an unknown address"
	if registered, err := DecodeBroker(broker.ID, current.Data); err == nil {
		other = addresses(&registered)
	}
	return fmt.Errorf("another broker with broker.id=%d is running at %s, and this one would be at %s: "+
		"if this machine or its disk is a copy, give it another broker.id and empty log.dirs; if the "+
		"other one is the copy, stop it first (%s belongs to session 0x%x: %w)",
		broker.ID, other, addresses(broker), BrokerPath(broker.ID), uint64(current.Stat.EphemeralOwner), ErrNodeExists)
}

func addresses(broker *cluster.Broker) string {
	list := make([]string, len(broker.Endpoints))
	for i, endpoint := range broker.Endpoints {
		list[i] = endpoint.Address()
	}
	return strings.Join(list, ",")
}

func isPrevious(owner jute.SessionID, previous []jute.SessionID) bool {
	return owner != 0 && slices.Contains(previous, owner)
}

func (r *Registry) pause(ctx context.Context, d time.Duration) error {
	background.Sleep(ctx, r.Runner, d)
	return ctx.Err()
}

// CheckEndpoints refuses an address that another broker advertises, as Kafka does
// (KafkaServer.checkAdvertised…).
func CheckEndpoints(broker *cluster.Broker, others []cluster.Broker) error {
	for i := range others {
		for _, theirs := range others[i].Endpoints {
			for _, ours := range broker.Endpoints {
				if others[i].ID != broker.ID && ours.Host == theirs.Host && ours.Port == theirs.Port {
					return fmt.Errorf("configured end points %s:%d in advertised listeners are already registered by broker %d",
						ours.Host, ours.Port, others[i].ID)
				}
			}
		}
	}
	return nil
}

// Brokers returns all registered brokers, sorted by id. watch sets the child watch on /brokers/ids,
// and a data watch on each registration, whose endpoints can change.
// It leaves out brokers whose registration ends before it is read, and those with an unreadable
// one, which it logs.
func (r *Registry) Brokers(ctx context.Context, watch bool) ([]cluster.Broker, error) {
	return r.BrokersBesides(ctx, nil, watch)
}

// BrokersBesides is Brokers for a caller that has some registrations, whose watches have not fired. It reads only the others.
func (r *Registry) BrokersBesides(ctx context.Context, known []cluster.Broker, watch bool) ([]cluster.Broker, error) {
	listing := r.Execute(ctx, nil, []Op{{Kind: OpChildren, Path: PathBrokerIDs, Watch: watch}})[0]
	if errors.Is(listing.Err, ErrNoNode) && !watch {
		return nil, nil
	}
	if listing.Err != nil {
		return nil, fmt.Errorf("list %s: %w", PathBrokerIDs, listing.Err)
	}
	unread := map[string]bool{}
	for _, name := range listing.Children {
		unread[name] = true
	}
	var kept []cluster.Broker
	for _, b := range known {
		if name := strconv.Itoa(int(b.ID)); unread[name] {
			kept = append(kept, b)
			delete(unread, name)
		}
	}
	brokers, err := r.readBrokers(ctx, slices.DeleteFunc(listing.Children, func(name string) bool { return !unread[name] }), watch)
	if err != nil {
		return nil, err
	}
	brokers = append(brokers, kept...)
	sortBrokers(brokers)
	return brokers, nil
}

func (r *Registry) readBrokers(ctx context.Context, names []string, watch bool) ([]cluster.Broker, error) {
	ids := make([]cluster.BrokerID, 0, len(names))
	ops := make([]Op, 0, len(names))
	for _, name := range names {
		id, err := strconv.ParseInt(name, 10, 32)
		if err != nil {
			r.logger.Warn("ignoring a broker whose id is not a number", "node", name)
			continue
		}
		ids = append(ids, cluster.BrokerID(id))
		ops = append(ops, Op{Kind: OpGet, Path: BrokerPath(cluster.BrokerID(id)), Watch: watch})
	}
	out := make([]cluster.Broker, 0, len(ids))
	for i, result := range r.Execute(ctx, nil, ops) {
		if errors.Is(result.Err, ErrNoNode) {
			continue
		}
		if result.Err != nil {
			return nil, fmt.Errorf("read %s: %w", ops[i].Path, result.Err)
		}
		broker, err := BrokerFromResult(ids[i], &result)
		if err != nil {
			r.logger.Warn("ignoring an unreadable broker registration", "broker", ids[i], "error", err)
			continue
		}
		out = append(out, broker)
	}
	sortBrokers(out)
	return out, nil
}

// BrokerFromResult decodes a registration. The broker epoch is its czxid.
func BrokerFromResult(id cluster.BrokerID, result *OpResult) (cluster.Broker, error) {
	broker, err := DecodeBroker(id, result.Data)
	broker.Epoch, broker.RegisteredMs = cluster.BrokerEpoch(result.Czxid), result.CtimeMs
	return broker, err
}
