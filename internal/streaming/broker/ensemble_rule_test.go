package broker

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/longtest"
	"understudy/internal/checks/must"
	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port/porttest"
	"understudy/internal/platform/vfs"
	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
	"understudy/internal/streaming/registry"
)

// laggingMember lacks the znodes whose paths end in "/new", and all notifications of ACLs, until the session syncs or writes.
type laggingMember struct {
	registry.Store
	lags atomic.Bool
}

func (m *laggingMember) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	return m.DoAll(ctx, []zkclient.Op{op})[0]
}

func (m *laggingMember) DoAll(ctx context.Context, ops []zkclient.Op) []zkclient.Result {
	results := m.Store.DoAll(ctx, ops)
	for i := range ops {
		if ops[i].Code == jute.OpSync || ops[i].Code == jute.OpMulti {
			m.lags.Store(false)
		}
		if !m.lags.Load() {
			break
		}
		results[i].Children = slices.DeleteFunc(results[i].Children, func(name string) bool { return name == "new" })
		if ops[i].Path == "/kafka-acl-changes" {
			results[i].Stat = jute.Stat{}
		}
		if strings.HasSuffix(ops[i].Path, "/new") {
			results[i] = zkclient.Result{Err: jute.NoNode}
		}
	}
	return results
}

// askBroker sends a request in its first version.
func askBroker[R kmsg.Response](c *testCluster, id int, request kmsg.Request) R {
	c.t.Helper()
	response, err := c.connect(c.brokers[id].Endpoints()[0].Address(), "test").Do(c.t.Context(), pinned{request})
	must.NoError(c.t, err)
	return response.(R)
}

func TestRequestsAtABrokerWhoseMemberLags(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 2, map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS"})
	member := &laggingMember{Store: c.brokers[2].session.Client()}
	c.brokers[2].registry.Attach(member)

	t.Run("a right is revoked", func(t *testing.T) {
		member.lags.Store(true)
		askBroker[kmsg.Response](c, 1, &kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "new", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}})
		deleted := askBroker[*kmsg.DeleteACLsResponse](c, 2, &kmsg.DeleteACLsRequest{Version: 1, Filters: []kmsg.DeleteACLsRequestFilter{{
			ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}}})
		if left, err := c.brokers[1].registry.ACLs(t.Context()); len(deleted.Results[0].MatchingACLs) != 1 || len(left) > 0 || err != nil {
			t.Errorf("deleted %+v, left %v, %v", deleted.Results, left, err)
		}
	})

	t.Run("a right is described", func(t *testing.T) {
		member.lags.Store(true)
		must.NoError(t, c.brokers[1].registry.ChangeACL(t.Context(), acl.Pattern{Type: acl.Literal, Kind: access.GroupKind, Name: "new"},
			func([]acl.Entry) []acl.Entry {
				return []acl.Entry{{Principal: "User:alice", Host: "*", Operation: access.Read}}
			}))
		described := askBroker[*kmsg.DescribeACLsResponse](c, 2, &kmsg.DescribeACLsRequest{
			Version: 1, ResourceType: kmsg.ACLResourceTypeGroup, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		})
		if len(described.Resources) != 1 {
			t.Errorf("described %+v", described)
		}
	})
	t.Run("a quota is described and removed", func(t *testing.T) {
		alter := func(id int, remove bool) {
			askBroker[kmsg.Response](c, id, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
				Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: new("new")}},
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1024, Remove: remove}},
			}}})
		}
		quotas := func(id int) int {
			return len(askBroker[*kmsg.DescribeClientQuotasResponse](c, id, &kmsg.DescribeClientQuotasRequest{}).Entries)
		}
		alter(1, false)
		member.lags.Store(true)
		described := quotas(2)
		member.lags.Store(true)
		alter(2, true)
		if left := quotas(1); described != 1 || left != 0 {
			t.Errorf("%d quotas described, %d left", described, left)
		}
	})

	// With the broker's default, retention would delete the topic's records.
	t.Run("a new log has its topic's settings", func(t *testing.T) {
		member.lags.Store(true)
		c.createTopic("new", 1, 2, map[string]*string{"retention.ms": new("-1")})
		tp := cluster.TopicPartition{Topic: "new"}
		c.until("broker 2 has the log", func() bool { return c.brokers[2].logs.Get(tp) != nil })
		if retention := c.brokers[2].logs.Get(tp).Config().RetentionMs; retention != -1 {
			t.Errorf("retention.ms=%d", retention)
		}
	})
}

// silentMember answers no sync, and so no read of a request.
type silentMember struct{ registry.Store }

func (m silentMember) Do(ctx context.Context, op zkclient.Op) zkclient.Result {
	if op.Code != jute.OpSync {
		return m.Store.Do(ctx, op)
	}
	<-ctx.Done()
	return zkclient.Result{Err: ctx.Err()}
}

