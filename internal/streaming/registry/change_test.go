package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
)

// intercepted passes each operation to a function.
type intercepted struct {
	Store
	do func(op zkclient.Op) zkclient.Result
}

func (s intercepted) Do(_ context.Context, op zkclient.Op) zkclient.Result { return s.do(op) }

func (s intercepted) DoAll(_ context.Context, ops []zkclient.Op) (results []zkclient.Result) {
	for _, op := range ops {
		results = append(results, s.do(op))
	}
	return results
}

// changesTest is a cluster with a controller and the topic "t".
type changesTest struct {
	*Registry
	t      *testing.T
	client *zkclient.Client
	fence  Fence
}

func newChangesTest(t *testing.T) *changesTest {
	client, _ := connect(t, ensemble(t))
	c, ctx := &changesTest{Registry: New(client, nil), t: t, client: client}, t.Context()
	must.NoError(t, errors.Join(c.EnsurePaths(ctx), c.EnsureACLPaths(ctx), c.EnsureTokenPaths(ctx)))
	var err error
	c.fence, _, _, err = c.ElectController(ctx, 1, 0)
	must.NoError(t, errors.Join(err, createTopic(ctx, c.Registry, "t"), c.CreateToken(ctx, &access.Token{ID: "token", Owner: access.Anonymous})))
	return c
}

func createTopic(ctx context.Context, r *Registry, name string) error {
	assignment := TopicAssignment{ID: NewTopicID(), Partitions: map[int32]Assignment{0: {Replicas: ids(1)}}}
	return r.CreateTopics(ctx, []NewTopic{{Name: name, Assignment: assignment}})[0]
}

// through returns the registry of another broker, whose operations go through a function.
func (c *changesTest) through(do func(op zkclient.Op) zkclient.Result) *Registry {
	return New(intercepted{c.client, do}, nil)
}

// withhold makes a change whose transaction times out on its way, and returns that.
func (c *changesTest) withhold(change func(*Registry) error) (late zkclient.Op) {
	c.t.Helper()
	err := change(c.through(func(op zkclient.Op) zkclient.Result {
		if op.Code != jute.OpMulti {
			return c.client.Do(c.t.Context(), op)
		}
		late = op
		return zkclient.Result{Err: context.DeadlineExceeded}
	}))
	if !errors.Is(err, context.DeadlineExceeded) {
		c.t.Fatalf("a change without an answer: %v", err)
	}
	return late
}

// recreate deletes "t" as a controller does, and creates it again.
func (c *changesTest) recreate(r *Registry) error {
	ctx := c.t.Context()
	must.NoError(c.t, r.DeleteTree(ctx, &c.fence, TopicPath("t"), TopicConfigPath("t"), DeleteTopicPath("t")))
	must.NoError(c.t, r.Execute(ctx, &c.fence, []Op{NextTopicGeneration()})[0].Err)
	return createTopic(ctx, r, "t")
}

type action = func(*Registry) error

func setRights(names ...string) action {
	return func(r *Registry) error {
		return r.ChangeACL(context.Background(), acl.Pattern{Type: acl.Literal, Kind: access.TopicKind, Name: "t"}, func([]acl.Entry) (entries []acl.Entry) {
			for _, name := range names {
				entries = append(entries, acl.Entry{Principal: "User:" + name, Host: acl.Wildcard, Operation: access.Read})
			}
			return entries
		})
	}
}

func setConfig(kind, entity string, keys ...string) action {
	config := map[string]string{}
	for _, key := range keys {
		config[key] = "1"
	}
	return func(r *Registry) error {
		return r.AlterEntityConfig(context.Background(), kind, entity, false, replaceBy(config))
	}
}

func setExpiry(ms int64) action {
	return func(r *Registry) error {
		return r.AlterToken(context.Background(), "token", func(token *access.Token) (bool, error) {
			token.ExpiryMs = ms
			return true, nil
		})
	}
}

func growTopic(r *Registry) error {
	return r.AlterTopicAssignment(context.Background(), "t", func(a *TopicAssignment) error {
		a.Partitions[int32(len(a.Partitions))] = Assignment{Replicas: ids(1)}
		return nil
	})
}

