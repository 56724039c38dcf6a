package registry

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/background"
)

// following is a follower of /config/changes, whose passes the test makes.
type following struct {
	*Changes
	t      *testing.T
	client *zkclient.Client
	events chan zkclient.Event
	store  *countingStore
	heard  []string // "" for everything
}

func follow(t *testing.T) *following {
	t.Helper()
	f := &following{t: t}
	f.client, f.events = connect(t, ensemble(t))
	f.store = &countingStore{Store: f.client}
	r := New(f.store, nil)
	must.NoError(t, r.EnsurePaths(t.Context()))
	f.Changes = r.ConfigChanges(func(_, entity string) { f.heard = append(f.heard, entity) })
	must.NoError(t, f.Skip(t.Context()))
	return f
}

func (f *following) do(ops ...zkclient.Op) {
	f.t.Helper()
	must.NoError(f.t, f.client.Do(f.t.Context(), zkclient.Multi(ops...)).Err)
}

func notification(topic string) zkclient.Op {
	return zkclient.CreateSequential(PathConfigChangePrefix, encodeConfigChange("topics/"+topic))
}

func (f *following) expect(want ...string) {
	f.t.Helper()
	must.NoError(f.t, f.CatchUp(f.t.Context()))
	if !slices.Equal(f.heard, want) {
		f.t.Errorf("heard of %q, not %q", f.heard, want)
	}
	f.heard = nil
}

func TestAChangeCostsTheSameAfterManyOthers(t *testing.T) {
	f := follow(t)
	for _, earlier := range []int{1, 3 * partMax} {
		f.do(slices.Repeat([]zkclient.Op{notification("earlier")}, earlier)...)
		f.expect(slices.Repeat([]string{"earlier"}, earlier)...)
		*f.store = countingStore{Store: f.client}
		must.NoError(t, f.watch(t.Context(), f.many.Load()))
		f.do(notification("t"))
		for len(f.wake.Ready()) > 0 {
			<-f.wake.Ready()
		}
		for len(f.wake.Ready()) == 0 {
			f.OnEvent(<-f.events)
		}
		if f.expect("t"); f.store.count != 3 || f.store.names > listedMax {
			t.Errorf("after %d changes, one takes %d requests, and lists %d names", earlier, f.store.count, f.store.names)
		}
	}
}

func TestEverythingIsReadIfANotificationIsLost(t *testing.T) {
	f := follow(t)
	for _, mishap := range []func(){
		func() { f.do(notification("deleted"), zkclient.Delete(f.path(0), AnyVersion)) },
		func() { f.do(zkclient.Create(PathConfigChanges+"/stray", nil, zkclient.Persistent)) },
		func() { f.OnEvent(zkclient.Event{}) },
		func() {
			must.NoError(t, f.registry.DeleteTree(t.Context(), nil, PathConfigChanges))
			must.NoError(t, f.registry.EnsurePaths(t.Context()))
		},
		func() { // the new parent gets as many notifications as the old one had
			must.NoError(t, f.registry.DeleteTree(t.Context(), nil, PathConfigChanges))
			if f.watch(t.Context(), false) == nil {
				t.Error("a missing parent counts as watched")
			}
			must.NoError(t, f.registry.EnsurePaths(t.Context()))
			f.do(slices.Repeat([]zkclient.Op{notification("t")}, int(f.next.Load()))...)
		},
	} {
		mishap()
		f.expect("")
		f.do(notification("next"))
		f.expect("next")
	}
}

// Run changes from the watch on the list to that on a name, and back.
func TestNoChangeWaitsForATimer(t *testing.T) {
	f := follow(t)
	f.registry.Runner = withoutTimers{f.registry.Runner}
	heard := make(chan string, 2*listedMax)
	changes := f.registry.ConfigChanges(func(_, entity string) { heard <- entity })
	must.NoError(t, changes.Skip(t.Context()))
	go changes.Run(t.Context())
	for i := range 2 * listedMax {
		if i == listedMax+10 {
			for number := range uint32(i) {
				f.do(zkclient.Delete(f.path(number), AnyVersion))
			}
		}
		f.do(notification(fmt.Sprint(i)))
		for got := ""; got != fmt.Sprint(i); {
			select {
			case event := <-f.events:
				changes.OnEvent(event)
			case got = <-heard:
			case <-time.After(time.Minute):
				t.Fatalf("never heard of change %d", i)
			}
		}
	}
}

