package registry

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/member"
	"understudy/internal/coordination/member/membertest"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/cluster"
)

// ensemble returns a connection string. It names the ensemble in UNDERSTUDY_TEST_ZOOKEEPER, for
// example Apache's, with a chroot for this test. Without that it starts an ensemble in this
// process.
func ensemble(t *testing.T) string {
	t.Helper()
	if servers := os.Getenv("UNDERSTUDY_TEST_ZOOKEEPER"); servers != "" {
		return servers + "/" + strings.ReplaceAll(t.Name(), "/", "-") + strconv.FormatInt(time.Now().UnixNano(), 36)
	}
	return membertest.Start(t, member.Config{}).Addr()
}

// connect returns a client, and a channel with its watch events.
func connect(t *testing.T, servers string) (*zkclient.Client, chan zkclient.Event) {
	t.Helper()
	events := make(chan zkclient.Event, 100)
	config := zkclient.Config{Servers: servers, SessionTimeout: 10 * time.Second, OnEvent: func(e zkclient.Event) { events <- e }}
	must.NoError(t, EnsureChroot(t.Context(), config))
	client, err := zkclient.Connect(t.Context(), config)
	must.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client, events
}

func await(t *testing.T, events chan zkclient.Event, path string) {
	t.Helper()
	for {
		select {
		case event := <-events:
			if event.Path == path {
				return
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("no event on %s", path)
		}
	}
}

func testBroker(id cluster.BrokerID) cluster.Broker {
	return cluster.Broker{ID: id, Endpoints: []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: "127.0.0.1", Port: 9000 + int32(id)}}}
}

func TestRegistryOnAnEnsemble(t *testing.T) {
	ctx := t.Context()
	servers := ensemble(t)
	client, events := connect(t, servers)
	r := New(client, nil)
	must.NoError(t, r.EnsurePaths(ctx))
	if err := r.EnsurePaths(ctx); err != nil {
		t.Fatal("again: ", err)
	}
	clusterID, err := r.ClusterID(ctx, "")
	if err != nil || len(clusterID) != 22 {
		t.Fatalf("cluster id %q, %v", clusterID, err)
	}
	if again, err := r.ClusterID(ctx, "another"); again != clusterID || err != nil {
		t.Fatalf("cluster id again %q, %v", again, err)
	}
	if id, err := r.GenerateBrokerID(ctx, 1000); id != 1001 || err != nil {
		t.Fatalf("generated broker id %d, %v", id, err)
	}

	t.Run("brokers", func(t *testing.T) { testBrokers(t, r, events) })
	t.Run("controller", func(t *testing.T) { testController(t, r, servers, events) })
	t.Run("deposing a dead controller", func(t *testing.T) { testDeposing(t, servers) })
	t.Run("topics", func(t *testing.T) { testTopics(t, r) })
	t.Run("configuration", func(t *testing.T) { testConfigs(t, r) })
	t.Run("entities with quotas", func(t *testing.T) { testEntities(t, r) })
	t.Run("coming back", func(t *testing.T) { testComingBack(t, servers) })
}

func testBrokers(t *testing.T, r *Registry, events chan zkclient.Event) {
	ctx := t.Context()
	if _, err := r.Brokers(ctx, true); err != nil {
		t.Fatal(err)
	}
	epoch, err := r.RegisterBroker(ctx, Registration{Broker: testBroker(1), NowMs: 1})
	if err != nil || epoch <= 0 {
		t.Fatalf("epoch %d, %v", epoch, err)
	}
	await(t, events, PathBrokerIDs)
	if again, err := r.RegisterBroker(ctx, Registration{Broker: testBroker(1), NowMs: 2}); again != epoch || err != nil {
		t.Errorf("registered again: %d, %v", again, err)
	}
	node := r.Execute(ctx, nil, []Op{{Kind: OpGet, Path: BrokerPath(1)}})[0]
	if node.Version != 1 || node.Owner == 0 {
		t.Errorf("node %+v: not as Kafka's two-operation registration leaves it", node)
	}
	brokers, err := r.Brokers(ctx, false)
	if err != nil || len(brokers) != 1 || brokers[0].Epoch != epoch || !slices.Equal(brokers[0].Endpoints, testBroker(1).Endpoints) {
		t.Errorf("brokers %+v, %v", brokers, err)
	}
	taken := testBroker(1)
	taken.ID = 2
	if _, err := r.RegisterBroker(ctx, Registration{Broker: taken}); err == nil || !strings.Contains(err.Error(), "already registered by broker 1") {
		t.Errorf("an address taken: %v", err)
	}
}

