package tools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy"
	"understudy/internal/streaming/cluster"
	"understudy/internal/tools/admin"
	"understudy/internal/tools/fleet"
)

// side is the cluster of one kind of tools.
type side struct {
	servers *understudy.Cluster
	client  *admin.Client
	dir     string
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// retry repeats an attempt while brokers learn of a change.
func retry(ctx context.Context, maxWait time.Duration, attempt func() error) error {
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	return fleet.Poll(ctx, 10*time.Millisecond, attempt)
}

// firstReplicas are those of the partitions with which a cluster begins. Broker 1 leads both partitions of "led".
var firstReplicas = map[string][][]int32{"a": {{1, 2}, {2, 1}}, "b": {{1}}, "led": {{1, 2}, {1, 2}}}

// startSide starts a cluster with something of everything that the tools can destroy.
func startSide(t *testing.T) *side {
	ctx := t.Context()
	dir, err := os.MkdirTemp(t.TempDir(), "")
	must(t, err)
	servers, err := understudy.Start(ctx, understudy.Config{Data: dir, Brokers: 2, Properties: map[string]string{
		"offsets.topic.num.partitions": "1", "log.retention.ms": "-1", "auto.leader.rebalance.enable": "false", "controlled.shutdown.enable": "false",
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "super.users": "User:ANONYMOUS",
	}})
	must(t, err)
	client, err := admin.Connection{Servers: servers.Kafka()[0]}.Connect(t.Output(), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }))
	must(t, err)
	s := &side{servers, client, dir}
	t.Cleanup(func() { s.stop(t) })
	var records []*kgo.Record
	offsets := map[cluster.TopicPartition]int64{}
	for name, replicas := range firstReplicas {
		spec := admin.TopicSpec{Name: name, Assignment: replicas}
		if name == "b" {
			spec.Settings = map[string]string{"retention.ms": "-1"}
		}
		must(t, admin.CreateTopic(ctx, client, spec))
		for i := 0; name != "led" && i < 5*len(replicas); i++ {
			at := time.Date(2020, 1, 1, 0, 0, i%5, 0, time.UTC)
			records = append(records, &kgo.Record{Topic: name, Partition: int32(i / 5), Value: []byte{byte('0' + i)}, Timestamp: at})
			offsets[cluster.TopicPartition{Topic: name, Partition: int32(i / 5)}] = 2
		}
	}
	must(t, client.Requests.ProduceSync(ctx, records...).FirstErr())
	deleted := kadm.Offsets{}
	deleted.AddOffset("a", 0, 1, -1)
	_, deleting := client.DeleteRecords(ctx, deleted)
	_, moving := admin.Move(ctx, client, admin.Assignment{{Topic: "led"}: {2, 1}, {Topic: "led", Partition: 1}: {2, 1}})
	must(t, deleting, moving, retry(ctx, time.Minute, func() error { return admin.CommitOffsets(ctx, client, "g", offsets) }),
		retry(ctx, time.Minute, func() error {
			return admin.CommitOffsets(ctx, client, "h", map[cluster.TopicPartition]int64{{Topic: "a"}: 0})
		}),
		admin.AlterQuotas(ctx, client, []admin.Entity{{Kind: "users", Name: new("alice")}}, map[string]string{"consumer_byte_rate": "5"}, nil),
		admin.AddACLs(ctx, client, admin.ACLList{
			Resources: admin.ACLPattern{Kind: kmsg.ACLResourceTypeTopic, Name: "a", Pattern: kmsg.ACLResourcePatternTypeLiteral},
			Entries: []admin.ACLEntry{
				{Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationRead, Permission: kmsg.ACLPermissionTypeAllow},
				{Principal: "User:eve", Host: "*", Operation: kmsg.ACLOperationAll, Permission: kmsg.ACLPermissionTypeDeny},
			},
		}))
	return s
}

func (s *side) stop(t *testing.T) {
	s.client.Close()
	must(t, s.servers.Stop(context.Background()), os.RemoveAll(s.dir))
}

// state returns a sorted line for everything that tools can change. It fails while the brokers disagree, or a move runs.
// With placed, it also has the replicas of new partitions, which otherwise are random.
func (s *side) state(ctx context.Context, placed bool) ([]string, error) {
	if moves, err := admin.ListMoves(ctx, s.client); err != nil || len(moves) > 0 {
		return nil, fmt.Errorf("moves: %v, %w", moves, err)
	}
	var views [2][]string
	for i := range views {
		view := &view{side: s, broker: s.client.Requests.Broker(i + 1), placed: placed}
		if err := errors.Join(view.topics(ctx), view.clients(ctx)); err != nil {
			return nil, err
		}
		views[i] = slices.Sorted(slices.Values(view.lines))
	}
	if !slices.Equal(views[0], views[1]) {
		return nil, fmt.Errorf("the brokers disagree: %s", difference(views[0], views[1]))
	}
	rest := &view{side: s, lines: views[0]}
	err := errors.Join(rest.brokers(ctx), rest.groups(ctx))
	slices.Sort(rest.lines)
	return rest.lines, err
}