type withoutTimers struct{ background.Runner }

func (r withoutTimers) Wait(ctx context.Context, until time.Time, wake ...<-chan struct{}) bool {
	if until.After(r.Now()) {
		until = time.Time{}
	}
	return r.Runner.Wait(ctx, until, wake...)
}

type later struct{ background.Runner }

func (later) Now() time.Time { return time.Now().Add(notificationLifetime + time.Minute) }

func TestOnlyOldNotificationsAreDeleted(t *testing.T) {
	f := follow(t)
	f.do(slices.Repeat([]zkclient.Op{notification("t")}, 3*listedMax)...)
	left := func() int32 {
		must.NoError(t, f.registry.DeleteOldNotifications(t.Context()))
		return f.client.Do(t.Context(), zkclient.Exists(PathConfigChanges, false)).Stat.NumChildren
	}
	before := f.store.count
	if count := left(); count != 3*listedMax || f.store.count-before > listedMax+4 {
		t.Errorf("%d new ones are left, after %d requests", count, f.store.count-before)
	}
	f.registry.Runner = later{f.registry.Runner}
	if count := left(); count != 0 {
		t.Errorf("%d old ones are left", count)
	}
}

func TestNotificationsOfACLs(t *testing.T) {
	id := func(patternType acl.PatternType) acl.Pattern {
		return acl.Pattern{Type: patternType, Kind: access.TransactionalIDKind, Name: "a:b"}
	}
	for _, test := range []struct {
		text     string
		want     acl.Pattern
		readable bool
	}{
		{"TRANSACTIONAL_ID:a:b", id(acl.Literal), true},
		{"TransactionalId:a:b", id(acl.Literal), true},
		{`{"version":1,"resourceType":"TRANSACTIONAL_ID","name":"a:b","patternType":"PREFIXED"}`, id(acl.Prefixed), true},
		{`{"version":1,"resourceType":"TransactionalId","name":"a:b","patternType":"PREFIXED"}`, id(acl.Prefixed), true},
		{`{"version":1,"resourceType":"TOPIC","name":"a:b","patternType":"LITERAL"}`, id(acl.Prefixed), false},
		{"TOPIC", id(acl.Literal), false},
		{"SHARE:a:b", id(acl.Literal), false},
	} {
		if got, readable := decodeACLChange([]byte(test.text), test.want.Type); readable != test.readable || readable && got != test.want {
			t.Errorf("%s: %v, %v", test.text, got, readable)
		}
	}
	if data := aclNotification(acl.Pattern{Type: acl.Literal, Kind: access.DelegationTokenKind, Name: "t"}).Data; string(data) != "DELEGATION_TOKEN:t" {
		t.Errorf("Kafka's name of a kind is not in %s", data)
	}
}

func TestLargeReadsLeaveRoomForElections(t *testing.T) {
	f := follow(t)
	must.NoError(t, f.registry.EnsureACLPaths(t.Context()))
	var znodes []zkclient.Op
	for i := range 2*partMax + 1 {
		znodes = append(znodes, zkclient.Create(fmt.Sprint("/kafka-acl/Topic/", i), []byte(`{"acls":[{}]}`), zkclient.Persistent),
			zkclient.Create(fmt.Sprint("/config/users/", i), EncodeConfig(nil), zkclient.Persistent))
	}
	f.do(znodes...)
	bindings, err := f.registry.ACLs(t.Context())
	must.NoError(t, err)
	users, err := f.registry.EntityConfigs(t.Context(), Users)
	if len(bindings)+len(users) != len(znodes) || f.store.inFlight > partMax || err != nil {
		t.Errorf("%d ACLs and %d users, with %d reads in flight: %v", len(bindings), len(users), f.store.inFlight, err)
	}
}