func testController(t *testing.T, r *Registry, servers string, events chan zkclient.Event) {
	ctx := t.Context()
	fence, won, _, err := r.ElectController(ctx, 1, 5)
	if err != nil || !won || fence.Epoch != 1 || fence.Version != 1 {
		t.Fatalf("fence %+v, won %v, %v", fence, won, err)
	}
	client, _ := connect(t, servers)
	other := New(client, nil)
	if _, won, current, err := other.ElectController(ctx, 2, 5); won || current != 1 || err != nil {
		t.Fatalf("elected twice: %v, current %d, %v", won, current, err)
	}
	set := []Op{{Kind: OpSet, Path: PathISRChanges, Data: []byte("x"), Version: AnyVersion}}
	if result := r.Execute(ctx, &fence, set)[0]; result.Err != nil || result.Version != 1 {
		t.Fatalf("fenced write: %+v", result)
	}
	for _, op := range []Op{
		{Kind: OpSet, Path: PathISRChanges, Version: 0}, {Kind: OpSet, Path: "/missing", Version: AnyVersion},
		{Kind: OpCreate, Path: PathISRChanges}, {Kind: OpDelete, Path: PathBrokers, Version: AnyVersion},
	} {
		result := r.Execute(ctx, &fence, []Op{op})[0]
		if result.Err == nil || errors.Is(result.Err, ErrControllerMoved) {
			t.Errorf("%v: %v", &op, result.Err)
		}
	}
	// The operator deletes /controller. Another broker wins, and the first one is fenced.
	if _, err := r.Controller(ctx, true); err != nil {
		t.Fatal(err)
	}
	must.NoError(t, r.ResignController(ctx, fence))
	await(t, events, PathController)
	next, won, _, err := other.ElectController(ctx, 2, 5)
	if err != nil || !won || next.Epoch != 2 {
		t.Fatalf("fence %+v, won %v, %v", next, won, err)
	}
	if result := r.Execute(ctx, &fence, set)[0]; !errors.Is(result.Err, ErrControllerMoved) {
		t.Errorf("a deposed controller's write: %v", result.Err)
	}
	if err := r.ResignController(ctx, fence); err != nil {
		t.Error(err)
	}
	if current, err := r.Controller(ctx, false); current != 2 || err != nil {
		t.Errorf("controller %d, %v: deleted by a deposed one", current, err)
	}
	if err := other.SetupFeature(ctx); err != nil {
		t.Error(err)
	}
	if feature, version, err := other.Feature(ctx, false); !feature.Enabled || version != 0 || err != nil {
		t.Errorf("feature %+v, %d, %v", feature, version, err)
	}
}

// testDeposing: two brokers learn that controller 4 has died. The first one replaces it, and the
// second one is too late.
func testDeposing(t *testing.T, servers string) {
	ctx := t.Context()
	var brokers []*Registry
	for id := range cluster.BrokerID(3) {
		client, _ := connect(t, servers)
		brokers = append(brokers, New(client, nil))
		if _, err := brokers[id].RegisterBroker(ctx, Registration{Broker: testBroker(4 + id)}); err != nil {
			t.Fatal(err)
		}
	}
	won, isController, _, err := brokers[0].ElectController(ctx, 4, 5)
	if err != nil || !isController {
		t.Fatal(isController, err)
	}
	seen, fence, err := brokers[1].Incumbent(ctx, 4)
	if err != nil || fence != won || !slices.Equal(seen.Endpoints, testBroker(4).Endpoints) {
		t.Fatalf("incumbent %+v with fence %+v, not %+v; %v", seen, fence, won, err)
	}
	next, isController, _, err := brokers[1].DeposeController(ctx, 5, 5, fence)
	if err != nil || !isController || next.Epoch != fence.Epoch+1 {
		t.Fatalf("fence %+v, won %v, %v", next, isController, err)
	}
	// The fence of the second broker is that of the previous controller. The new controller's znode
	// looks the same: it is ephemeral and has version 0.
	if _, isController, current, err := brokers[2].DeposeController(ctx, 6, 5, fence); isController || current != 5 || err != nil {
		t.Errorf("a live controller was deposed: won %v, current %d, %v", isController, current, err)
	}
	if _, _, err := brokers[2].Incumbent(ctx, 4); !errors.Is(err, ErrControllerMoved) {
		t.Errorf("the one before is still the incumbent: %v", err)
	}
	if result := brokers[1].Execute(ctx, &next, []Op{{Kind: OpSet, Path: PathISRChanges, Version: AnyVersion}})[0]; result.Err != nil {
		t.Errorf("the new controller cannot write: %v", result.Err)
	}
	must.NoError(t, brokers[1].ResignController(ctx, next))
	if _, isController, current, err := brokers[2].DeposeController(ctx, 6, 5, next); isController || current != cluster.NoBroker || err != nil {
		t.Errorf("without a controller: won %v, current %d, %v", isController, current, err)
	}
}