func markTopic(r *Registry) error { return r.MarkTopicsDeleted(context.Background(), []string{"t"})[0] }

func TestLateWriteUndoesNoAcknowledgedChange(t *testing.T) {
	c := newChangesTest(t)
	void := func(r *Registry) error { return r.VoidPendingACLs(t.Context()) }
	client := ClientOfUser("u", "c")
	for _, test := range []struct {
		name         string
		late         action
		acknowledged []action
	}{
		{"a grant, and a revocation that finds nothing", setRights("a"), []action{setRights()}},
		{"a grant, and a deletion by a filter", setRights("a"), []action{void}},
		{"a grant, and the same rights as before", setRights("a"), []action{setRights("b"), setRights("b")}},
		{"a grant, and a list that is created again", setRights("a", "b"), []action{setRights(), setRights("c"), setRights("d")}},
		{"a quota, and its removal", setConfig(Clients, "c", "rate"), []action{setConfig(Clients, "c")}},
		{"a quota of a user's client, and its removal", setConfig(Users, client, "rate"), []action{setConfig(Users, client)}},
		{"a setting, and a topic that is created again", setConfig("topics", "t", "retention.ms"), []action{c.recreate}},
		{"partitions, and a topic that is created again", growTopic, []action{c.recreate}},
		{"partitions, and others", growTopic, []action{growTopic}},
		{"a deletion, and a topic that is created again", markTopic, []action{c.recreate}},
		{"a renewal, and an earlier expiry", setExpiry(9), []action{setExpiry(1)}},
	} {
		late := c.withhold(test.late)
		for _, change := range test.acknowledged {
			must.NoError(t, change(c.Registry))
		}
		if err := c.client.Do(t.Context(), late).Err; !isConflict(err) {
			t.Errorf("%s: the late write has the result %v", test.name, err)
		}
	}
	must.NoError(t, c.client.Do(t.Context(), c.withhold(setRights("e"))).Err)
}

// The reads miss a znode until the session has written, as at a member that lags.
func TestStaleReadMakesNoChangeNeedless(t *testing.T) {
	c := newChangesTest(t)
	for path, changes := range map[string][2]action{
		"/kafka-acl/Topic/t": {setRights("a"), setRights()},
		"/config/clients/c":  {setConfig(Clients, "c", "rate"), setConfig(Clients, "c")},
	} {
		must.NoError(t, changes[0](c.Registry))
		lags := true
		must.NoError(t, changes[1](c.through(func(op zkclient.Op) zkclient.Result {
			if lags = lags && !isWrite(&op); lags && op.Path == path {
				return zkclient.Result{Err: ErrNoNode}
			}
			return c.client.Do(t.Context(), op)
		})))
		if err := c.client.Do(t.Context(), zkclient.Exists(path, false)).Err; !errors.Is(err, ErrNoNode) {
			t.Errorf("%s is left: %v", path, err)
		}
	}
}

// A broker may die after any write.
func TestChangeAndNotificationAreOneWrite(t *testing.T) {
	c := newChangesTest(t)
	for parent, change := range map[string]action{pathACLChanges: setRights("a"), PathConfigChanges: setConfig(Users, "u", "key"), pathTokenChanges: setExpiry(1)} {
		notifications := func() int32 { return c.client.Do(t.Context(), zkclient.Exists(parent, false)).Stat.NumChildren }
		before := notifications()
		must.NoError(t, c.client.Do(t.Context(), c.withhold(change)).Err)
		if added := notifications() - before; added != 1 {
			t.Errorf("%d notifications in %s", added, parent)
		}
	}
}

