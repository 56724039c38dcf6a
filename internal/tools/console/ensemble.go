package console

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"understudy/internal/coordination/zkclient"
	kafka "understudy/internal/streaming/cluster"
	"understudy/internal/streaming/journal"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/admin"
)

// ensemble is the connection of all viewers to the ensemble. It has a session only while a page is in use.
type ensemble struct {
	profile string // of the console's program, for the commands in remedies
	locate  func(ctx context.Context) (admin.Ensemble, error)
	cache   commonCache
	alive   context.Context
	end     context.CancelFunc

	mu struct {
		sync.Mutex
		client *zkclient.Client
		idle   *time.Timer
		failed time.Time // the last attempt to connect
	}
}

// errNoEnsemble means that the cluster has no ensemble, or that its brokers do not name it.
var errNoEnsemble = notFound("The brokers name no coordinators. If the cluster has some, add zookeeper.connect to the profile.")

var errSilentEnsemble = &pageError{http.StatusServiceUnavailable, "The coordinators do not answer: check that a majority of them runs."}

func newEnsemble(config *Config) *ensemble {
	e := &ensemble{locate: config.Cluster.LocateEnsemble, profile: config.Cluster.Profile}
	if config.Ensemble.Servers != "" {
		e.locate = func(context.Context) (admin.Ensemble, error) { return admin.Ensemble{Config: config.Ensemble}, nil }
	}
	e.alive, e.end = context.WithCancel(context.Background())
	return e
}

// ensembleAddress returns how to connect. The last answer of the brokers holds while they are down.
func (v *viewer) ensembleAddress(ctx context.Context) (admin.Ensemble, error) {
	s := v.get(ctx, addressPart)
	if s.address.Servers == "" {
		return s.address, cmp.Or(s.errs[addressPart], errNoEnsemble)
	}
	s.address.Logger = nil // a server's log is not about its page
	return s.address, nil
}

// session returns the session with the ensemble, and begins one if there is none.
func (v *viewer) session(ctx context.Context) (*zkclient.Client, error) {
	config, err := v.ensembleAddress(ctx)
	if err != nil {
		return nil, err
	}
	e := v.ensemble
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.alive.Err() != nil {
		return nil, zkclient.ErrClosed
	}
	if e.mu.client != nil && e.mu.client.State() >= zkclient.Expired {
		e.disconnectLocked()
	}
	if time.Since(e.mu.failed) < time.Second || e.mu.client != nil && e.mu.client.State() != zkclient.Connected {
		return nil, errSilentEnsemble // each reading would wait in vain
	}
	if e.mu.client == nil {
		ctx, cancel := context.WithTimeout(e.alive, readTimeout/2)
		defer cancel()
		client, err := config.Connect(ctx)
		if errors.Is(err, admin.ErrOtherCluster) {
			return nil, err
		}
		if err != nil {
			e.mu.failed = time.Now()
			return nil, &pageError{errSilentEnsemble.status, errSilentEnsemble.text + " " + capital(err.Error())}
		}
		e.mu.client = client
		e.mu.idle = time.AfterFunc(idleTimeout, func() {
			e.mu.Lock()
			defer e.mu.Unlock()
			if e.mu.client == client {
				e.disconnectLocked()
			}
		})
	}
	e.mu.idle.Reset(idleTimeout)
	return e.mu.client, nil
}

func (e *ensemble) disconnectLocked() {
	if e.mu.client != nil {
		e.mu.idle.Stop()
		_ = e.mu.client.Close() // otherwise the session ends by its timeout
		e.mu.client = nil
	}
}

func (e *ensemble) close() {
	e.end()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.disconnectLocked()
}

func registryOf(session *zkclient.Client) *registry.Registry {
	return registry.New(session, slog.New(slog.DiscardHandler))
}

// readZnodes reads a part that needs a session.
func (v *viewer) readZnodes(ctx context.Context, p part) (update func(*snapshot), err error) {
	session, err := v.session(ctx)
	if err != nil {
		return nil, err
	}
	switch p {
	case registeredPart:
		brokers, err := registryOf(session).Brokers(ctx, false)
		return func(s *snapshot) { s.registered = brokers; s.noteRunning(brokerIDs(brokers)) }, err
	case overviewPart:
		overview, err := registryOf(session).Overview(ctx)
		return func(s *snapshot) { s.overview = overview }, err
	default:
		history, err := v.get(ctx).readHistory(ctx, session)
		return func(s *snapshot) { s.history = history }, err
	}
}

func brokerIDs(brokers []kafka.Broker) []int32 {
	ids := make([]int32, len(brokers))
	for i := range brokers {
		ids[i] = int32(brokers[i].ID)
	}
	return ids
}

// firstChange returns the oldest of the times at which partitions last changed; zero: it is not known.
func (v *viewer) firstChange(ctx context.Context, partitions []kafka.TopicPartition) time.Time {
	if v.get(ctx, historyPart).errs[historyPart] != nil { // the ensemble would keep the page waiting
		return time.Time{}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	session, err := v.session(ctx)
	if err != nil {
		return time.Time{}
	}
	states, err := registryOf(session).States(ctx, partitions)
	if err != nil || len(states) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(states, func(a, b journal.State) int { return a.ChangedAt.Compare(b.ChangedAt) }).ChangedAt
}