func testTopics(t *testing.T, r *Registry) {
	ctx := t.Context()
	topic := NewTopic{Name: "t", Config: map[string]string{"retention.ms": "5"}, Assignment: TopicAssignment{
		ID: NewTopicID(), Partitions: map[int32]Assignment{0: {Replicas: ids(1)}, 1: {Replicas: ids(1)}},
	}}
	other := topic
	other.Name, other.Assignment.ID = "u", NewTopicID()
	if errs := r.CreateTopics(ctx, []NewTopic{topic, other}); errs[0] != nil || errs[1] != nil {
		t.Fatal(errs)
	}
	topic.Assignment.ID = NewTopicID()
	if errs := r.CreateTopics(ctx, []NewTopic{topic}); !errors.Is(errs[0], ErrNodeExists) {
		t.Errorf("created twice: %v", errs[0])
	}
	found, err := r.TopicAssignments(ctx, []string{"t", "missing", "u"}, false)
	if err != nil || len(found) != 2 || found["u"].ID != other.Assignment.ID {
		t.Errorf("found %+v, %v", found, err)
	}
	tp := cluster.TopicPartition{Topic: "t", Partition: 1}
	state := cluster.PartitionState{Leader: 1, ISR: ids(1)}
	r.Execute(ctx, nil, []Op{
		{Kind: OpCreate, Path: PartitionsPath("t")}, {Kind: OpCreate, Path: PartitionPath(tp)},
		{Kind: OpCreate, Path: StatePath(tp), Data: EncodePartitionState(&state)},
	})
	states, err := r.States(ctx, []cluster.TopicPartition{{Topic: "t"}, tp})
	if err != nil || len(states) != 1 || states[0].Partition != tp || states[0].Leader != 1 {
		t.Errorf("states %+v, %v", states, err)
	}
	if errs := r.MarkTopicsDeleted(ctx, []string{"t", "t"}); errs[0] != nil || errs[1] != nil {
		t.Error(errs)
	}
	if errs := r.CreateTopics(ctx, []NewTopic{topic}); !errors.Is(errs[0], ErrBeingDeleted) {
		t.Errorf("created while the mark for its deletion is there: %v", errs[0])
	}
	if marked, err := r.TopicsMarkedDeleted(ctx); !slices.Equal(marked, []string{"t"}) || err != nil {
		t.Errorf("marked %v, %v", marked, err)
	}
	if err := r.DeleteTree(ctx, nil, TopicPath("t"), "/missing"); err != nil {
		t.Error(err)
	}
	if topics, err := r.Topics(ctx, false); !slices.Equal(topics, []string{"u"}) || err != nil {
		t.Errorf("topics %v, %v", topics, err)
	}
	if result := r.Execute(ctx, nil, []Op{{Kind: OpDelete, Path: DeleteTopicPath("t"), Version: AnyVersion}})[0]; result.Err != nil {
		t.Error(result.Err)
	}
	// A deleted topic has left its configuration. A new topic of this name can still be created.
	topic.Config = nil
	if errs := r.CreateTopics(ctx, []NewTopic{topic}); errs[0] != nil {
		t.Error(errs[0])
	}
	if config, err := r.TopicConfig(ctx, "t"); len(config) != 0 || err != nil {
		t.Errorf("configuration %v, %v", config, err)
	}
}

