package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/metric"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/broker/zkmode"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/registry"
)

// meteredMember counts a broker's requests about some znodes, and the names in their lists.
type meteredMember struct {
	registry.Store
	below string
	cost  atomic.Int64
}

// meter counts until the test ends.
func (c *testCluster) meter(id int, below string) *meteredMember {
	m := &meteredMember{Store: c.brokers[id].session.Client(), below: below}
	c.brokers[id].registry.Attach(m)
	return m
}

func (m *meteredMember) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	return m.DoAll(ctx, []zkclient.Op{op})[0]
}

func (m *meteredMember) DoAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result {
	results := m.Store.DoAll(ctx, ops)
	for i := range ops {
		if strings.HasPrefix(ops[i].Path, m.below) {
			m.cost.Add(int64(1 + len(results[i].Children)))
		}
	}
	return results
}

// fill creates znodes without notifications. The format has a number.
func (c *testCluster) fill(format string, count int, data string) {
	c.t.Helper()
	var ops []zkclient.Op
	for i := range count {
		ops = append(ops, zkclient.Create(fmt.Sprintf(format, i), []byte(data), zkclient.Persistent))
	}
	for part := range slices.Chunk(ops, 500) {
		must.NoError(c.t, c.brokers[1].session.Client().Do(c.t.Context(), zkclient.Multi(part...)).Err)
	}
}

// growthSizes are the numbers of other things, among which a request must cost the same.
var growthSizes = []int{20, 600}

func TestACLRequestsReadOnlyWhatTheyName(t *testing.T) {
	t.Parallel()
	for _, size := range growthSizes {
		c := newTestCluster(t, 1, map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS"})
		const document = `{"version":1,"acls":[{"principal":"User:app","permissionType":"Allow","operation":"Read","host":"*"}]}`
		c.fill("/kafka-acl/Topic/topic-%d", size, document)
		c.fill("/kafka-acl-extended/prefixed/Topic/team-%d", size, document)
		c.shutdown(1)
		c.start(1)
		c.start(2)
		alice := &access.Origin{Principal: access.Principal{Type: "User", Name: "alice"}}
		for _, root := range []string{"/kafka-acl/Topic", "/kafka-acl-extended/prefixed/Topic"} {
			pattern := kmsg.ACLResourcePatternTypeLiteral
			if strings.Contains(root, "prefixed") {
				pattern = kmsg.ACLResourcePatternTypePrefixed
			}
			asked, other := c.meter(1, root), c.meter(2, root)
			expect := func(what string, allowed bool, atAsked, atOther int64) {
				t.Helper()
				if c.brokers[1].authorizer.Allows(alice, access.Read, access.Topic("new")) != allowed {
					t.Errorf("%s: the broker has answered before it uses the change", what)
				}
				c.until("the other broker uses the change", func() bool {
					return c.brokers[2].authorizer.Allows(alice, access.Read, access.Topic("new")) == allowed
				})
				if first, second := asked.cost.Swap(0), other.cost.Swap(0); first != atAsked || second != atOther {
					t.Errorf("%s below %s, among %d: %d reads, and %d at the other broker", what, root, size, first, second)
				}
			}
			askBroker[kmsg.Response](c, 1, &kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "new", ResourcePatternType: pattern,
				Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
			}}})
			expect("CreateAcls", true, 2, 1)
			described := askBroker[*kmsg.DescribeACLsResponse](c, 1, &kmsg.DescribeACLsRequest{
				Version: 1, ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
				Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
			})
			expect("DescribeAcls", true, 0, 0)
			filter := kmsg.DeleteACLsRequestFilter{
				ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Principal: new("User:alice"),
				Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
			}
			deleted := askBroker[*kmsg.DeleteACLsResponse](c, 1, &kmsg.DeleteACLsRequest{Version: 1, Filters: []kmsg.DeleteACLsRequestFilter{filter, filter}})
			expect("DeleteAcls", false, 2, 1)
			if len(described.Resources) != 2*size+1 || len(deleted.Results[0].MatchingACLs) != 1 || len(deleted.Results[1].MatchingACLs) != 0 {
				t.Errorf("%d resources described; deleted %+v", len(described.Resources), deleted.Results)
			}
		}
	}
}

func TestOnlyBrokersWithAReplicaReadATopicsSettings(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	c.createTopic("first", 1, 1, nil)
	c.start(2)
	member := c.meter(2, registry.PathConfigTopics)
	must.NoError(t, c.brokers[1].registry.UpdateEntityConfig(t.Context(), "topics", "first", func(config map[string]string) { config["retention.ms"] = "7" }))
	must.NoError(t, c.brokers[2].registry.Sync(t.Context()))
	must.NoError(t, c.brokers[2].changes[0].CatchUp(t.Context()))
	if reads := member.cost.Load(); reads > 0 {
		t.Errorf("%d reads", reads)
	}
}