func TestChangeWhoseAnswerIsLostCountsOnce(t *testing.T) {
	c := newChangesTest(t)
	losing := func(meanwhile action) *Registry {
		lost := false
		return c.through(func(op zkclient.Op) zkclient.Result {
			result := c.client.Do(t.Context(), op)
			if op.Code != jute.OpMulti || lost {
				return result
			}
			lost = true
			must.NoError(t, meanwhile(c.Registry))
			return zkclient.Result{Err: zkclient.ErrConnectionLoss}
		})
	}
	must.NoError(t, growTopic(losing(func(*Registry) error { return nil })))
	if found, err := c.TopicAssignments(t.Context(), []string{"t"}, false); len(found["t"].Partitions) != 2 || err != nil {
		t.Errorf("grown to %v, %v", found, err)
	}
	must.NoError(t, markTopic(losing(c.recreate)))
	if marked, err := c.TopicsMarkedDeleted(t.Context()); len(marked) > 0 || err != nil {
		t.Errorf("the next topic is marked: %v, %v", marked, err)
	}
}

func TestReplacedControllerChangesNothing(t *testing.T) {
	c, ctx := newChangesTest(t), t.Context()
	changes := []action{
		setRights("a"), setConfig(Users, "u", "key"), setExpiry(1), growTopic, markTopic,
		func(r *Registry) error { return createTopic(ctx, r, NewTopicID().String()) },
		func(r *Registry) error { return r.SetBalancerLimits(ctx, []Limit{{Kind: "topics"}}) },
	}
	next, _, _, err := c.DeposeController(ctx, 2, 0, c.fence)
	must.NoError(t, err)
	for i, change := range changes {
		if err := change(c.Fenced(c.fence)); !errors.Is(err, ErrControllerMoved) {
			t.Errorf("change %d of the old controller: %v", i, err)
		}
		must.NoError(t, change(c.Fenced(next)))
	}
}

// Each deletion makes the others fail that are in flight.
func TestManyConcurrentChanges(t *testing.T) {
	c := newChangesTest(t)
	const changers = 50
	var writes atomic.Int64
	r := c.through(func(op zkclient.Op) zkclient.Result {
		if isWrite(&op) {
			writes.Add(1)
		}
		return c.client.Do(t.Context(), op)
	})
	errs := make([]error, changers)
	var running sync.WaitGroup
	for i := range errs {
		running.Go(func() { errs[i] = setConfig(Clients, fmt.Sprint(i))(r) })
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil || writes.Load() > 3*changers {
		t.Errorf("%d writes, %v", writes.Load(), err)
	}
}

func TestDeletionsThroughAFasterBrokerStarveNoChange(t *testing.T) {
	c := newChangesTest(t)
	for name, changes := range map[string][2]action{
		"a right": {setRights("a"), func(r *Registry) error { return r.VoidPendingACLs(t.Context()) }},
		"a quota": {setConfig(Clients, "c", "rate"), setConfig(Clients, "other")},
	} {
		attempts := 0
		must.NoError(t, changes[0](c.through(func(op zkclient.Op) zkclient.Result {
			if op.Code == jute.OpMulti {
				if attempts++; attempts > generationTries+1 {
					t.Fatalf("%s needs more than %d attempts", name, attempts-1)
				}
				must.NoError(t, changes[1](c.Registry))
			}
			return c.client.Do(t.Context(), op)
		})))
	}
}

func TestRequestsShareASyncThatBeganAfterThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var sent []jute.OpCode
		answer := make(chan struct{})
		r := New(intercepted{do: func(op zkclient.Op) zkclient.Result {
			if op.Code == jute.OpSync {
				<-answer
			}
			mu.Lock()
			defer mu.Unlock()
			sent = append(sent, op.Code)
			return zkclient.Result{}
		}}, nil)
		request := func() {
			view := r.Synced()
			view.Execute(t.Context(), nil, []Op{{Kind: OpGet}})
			view.Execute(t.Context(), nil, []Op{{Kind: OpGet}})
		}
		for range 4 {
			go request()
			synctest.Wait()
		}
		for _, reads := range []int{2, 6} {
			answer <- struct{}{}
			synctest.Wait()
			if want := append([]jute.OpCode{jute.OpSync}, slices.Repeat([]jute.OpCode{jute.OpGetData}, reads)...); !slices.Equal(sent, want) {
				t.Errorf("sent %v, want %v", sent, want)
			}
			sent = nil
		}
	})
}