func TestACLsAreDescribedWithoutTheEnsemble(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS"})
	askBroker[kmsg.Response](c, 1, &kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "orders", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})
	session := c.brokers[1].session.Client()
	c.brokers[1].registry.Attach(silentMember{session})
	defer c.brokers[1].registry.Attach(session)
	described := askBroker[*kmsg.DescribeACLsResponse](c, 1, &kmsg.DescribeACLsRequest{
		Version: 1, ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	})
	if described.ErrorCode != 0 || len(described.Resources) != 1 || described.Resources[0].ResourceName != "orders" {
		t.Errorf("described %+v", described)
	}
}

// stalling is an Authorizer that holds the first deletion until release is closed.
type stalling struct {
	access.Everybody
	held             atomic.Bool
	entered, release chan struct{}
}

func (s *stalling) Allows(_ *access.Origin, operation access.Operation, _ access.Resource) bool {
	if operation == access.Delete && s.held.CompareAndSwap(false, true) {
		close(s.entered)
		<-s.release
	}
	return true
}

func TestReplacedControllerKeepsTheTopicThatWasCreatedAgain(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	stall := &stalling{entered: make(chan struct{}), release: make(chan struct{})}
	c.authorizer = stall
	first, _ := c.start(1), c.start(2)
	c.awaitAlive(2)
	c.createTopic("orders", 1, 2, nil)
	connection, answer := c.connect(first.Endpoints()[0].Address(), "test"), make(chan kmsg.Response, 1)
	go func() {
		response, _ := connection.Do(t.Context(), pinned{&kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"orders"}, TimeoutMillis: 30_000}})
		answer <- response
	}()
	<-stall.entered
	epoch := first.controller.Epoch()
	must.NoError(t, first.session.Client().Do(t.Context(), zkclient.Delete(registry.PathController, registry.AnyVersion)).Err)
	c.await("another controller", func(image *metadata.Image) bool { return image.ControllerEpoch() > epoch && image.Current() })
	_, err := kadm.NewClient(c.client()).DeleteTopic(t.Context(), "orders")
	must.NoError(t, err)
	c.until("the name is free", func() bool {
		marked, err := first.registry.TopicsMarkedDeleted(t.Context())
		return err == nil && len(marked) == 0
	})
	c.createTopic("orders", 1, 2, nil)
	close(stall.release)
	response, _ := (<-answer).(*kmsg.DeleteTopicsResponse)
	if response == nil || response.Topics[0].ErrorCode != kerr.NotController.Code || first.metadata.Image().Topic("orders") == nil {
		t.Errorf("the old controller answers %+v", response)
	}
}

// countSyncs passes connections on to an ensemble. It also notes when the balancer has read its znode.
func countSyncs(listener net.Listener, target string, syncs *atomic.Int64, balanced *atomic.Bool) {
	for {
		near, err := listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", target)
		if err != nil {
			return
		}
		go func() { _, _ = io.Copy(near, far); _ = near.Close() }()
		go func() {
			defer far.Close()
			sent := io.TeeReader(near, far)
			var header [12]byte // length, xid, operation
			for connected := false; ; connected = true {
				if _, err := io.ReadFull(sent, header[:]); err != nil {
					return
				}
				if connected && jute.OpCode(binary.BigEndian.Uint32(header[8:])) == jute.OpSync {
					syncs.Add(1)
				}
				var body strings.Builder
				_, _ = io.CopyN(&body, sent, int64(binary.BigEndian.Uint32(header[:]))-8)
				if strings.Contains(body.String(), "/balancer") {
					balanced.Store(true)
				}
			}
		}()
	}
}

func TestSyncsDoNotGrowWithTheTopics(t *testing.T) {
	longtest.Slow(t)
	t.Parallel()
	c := newTestCluster(t, 0, nil)
	var syncs atomic.Int64
	var balanced atomic.Bool
	listener := porttest.Listen(t)
	go countSyncs(listener, c.servers, &syncs, &balanced)
	c.servers, c.fs = listener.Addr().String(), vfs.NewMem()
	c.start(1)
	defer func() { c.shutdown(1) }()
	names := make([]string, 2000)
	for i := range names {
		names[i] = fmt.Sprint("topic-", i)
	}
	hosted := func() bool { return len(c.brokers[1].replicas.Served()) == len(names) }
	admin := kadm.NewClient(c.client())
	_, err := admin.CreateTopics(t.Context(), 1, 1, nil, names...)
	must.NoError(t, err)
	c.until("all topics are hosted", hosted)
	// Each of these syncs once after a start, which must not count for the request.
	c.until("the balancer has had its first round", balanced.Load)
	c.until("the registrations are read", func() bool {
		request := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "test", ClientSoftwareVersion: "1"}
		return askBroker[*kmsg.ApiVersionsResponse](c, 1, request).FinalizedFeaturesEpoch >= 0
	})

	syncs.Store(0)
	if described, err := admin.DescribeTopicConfigs(t.Context(), names...); len(described) != len(names) || syncs.Load() != 1 || err != nil {
		t.Errorf("%d topics described with %d syncs: %v", len(described), syncs.Load(), err)
	}
	c.shutdown(1)
	syncs.Store(0)
	c.start(1)
	c.until("all topics are hosted again", hosted)
	t.Logf("a start has sent %d syncs", syncs.Load())
	if syncs.Load() > 10 {
		t.Error("that is more than ten")
	}
}