func TestANewTopicIsComparedOnlyWithSimilarOnes(t *testing.T) {
	t.Parallel()
	for _, size := range growthSizes {
		c := newTestCluster(t, 1, nil)
		c.fill("/brokers/topics/other-%d", size, `{"version":1,"partitions":{"0":[9]}}`)
		c.createTopic("a.b_c", 1, 1, nil)
		member := &meteredMember{Store: c.brokers[1].session.Client(), below: registry.PathTopics}
		store := zkmode.Store{Registry: registry.New(member, nil)}
		for _, ignoresCase := range []bool{false, true} {
			names, _, err := store.TopicNamesLike(t.Context(), []string{"a_b.c", "OTHER-1", "_", "in/valid"}, size, func() bool { return ignoresCase })
			if cost := member.cost.Swap(0); !slices.Contains(names, "a.b_c") || ignoresCase && len(names) != 2 || !ignoresCase && cost > 25 || err != nil {
				t.Errorf("among %d: %v, for %d requests and names: %v", size, names, cost, err)
			}
		}
		for name, want := range map[string]*kerr.Error{
			"a.b_c": kerr.TopicAlreadyExists, "a_b.c": kerr.InvalidTopicException, "a.b-c": nil, "a.b.c.d.e.f.g.h": nil,
		} {
			created := askBroker[*kmsg.CreateTopicsResponse](c, 1, &kmsg.CreateTopicsRequest{
				Version: 1, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: 1, ReplicationFactor: 1}},
			})
			if code := created.Topics[0].ErrorCode; code != refusal.Code(want) {
				t.Errorf("%s among %d: error %d", name, size, code)
			}
		}
	}
}

func TestNewPartitionsReadNoKnownRegistration(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, nil)
	member := &meteredMember{Store: c.brokers[1].session.Client(), below: registry.PathBrokerIDs + "/"}
	live, err := zkmode.Store{Registry: registry.New(member, nil)}.LiveBrokers(t.Context(), c.brokers[1].metadata.Image().Brokers())
	if len(live) != 1 || member.cost.Load() > 0 || err != nil {
		t.Errorf("%v, after %d reads: %v", live, member.cost.Load(), err)
	}
}

func TestQuotasAreDescribedByTheirNames(t *testing.T) {
	t.Parallel()
	type component = kmsg.DescribeClientQuotasRequestComponent
	user, client := component{EntityType: "user", Match: new("u1")}, component{EntityType: "client-id", Match: new("c1")}
	for _, size := range growthSizes {
		c := newTestCluster(t, 1, nil)
		const document = `{"version":1,"config":{"producer_byte_rate":"100"}}`
		c.fill("/config/users/u%d", size, document)
		c.fill("/config/clients/c%d", size, document)
		c.fill("/config/users/u%d/clients", 2, "")
		c.fill("/config/users/u1/clients/c%d", 2, document)
		member := c.meter(1, "/config/users")
		for i, test := range []struct {
			filter  []component
			strict  bool
			entries int
			bounded bool
		}{
			{[]component{user}, true, 1, true},
			{[]component{user}, false, 3, true},
			{[]component{user, client}, false, 1, true},
			{[]component{user, {EntityType: "client-id", MatchType: kmsg.QuotasMatchTypeAny}}, true, 2, true},
			{[]component{{EntityType: "user", MatchType: kmsg.QuotasMatchTypeDefault}}, false, 0, true},
			{[]component{{EntityType: "user", Match: new("")}}, false, 0, true},
			{[]component{{EntityType: "user", Match: new("..")}}, false, 0, true},
			{[]component{client}, true, 1, true},
			{[]component{client}, false, 2, false},
			{[]component{client, {EntityType: "user", MatchType: kmsg.QuotasMatchTypeAny}}, true, 1, false},
		} {
			described := askBroker[*kmsg.DescribeClientQuotasResponse](c, 1, &kmsg.DescribeClientQuotasRequest{Components: test.filter, Strict: test.strict})
			if cost := member.cost.Swap(0); described.ErrorCode != 0 || len(described.Entries) != test.entries || test.bounded && cost > 6 {
				t.Errorf("filter %d among %d: %d entries and error %d, for %d requests and names", i, size, len(described.Entries), described.ErrorCode, cost)
			}
		}
	}
}

// It is not parallel, because it counts the allocations of the process.
func TestBriefMetricsDoNotGrow(t *testing.T) {
	c := newTestCluster(t, 1, nil)
	c.createTopic("own", 1, 1, nil)
	b, offsets := c.brokers[1], kadm.Offsets{}
	offsets.AddOffset("own", 0, 0, -1)
	client := kadm.NewClient(c.client())
	var series, allocations []int
	for _, size := range growthSizes {
		for i := range size {
			must.NoError(t, client.CommitAllOffsets(t.Context(), fmt.Sprint("group-", i), offsets))
		}
		c.createTopic(fmt.Sprint("of-", size), int32(size/10), 1, nil)
		values, count := map[string]float64{}, 0
		for _, m := range b.BriefMetrics() {
			if values[m.Name] = m.Value; !strings.HasPrefix(m.Name, "kafka_network_") { // those depend on the requests so far
				count++
			}
			if slices.ContainsFunc(m.Labels, func(l metric.Label) bool { return l.Name == "partition" || l.Name == "consumergroup" }) {
				t.Fatalf("there is %s%v", m.Name, m.Labels)
			}
		}
		if values["kafka_coordinator_group_groupmetadatamanager_numgroupsempty"] != float64(size) || values["kafka_brokers"] != 1 ||
			values["kafka_controller_kafkacontroller_globalpartitioncount"] != float64(b.metadata.Image().PartitionCount()) {
			t.Errorf("among %d: %v", size, values)
		}
		series, allocations = append(series, count), append(allocations, int(testing.AllocsPerRun(20, func() { b.groupMetrics(); b.clusterMetrics() })))
	}
	if series[1] != series[0] || allocations[1] > allocations[0]+growthSizes[1]/2 || !b.report.mu.made.IsZero() {
		t.Errorf("%v series and %v allocations among %v; the brokers were asked at %v", series, allocations, growthSizes, b.report.mu.made)
	}
}
