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

// ensemble reads what only the ensemble knows, for all viewers: elections, registrations and znodes. It has a
// session only while a page is in use.
type ensemble struct {
	pace       pace
	config     cache[admin.Ensemble]
	registered cache[[]kafka.Broker]
	overview   cache[*journal.Overview]
	history    cache[*history]
	members    cache[[]admin.MemberState]
	alive      context.Context
	end        context.CancelFunc

	mu struct {
		sync.Mutex
		client *zkclient.Client
		idle   *time.Timer
		failed time.Time // the last attempt to connect
	}
}

// errNoEnsemble means that the cluster has no ensemble, or that its brokers do not name it.
var errNoEnsemble = missing("The brokers name no coordinators. If the cluster has some, add zookeeper.connect to the profile.")

var errSilentEnsemble = &problem{http.StatusServiceUnavailable, "The coordinators do not answer: check that a majority of them runs."}

func newEnsemble(find func(ctx context.Context) (admin.Ensemble, error)) *ensemble {
	e := &ensemble{}
	e.alive, e.end = context.WithCancel(context.Background())
	e.config = cache[admin.Ensemble]{ttl: fixedTTL[admin.Ensemble](time.Hour), maxWait: readBound,
		read: func(ctx context.Context, _ admin.Ensemble) (admin.Ensemble, error) { return find(ctx) }}
	e.registered = cache[[]kafka.Broker]{read: e.readRegistered, ttl: fixedTTL[[]kafka.Broker](minTTL), maxWait: readBound}
	e.overview = cache[*journal.Overview]{read: e.readOverview, maxWait: readBound,
		ttl: func(last *journal.Overview) time.Duration { return e.pace.ttl(len(last.States), thoroughTTL) }}
	e.history = cache[*history]{read: e.readHistory, maxWait: time.Second,
		ttl: func(*history) time.Duration { return e.pace.ttl(journal.WavesMax, waveTTL) }}
	e.members = cache[[]admin.MemberState]{read: e.readMembers, ttl: fixedTTL[[]admin.MemberState](2 * time.Second), maxWait: time.Second}
	return e
}

// address returns how to connect. The last answer of the brokers holds while they are down.
func (e *ensemble) address(ctx context.Context) (admin.Ensemble, error) {
	config, err := e.config.get(ctx)
	if config.Servers == "" {
		return config, cmp.Or(err, errNoEnsemble)
	}
	config.Logger = nil // a server's log is not about its page
	return config, nil
}

// connect returns the session, and begins one if there is none.
func (e *ensemble) connect(ctx context.Context) (*zkclient.Client, error) {
	config, err := e.address(ctx)
	if err != nil {
		return nil, err
	}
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
		ctx, cancel := context.WithTimeout(e.alive, readBound/2)
		defer cancel()
		client, err := config.Connect(ctx)
		if errors.Is(err, admin.ErrOtherCluster) {
			return nil, err
		}
		if err != nil {
			e.mu.failed = time.Now()
			return nil, &problem{errSilentEnsemble.status, errSilentEnsemble.text + " " + capital(err.Error())}
		}
		e.mu.client = client
		e.mu.idle = time.AfterFunc(idleAfter, func() {
			e.mu.Lock()
			defer e.mu.Unlock()
			if e.mu.client == client {
				e.disconnectLocked()
			}
		})
	}
	e.mu.idle.Reset(idleAfter)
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

func (e *ensemble) registry(ctx context.Context) (*registry.Registry, error) {
	client, err := e.connect(ctx)
	if err != nil {
		return nil, err
	}
	return registry.New(client, slog.New(slog.DiscardHandler)), nil
}

func (e *ensemble) readRegistered(ctx context.Context, _ []kafka.Broker) ([]kafka.Broker, error) {
	reg, err := e.registry(ctx)
	if err != nil {
		return nil, err
	}
	brokers, err := reg.Brokers(ctx, false)
	if err != nil {
		return nil, err
	}
	ids := make([]int32, len(brokers))
	for i := range brokers {
		ids[i] = int32(brokers[i].ID)
	}
	e.pace.note(ids)
	return brokers, nil
}

func (e *ensemble) readOverview(ctx context.Context, _ *journal.Overview) (*journal.Overview, error) {
	reg, err := e.registry(ctx)
	if err != nil {
		return nil, err
	}
	return reg.Overview(ctx)
}

func (e *ensemble) readMembers(ctx context.Context, _ []admin.MemberState) ([]admin.MemberState, error) {
	config, err := e.address(ctx)
	if err != nil {
		return nil, err
	}
	if _, err := e.history.peek(); errors.Is(err, admin.ErrOtherCluster) {
		return nil, nil
	}
	return admin.GlanceAtEnsemble(ctx, config.Config), nil
}

// firstChange returns the oldest of the times at which partitions last changed; zero: it is not known.
func (e *ensemble) firstChange(ctx context.Context, partitions []kafka.TopicPartition) time.Time {
	if _, err := e.history.get(ctx); err != nil { // the ensemble would keep the snapshot waiting
		return time.Time{}
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	reg, err := e.registry(ctx)
	if err != nil {
		return time.Time{}
	}
	states, err := reg.States(ctx, partitions)
	if err != nil || len(states) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(states, func(a, b journal.State) int { return a.ChangedAt.Compare(b.ChangedAt) }).ChangedAt
}