// view is the state according to one broker.
type view struct {
	*side
	broker *kgo.Broker
	placed bool
	lines  []string
}

func (v *view) add(format string, values ...any) {
	v.lines = append(v.lines, fmt.Sprintf(format, values...))
}

func (v *view) topics(ctx context.Context) error {
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, v.broker)
	if err != nil {
		return err
	}
	settings := kmsg.NewPtrDescribeConfigsRequest()
	var partitions []cluster.TopicPartition
	for _, topic := range metadata.Topics {
		name := *topic.Topic
		v.add("exists: topic %s with %d partitions", name, len(topic.Partitions))
		settings.Resources = append(settings.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		for _, p := range topic.Partitions {
			if v.placed && !topic.IsInternal || int(p.Partition) < len(firstReplicas[name]) {
				v.add("%s-%d: leader %d of %v", name, p.Partition, p.Leader, p.Replicas)
			}
			if v.add("%s-%d: %d replicas", name, p.Partition, len(p.Replicas)); !topic.IsInternal {
				partitions = append(partitions, cluster.TopicPartition{Topic: name, Partition: p.Partition})
			}
		}
	}
	for p, log := range admin.ReadExtents(ctx, v.client, partitions) {
		v.add("%s: offsets %d to %d", p, log.First, log.End)
		scan := admin.Scan{Topic: p.Topic, Ranges: map[int32]admin.Extent{p.Partition: {First: 5, End: log.End}}, MaxWait: time.Minute}
		scan.Each = func(r *kgo.Record) error {
			v.add("%s: record %d, key %#v, value %q", p, r.Offset, r.Key, r.Value)
			return nil
		}
		if err := errors.Join(log.Err, scan.Run(ctx, v.client)); err != nil {
			return err
		}
	}
	described, err := settings.RequestWith(ctx, v.broker)
	if err != nil {
		return err
	}
	for _, resource := range described.Resources {
		for _, c := range resource.Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				v.add("topic %s: %s=%s", resource.ResourceName, c.Name, *c.Value)
			}
		}
	}
	return nil
}

func (v *view) clients(ctx context.Context) error {
	all := kmsg.NewPtrDescribeACLsRequest()
	all.ResourceType, all.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	all.Operation, all.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	acls, err1 := all.RequestWith(ctx, v.broker)
	quotas, err2 := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, v.broker)
	users, err3 := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, v.broker)
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	for _, r := range acls.Resources {
		for _, e := range r.ACLs {
			v.add("acl %v %v %q: %v %q %q %v", r.ResourceType, r.ResourcePatternType, r.ResourceName, e.PermissionType, e.Principal, e.Host, e.Operation)
		}
	}
	for _, entry := range quotas.Entries {
		var of []string
		for _, part := range entry.Entity {
			of = append(of, part.Type+"="+*cmp.Or(part.Name, new("(default)")))
		}
		for _, value := range entry.Values {
			v.add("quota %v: %s=%v", slices.Sorted(slices.Values(of)), value.Key, value.Value)
		}
	}
	for _, user := range users.Results {
		for _, credential := range user.CredentialInfos {
			v.add("password of %q: %d, %d iterations", user.User, credential.Mechanism, credential.Iterations)
		}
	}
	return nil
}

func (v *view) brokers(ctx context.Context) error {
	for _, name := range []string{"", "1", "2"} {
		settings, err := admin.DescribeSettings(ctx, v.client, admin.Resource{Kind: "broker", Name: name}, false)
		if err != nil {
			return err
		}
		for _, setting := range settings {
			v.add("broker %q: %s=%s", name, setting.Key, setting.MaybeValue())
		}
	}
	return nil
}

func (v *view) groups(ctx context.Context) error {
	groups, err := admin.ListGroups(ctx, v.client)
	for _, group := range groups {
		committed, failed := admin.CommittedOffsets(ctx, v.client, group.Name)
		if err = errors.Join(err, failed); !strings.HasPrefix(group.Name, "console-consumer-") {
			v.add("exists: group %q with %d offsets", group.Name, len(committed))
		}
		for p, offset := range committed {
			v.add("group %q: %s at %d", group.Name, p, *offset)
		}
	}
	return err
}

// difference returns the lines that only one state has.
func difference(before, after []string) string {
	var lines []string
	for _, line := range slices.Concat(before, after) {
		if !slices.Contains(after, line) {
			lines = append(lines, "- "+line)
		} else if !slices.Contains(before, line) {
			lines = append(lines, "+ "+line)
		}
	}
	return strings.Join(lines, "; ")
}
