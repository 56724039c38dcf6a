package registry

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
)

// countingStore counts operations.
type countingStore struct {
	Store
	count int
}

func (s *countingStore) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	s.count++
	return s.Store.Do(ctx, op)
}

func (s *countingStore) DoAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result {
	s.count += len(ops)
	return s.Store.DoAll(ctx, ops)
}

// A broker reads each notification of a change once, however many others still exist.
func TestConfigChangesAreReadOnce(t *testing.T) {
	client, _ := connect(t, ensemble(t))
	store := &countingStore{Store: client}
	r := New(store, nil)
	must.NoError(t, r.EnsurePaths(t.Context()))
	handled := 0
	changes := r.ConfigChanges(func(string, string) { handled++ })
	change := func() (operations int) {
		t.Helper()
		note := Op{Kind: OpCreate, Path: fmt.Sprintf("%s%010d", PathConfigChangePrefix, handled), Data: encodeConfigChange("topics/t")}
		must.NoError(t, r.Execute(t.Context(), nil, []Op{note})[0].Err)
		before := store.count
		must.NoError(t, changes.scan(t.Context()))
		return store.count - before
	}
	first := change()
	for range 50 {
		if later := change(); later > first {
			t.Fatalf("%d operations for the first change, and %d for number %d", first, later, handled)
		}
	}
	if handled != 51 {
		t.Errorf("%d changes were handled", handled)
	}
}

func replaceBy(config map[string]string) ConfigEdit {
	return func(map[string]string) (map[string]string, error) { return config, nil }
}

// toggle returns an edit that removes a key if it is set, and otherwise sets it.
func toggle(key string) ConfigEdit {
	return func(config map[string]string) (map[string]string, error) {
		if config[key] == "" {
			config[key] = "1"
		} else {
			delete(config, key)
		}
		return config, nil
	}
}

// repeatingStore loses the answer to the next write, as a connection does that breaks.
type repeatingStore struct {
	Store
	armed bool
}

func (s *repeatingStore) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	result := s.Store.Do(ctx, op)
	if s.armed && (len(op.Ops) > 0 || len(op.Data) > 0) {
		s.armed = false
		return zkclient.Result{Err: zkclient.ErrConnectionLoss}
	}
	return result
}

func TestConcurrentChangesOfAConfiguration(t *testing.T) {
	client, _ := connect(t, ensemble(t))
	store, ctx := &repeatingStore{Store: client}, t.Context()
	r := New(store, nil)
	ensured := r.EnsurePaths(ctx)
	if _, won, _, err := r.ElectController(ctx, 1, 5); !won || errors.Join(ensured, err) != nil {
		t.Fatal(won, ensured, err)
	}
	expect := func(err error, want string) {
		t.Helper()
		if config, readErr := r.EntityConfig(ctx, Users, "u"); errors.Join(err, readErr) != nil || fmt.Sprint(config) != want {
			t.Fatalf("configuration %v, want %s: %v, %v", config, want, err, readErr)
		}
	}
	// Another writer comes between the read and the write.
	for _, step := range []struct{ ours, theirs, want string }{
		{"a", "b", "map[a:1 b:1]"}, // both create the znode
		{"a", "c", "map[b:1 c:1]"}, // both change it
		{"b", "c", "map[]"},
		{"a", "", "map[a:1]"},
		{"a", "b", "map[b:1]"}, // we would delete it
		{"a", "b", "map[a:1]"}, // they delete it
	} {
		expect(r.AlterEntityConfig(ctx, Users, "u", false, func(config map[string]string) (map[string]string, error) {
			if theirs := step.theirs; theirs != "" {
				step.theirs = ""
				if err := r.AlterEntityConfig(ctx, Users, "u", false, toggle(theirs)); err != nil {
					return nil, err
				}
			}
			return toggle(step.ours)(config)
		}), step.want)
	}
	// A write that is sent twice has its effect once.
	for _, step := range [][2]string{{"a", "map[]"}, {"a", "map[a:1]"}, {"b", "map[a:1 b:1]"}} {
		store.armed = true
		expect(r.AlterEntityConfig(ctx, Users, "u", false, toggle(step[0])), step[1])
	}
	expect(r.AlterEntityConfig(ctx, Users, "u", true, toggle("a")), "map[a:1 b:1]")
}
