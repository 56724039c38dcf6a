package broker

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/process/config"
	"understudy/internal/streaming/background"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/registry"
)

// failing is an ensemble that fails some operations before it answers. It has the given znodes.
type failing struct {
	failures int
	nodes    map[string]string
}

func (f *failing) Session() (none zkclient.Session) { return none }

func (f *failing) Do(_ context.Context, op zkclient.Op) (result zkclient.Result) {
	data, exists := f.nodes[op.Path]
	switch {
	case f.failures > 0:
		f.failures--
		result.Err = zkclient.ErrSessionExpired
	case !exists:
		result.Err = jute.NoNode
	}
	result.Data = []byte(data)
	return result
}

func (f *failing) DoAll(ctx context.Context, ops []zkclient.Op) (results []zkclient.Result) {
	for _, op := range ops {
		results = append(results, f.Do(ctx, op))
	}
	return results
}

func (f *failing) broker() *zkmode.Broker {
	return &zkmode.Broker{
		ID: 1, Runner: background.New(), Config: &config.Broker{}, Registry: registry.New(f, nil), Logger: slog.New(slog.DiscardHandler),
	}
}

// TestSettingsOutliveAFailedRead: that the ensemble does not answer does not mean that there are no
// settings.
func TestSettingsOutliveAFailedRead(t *testing.T) {
	t.Parallel()
	store := &failing{nodes: map[string]string{
		"/config/brokers/1":         `{"version":1,"config":{"min.insync.replicas":"2"}}`,
		"/config/brokers/<default>": `{"version":1,"config":{"log.retention.ms":"7"}}`,
	}}
	d := zkmode.NewDynamicConfig(store.broker())
	must.NoError(t, d.Load(t.Context()))
	for failures := range 3 {
		store.failures = failures
		if err := d.Load(t.Context()); (err == nil) != (failures == 0) {
			t.Errorf("after %d failures: %v", failures, err)
		}
		if layers := d.Layers(); layers.Dynamic["min.insync.replicas"] != "2" || layers.DynamicDefault["log.retention.ms"] != "7" {
			t.Errorf("after %d failures, the settings are %+v", failures, layers)
		}
	}
	store.failures = 0
	delete(store.nodes, "/config/brokers/1")
	if err := d.Load(t.Context()); err != nil || len(d.Layers().Dynamic) > 0 {
		t.Errorf("deleted settings are left: %v, %v", d.Layers().Dynamic, err)
	}
}

// TestChangedSettingsAreReadAgain: a notification counts only once the broker has the new settings.
func TestChangedSettingsAreReadAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &failing{failures: 5, nodes: map[string]string{
			"/config/users": "", "/config/users/alice": `{"version":1,"config":{"producer_byte_rate":"100"}}`,
		}}
		b := New(Config{Broker: &config.Broker{ID: 1}})
		b.storedQuotas = &zkmode.Quotas{Broker: store.broker(), Meters: b.quotas.Meters}
		b.users = zkmode.NewUsers(store.broker())
		limited := func() bool {
			_, limited := b.quotas.Produced.Meter("alice", "", time.Now())
			return limited
		}
		b.configChanged(registry.Users, "alice")
		if !limited() {
			t.Fatal("the quota is missing")
		}
		store.failures = 1
		if err := b.storedQuotas.LoadAll(t.Context()); err == nil || !limited() {
			t.Errorf("after a failed read, the quota is there: %v; %v", limited(), err)
		}
		if err := b.storedQuotas.LoadAll(t.Context()); err != nil || limited() { // the listing of users is empty
			t.Errorf("a deleted quota is left: %v; %v", limited(), err)
		}
	})
}
