package registry

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// SomeBrokers returns the registrations that some brokers have, sorted.
func (r *Registry) SomeBrokers(ctx context.Context, ids []cluster.BrokerID) ([]cluster.Broker, error) {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = strconv.Itoa(int(id))
	}
	return r.readBrokers(ctx, names, false)
}

// Registrations are the registered brokers, for a caller without watches. The zero value has none.
type Registrations struct {
	Brokers []cluster.Broker // sorted; their endpoints are those of their first read
	created uint32           // how many registrations the ensemble had had before they were read
}

// RegistrationsSince reads only the brokers that are new, or that the caller knows to have returned. If the ensemble has
// had more new registrations than that explains, it reads all.
func (r *Registry) RegistrationsSince(ctx context.Context, last Registrations, returned func(cluster.BrokerID) bool) (Registrations, error) {
	parent := r.do(ctx, zkclient.Exists(PathBrokerIDs, false))
	if parent.Err != nil {
		return last, fmt.Errorf("read %s: %w", PathBrokerIDs, parent.Err)
	}
	created := childrenCreated(&parent.Stat)
	kept := slices.DeleteFunc(slices.Clone(last.Brokers), func(b cluster.Broker) bool { return returned(b.ID) })
	brokers, err := r.BrokersBesides(ctx, kept, false)
	known, explained := map[cluster.BrokerID]cluster.BrokerEpoch{}, last.created
	for i := range last.Brokers {
		known[last.Brokers[i].ID] = last.Brokers[i].Epoch
	}
	for i := range brokers {
		if epoch := brokers[i].Epoch; epoch != known[brokers[i].ID] && epoch <= cluster.BrokerEpoch(parent.Stat.Pzxid) {
			explained++
		}
	}
	if err == nil && explained != created && len(kept) > 0 {
		brokers, err = r.Brokers(ctx, false)
	}
	return Registrations{brokers, created}, err
}
