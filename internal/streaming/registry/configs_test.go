package registry

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"understudy/internal/coordination/zkclient"
)

// countingStore counts operations.
type countingStore struct {
	Store
	count    int
	names    int // in listings
	inFlight int // the largest batch
}

func (s *countingStore) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	s.count++
	result := s.Store.Do(ctx, op)
	s.names += len(result.Children)
	return result
}

func (s *countingStore) DoAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result {
	s.count, s.inFlight = s.count+len(ops), max(s.inFlight, len(ops))
	return s.Store.DoAll(ctx, ops)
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
