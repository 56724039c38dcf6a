package broker

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/checks/must"
	"understudy/internal/security/keystore/testkeys"
)

// TestACLs adds and deletes an ACL as an administrator, and checks what another user may do.
func TestACLs(t *testing.T) {
	t.Parallel()
	c, admin := songsAndAlice(t)
	alice := c.client(kgo.DefaultProduceTopic("songs"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.AllISRAcks()))
	produce := func() error { return alice.ProduceSync(t.Context(), kgo.StringRecord("la")).FirstErr() }
	if err := produce(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Fatalf("alice has no rights, and gets %v", err)
	}

	rights := kadm.NewACLs().Topics("so").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpWrite).Allow("User:CN=alice").AllowHosts("127.0.0.1")
	created, err := admin.CreateACLs(t.Context(), rights)
	if err != nil || len(created) != 1 || created[0].Err != nil {
		t.Fatal(created, err)
	}
	all := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().AllowHosts().Deny().DenyHosts()
	described, err := admin.DescribeACLs(t.Context(), all)
	if err != nil || len(described) == 0 || len(described[0].Described) != 1 || described[0].Described[0].Principal != "User:CN=alice" {
		t.Fatalf("%+v %v", described, err)
	}
	for granted := 0; granted < 4; { // to both partitions, once both brokers know the ACL
		if err := produce(); err == nil {
			granted++
		} else if !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Fatal(err)
		}
	}

	deleted, err := admin.DeleteACLs(t.Context(), all)
	if err != nil || len(deleted) == 0 || len(deleted[0].Deleted) != 1 {
		t.Fatal(deleted, err)
	}
	for refused := 0; refused < 4; {
		if err := produce(); err == nil {
			refused = 0
		} else if refused++; !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Fatalf("after the deletion alice gets %v", err)
		}
	}
}

// Values that this release does not know are errors. They are neither stored, nor do they match all
// lists that a client wants to see or delete.
func TestUnknownValuesInACLs(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, map[string]string{"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS"})
	send := c.stranger(1)
	create := func(change func(*kmsg.CreateACLsRequestCreation)) []int64 {
		creation := kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTransactionalId, ResourceName: "tx", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationWrite, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		change(&creation)
		return send(3, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{creation}})
	}
	if codes := create(func(*kmsg.CreateACLsRequestCreation) {}); len(codes) > 0 {
		t.Fatal(codes)
	}
	invalid := []int64{int64(kerr.InvalidRequest.Code)}
	for name, change := range map[string]func(*kmsg.CreateACLsRequestCreation){
		"operation of Kafka 4": func(c *kmsg.CreateACLsRequestCreation) { c.Operation = 15 },
		"operation":            func(c *kmsg.CreateACLsRequestCreation) { c.Operation = 99 },
		"any operation":        func(c *kmsg.CreateACLsRequestCreation) { c.Operation = kmsg.ACLOperationAny },
		"permission":           func(c *kmsg.CreateACLsRequestCreation) { c.PermissionType = 4 },
		"resource type":        func(c *kmsg.CreateACLsRequestCreation) { c.ResourceType = 8 },
		"pattern type":         func(c *kmsg.CreateACLsRequestCreation) { c.ResourcePatternType = 5 },
		"name with a slash":    func(c *kmsg.CreateACLsRequestCreation) { c.ResourceName = "tx/1" },
		"principal":            func(c *kmsg.CreateACLsRequestCreation) { c.Principal = "alice" },
	} {
		if codes := create(change); !slices.Equal(codes, invalid) {
			t.Errorf("a list with another %s: error codes %v", name, codes)
		}
	}
	for _, values := range [][4]int8{{0, 1, 1, 1}, {8, 1, 1, 1}, {1, 0, 1, 1}, {1, 5, 1, 1}, {1, 1, 0, 1}, {1, 1, 99, 1}, {1, 1, 1, 0}, {1, 1, 1, 4}} {
		kind, pattern := kmsg.ACLResourceType(values[0]), kmsg.ACLResourcePatternType(values[1])
		operation, permission := kmsg.ACLOperation(values[2]), kmsg.ACLPermissionType(values[3])
		describe := &kmsg.DescribeACLsRequest{ResourceType: kind, ResourcePatternType: pattern, Operation: operation, PermissionType: permission}
		remove := &kmsg.DeleteACLsRequest{
			Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: kind, ResourcePatternType: pattern, Operation: operation, PermissionType: permission}},
		}
		for _, request := range []kmsg.Request{describe, remove} {
			if codes := send(3, request); !slices.Equal(codes, invalid) {
				t.Errorf("%s with %v: error codes %v", kmsg.NameForKey(request.Key()), values, codes)
			}
		}
	}
	all := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().AllowHosts().Deny().DenyHosts()
	described, err := kadm.NewClient(c.client()).DescribeACLs(t.Context(), all)
	if err != nil || len(described) == 0 || len(described[0].Described) != 1 {
		t.Errorf("the list that was there before: %+v, %v", described, err)
	}
}

// songsAndAlice returns a cluster with one topic, whose further clients are a user without rights.
func songsAndAlice(t *testing.T) (*testCluster, *kadm.Client) {
	t.Helper()
	ca := testkeys.New(t)
	c, _ := secureCluster(t, ca, 2, map[string]string{
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:CN=broker;User:CN=admin",
	})
	c.createTopic("songs", 2, 2, nil)
	admin := kadm.NewClient(c.client())
	c.dial = kgo.DialTLSConfig(ca.Client("alice"))
	return c, admin
}

func TestOnlyBrokersMayBorrowMetadata(t *testing.T) {
	t.Parallel()
	c, admin := songsAndAlice(t)
	alice := c.client()
	sees := func(borrows bool) bool {
		request := kmsg.NewPtrMetadataRequest()
		if borrows {
			request.UnknownTags.Set(10009, nil)
		}
		response, err := request.RequestWith(t.Context(), alice.SeedBrokers()[0])
		return err == nil && len(response.Topics) > 0
	}
	if sees(true) {
		t.Fatal("alice may borrow metadata like a broker")
	}
	asBroker := kadm.NewACLs().Clusters().ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpClusterAction).Allow("User:CN=alice").AllowHosts("127.0.0.1")
	_, err := admin.CreateACLs(t.Context(), asBroker)
	must.NoError(t, err)
	c.until("a broker's user may borrow metadata", func() bool { return sees(true) })
	if sees(false) {
		t.Error("an ordinary request shows topics that may not be described")
	}
}