func testConfigs(t *testing.T, r *Registry) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	heard := make(chan string, 100)
	changes := r.ConfigChanges(func(kind, entity string) { heard <- kind + "/" + entity })
	must.NoError(t, changes.Skip(ctx))
	done := make(chan struct{})
	go func() { defer close(done); changes.Run(ctx) }()
	if err := r.AlterTopicConfig(ctx, "u", false, replaceBy(nil)); !errors.Is(err, ErrNoController) {
		t.Errorf("written without a controller: %v", err)
	}
	if _, won, _, err := r.ElectController(ctx, 1, 5); !won || err != nil {
		t.Fatal(won, err)
	}
	must.NoError(t, r.AlterTopicConfig(ctx, "u", false, replaceBy(map[string]string{"a": "b"})))
	must.NoError(t, r.AlterBrokerConfig(ctx, cluster.NoBroker, false, replaceBy(map[string]string{"c": "d"})))
	changes.OnEvent(zkclient.Event{Path: PathConfigChanges})
	for _, want := range []string{"topics/u", "brokers/<default>"} {
		select {
		case got := <-heard:
			if got != want {
				t.Errorf("heard of %s, want %s", got, want)
			}
		case <-time.After(20 * time.Second):
			t.Fatalf("never heard of %s", want)
		}
	}
	cancel()
	<-done
	if config, err := r.BrokerConfig(t.Context(), cluster.NoBroker); config["c"] != "d" || err != nil {
		t.Errorf("configuration %v, %v", config, err)
	}
}

// testEntities gives a user and one of the user's clients a quota, and takes them away in both
// orders. No znodes remain.
func testEntities(t *testing.T, r *Registry) {
	ctx := t.Context()
	both, quota := ClientOfUser("u", "<default>"), map[string]string{"producer_byte_rate": "1"}
	for _, order := range [][]string{{"u", both}, {both, "u"}} {
		for _, entity := range order {
			must.NoError(t, r.AlterEntityConfig(ctx, Users, entity, false, replaceBy(quota)))
		}
		if configs, err := r.EntityConfigs(ctx, Users); len(configs) != 2 ||
			configs["u"]["producer_byte_rate"] != "1" || configs[both]["producer_byte_rate"] != "1" || err != nil {
			t.Errorf("configurations %v, %v", configs, err)
		}
		for i, entity := range order {
			must.NoError(t, r.AlterEntityConfig(ctx, Users, entity, false, replaceBy(nil)))
			other := order[1-i]
			if config, err := r.EntityConfig(ctx, Users, other); i == 0 && len(config) != 1 || err != nil {
				t.Errorf("without %s, %s has %v, %v", entity, other, config, err)
			}
		}
		if users, err := r.Entities(ctx, Users); len(users) > 0 || err != nil {
			t.Errorf("znodes without configuration remain: %v, %v", users, err)
		}
	}
	for _, name := range []string{"a/b", "*", "ü ", "%", "\x00", "🎵", "<default>"} {
		node := EntityNode(&name)
		if err := r.AlterEntityConfig(ctx, Clients, node, false, replaceBy(quota)); err != nil {
			t.Errorf("%q: %v", name, err)
		}
		configs, err := r.EntityConfigs(ctx, Clients)
		if back := EntityName(node); err != nil || configs[node] == nil || back == nil || *back != name {
			t.Errorf("%q cannot be read: %v, %v", name, configs, err)
		}
	}
	for _, name := range []string{".", ".."} {
		if err := r.AlterEntityConfig(ctx, Clients, EntityNode(&name), false, replaceBy(quota)); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// testComingBack kills a broker, and restarts it before its old session ends.
func testComingBack(t *testing.T, servers string) {
	ctx := t.Context()
	old, err := zkclient.Connect(ctx, zkclient.Config{Servers: servers, SessionTimeout: 10 * time.Second})
	must.NoError(t, err)
	first, err := New(old, nil).RegisterBroker(ctx, Registration{Broker: testBroker(7)})
	must.NoError(t, err)
	file := filepath.Join(t.TempDir(), "session")
	if err := SaveSession(file,
		SavedSession{Servers: servers, ClusterID: "c", BrokerID: 7, ID: old.Session().ID, Password: old.Session().Password}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the session file's mode is %v, %v", info.Mode(), err)
	}
	old.Abandon()

	client, _ := connect(t, servers)
	r := New(client, nil)
	_, err = r.RegisterBroker(ctx, Registration{Broker: testBroker(7)})
	if !errors.Is(err, ErrNodeExists) {
		t.Fatalf("registered beside a living session: %v", err)
	}
	for _, wrong := range []func() (SavedSession, bool, error){
		func() (SavedSession, bool, error) { return LoadSession(file, "elsewhere", "c", 7) },
		func() (SavedSession, bool, error) { return LoadSession(file, servers, "d", 7) },
		func() (SavedSession, bool, error) { return LoadSession(file, servers, "c", 8) },
		func() (SavedSession, bool, error) { return LoadSession(file+"x", servers, "c", 7) },
	} {
		if _, ok, err := wrong(); ok || err != nil {
			t.Errorf("took a session of something else: %v, %v", ok, err)
		}
	}
	saved, ok, err := LoadSession(file, servers, "c", 7)
	if !ok || err != nil {
		t.Fatal(ok, err)
	}
	must.NoError(t, zkclient.CloseSession(ctx, zkclient.Config{Servers: servers}, saved.Session()))
	second, err := r.RegisterBroker(ctx, Registration{Broker: testBroker(7), Previous: []jute.SessionID{saved.ID}, WaitForExpiry: 10 * time.Second})
	if err != nil || second <= first {
		t.Errorf("back with epoch %d after %d, %v", second, first, err)
	}
	if err := RemoveSession(file); err != nil {
		t.Error(err)
	}
}

// lossyStore loses the connection at the first attempt of each operation, before or after executing
// it.
type lossyStore struct {
	Store
	tried map[string]bool
	count int
}

func (l *lossyStore) DoAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result {
	results := make([]zkclient.Result, len(ops))
	for i, op := range ops {
		key := fmt.Sprintf("%v %s", op.Code, op.Path)
		if !l.tried[key] {
			l.tried[key] = true
			l.count++
			if l.count%2 == 0 {
				l.Store.Do(ctx, op)
			}
			results[i].Err = zkclient.ErrConnectionLoss
			continue
		}
		results[i] = l.Store.Do(ctx, op)
	}
	return results
}

func (l *lossyStore) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	return l.DoAll(ctx, []zkclient.Op{op})[0]
}

func TestLostRepliesAreSurvived(t *testing.T) {
	ctx := t.Context()
	client, _ := connect(t, ensemble(t))
	for skew := range 2 { // 0 or 1: which operations are executed before the connection is lost
		r := New(&lossyStore{client, map[string]bool{}, skew}, nil)
		must.NoError(t, r.EnsurePaths(ctx))
		if id, err := r.ClusterID(ctx, "mine"); id != "mine" || err != nil {
			t.Fatalf("cluster id %q, %v", id, err)
		}
		id := cluster.BrokerID(skew)
		if _, err := r.RegisterBroker(ctx, Registration{Broker: testBroker(id)}); err != nil {
			t.Fatal(err)
		}
		topic := NewTopic{Name: fmt.Sprint("t", skew), Assignment: TopicAssignment{ID: NewTopicID(), Partitions: map[int32]Assignment{0: {Replicas: ids(1)}}}}
		if errs := r.CreateTopics(ctx, []NewTopic{topic}); errs[0] != nil {
			t.Fatal(errs[0])
		}
		fence, won, current, err := r.ElectController(ctx, id, 5)
		if err != nil || !won || fence.Epoch != cluster.ControllerEpoch(skew+1) {
			t.Fatalf("fence %+v, won %v, current %d, %v", fence, won, current, err)
		}
		must.NoError(t, r.ResignController(ctx, fence))
	}
}

func TestBrokersExchangeTheirClocks(t *testing.T) {
	client, _ := connect(t, ensemble(t))
	r := New(client, nil)
	must.NoError(t, r.MarkOurs(t.Context(), 1))
	for step, want := range [][]int64{nil, {0}, {1}, {2}} {
		id := cluster.BrokerID(step % 2)
		ensembleMs, others, err := r.ExchangeClocks(t.Context(), id, int64(step))
		must.NoError(t, err)
		stat := client.Do(t.Context(), zkclient.Exists(fmt.Sprint(pathClocks, "/", id), false)).Stat
		if !slices.Equal(others, want) || ensembleMs != stat.Mtime || stat.EphemeralOwner == 0 {
			t.Errorf("step %d: %d, %v, %+v", step, ensembleMs, others, stat)
		}
	}
}
