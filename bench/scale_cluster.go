package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port"
	"understudy/internal/process/web"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/registry"
	"understudy/internal/tools/fleet"
)

// scaleSize is a number of brokers. The rest of the cluster grows with it, so a broker's share stays the same.
type scaleSize int

func (s scaleSize) topics() int { return 100 * int(s) }
func (s scaleSize) groups() int { return 100 * int(s) }
func (s scaleSize) acls() int   { return 250 * int(s) }
func (s scaleSize) quotas() int { return 10 * int(s) }

func (s scaleSize) String() string {
	return fmt.Sprintf("%d brokers, %d partitions in %d topics, %d groups, %d resources with ACLs, %d users with quotas",
		int(s), s.topics()*topicPartitions, s.topics(), s.groups(), s.acls(), s.quotas())
}

const (
	realBrokers   = 3
	scaleReplicas = 3
	// realTopic is on the real brokers, with the internal topics. Broker n leads its partition n-1.
	realTopic = "real"
)

func scaleTopic(i int) string { return fmt.Sprint("topic-", i) }
func scaleGroup(i int) string { return fmt.Sprint("group-", i) }

// scaleCluster is one coordinator, and a few real brokers among stand-ins. Broker 1 is its first controller.
type scaleCluster struct {
	crowd
	size     scaleSize
	others   standIns
	standIns []*standIn
	ensemble *zkclient.Client
	console  string                          // the URL of broker 1
	placed   []kmsg.CreateTopicsRequestTopic // the topics of the stand-ins, until they are created
}

// withScaleCluster runs a full cluster during a measurement.
func withScaleCluster(ctx context.Context, dir string, program *fleet.Program, size scaleSize, measure func(*scaleCluster) error) error {
	f, err := fleet.New(scaleFleet(dir, program))
	if err != nil {
		return err
	}
	c := &scaleCluster{crowd: crowd{f}, size: size, others: standIns{real: f.Brokers, ours: program.IsUnderstudy()}}
	ctx, cancel := context.WithCancel(ctx)
	defer c.others.serving.Wait()
	defer cancel()
	defer f.KillAll()
	if err := f.Members.Start(ctx); err != nil {
		return err
	}
	if c.ensemble, err = zkclient.Connect(ctx, zkclient.Config{Servers: f.ZooKeeperConnect()}); err != nil {
		return err
	}
	defer func() { _ = c.ensemble.Close() }()
	for _, step := range []step{c.storeRights, c.startBrokers, c.addStandIns, c.createTopics, c.createGroups} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return measure(c)
}

func scaleFleet(dir string, program *fleet.Program) fleet.Options {
	options := fleetOptions(dir, program, 1, realBrokers)
	options.StartTimeout = 5 * time.Minute
	for key, value := range map[string]string{
		"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer", "allow.everyone.if.no.acl.found": "true",
		"auto.leader.rebalance.enable": "false", "auto.create.topics.enable": "false", "min.insync.replicas": "1",
		"understudy.silence.timeout.ms": "5000", // all stand-ins pause when this process does
	} {
		options.BrokerProperties[key] = value
	}
	return options
}

// storeRights writes ACLs and quotas before the brokers start, so that no notifications are left of them.
func (c *scaleCluster) storeRights(ctx context.Context) error {
	var ops []zkclient.Op
	add := func(path, data string) { ops = append(ops, zkclient.Create(path, []byte(data), zkclient.Persistent)) }
	const literal, prefixed, users = "/kafka-acl/Topic", "/kafka-acl-extended/prefixed/Topic", "/config/users"
	for _, parent := range []string{"/kafka-acl", literal, "/kafka-acl-extended", "/kafka-acl-extended/prefixed", prefixed, registry.PathConfig, users} {
		add(parent, "")
	}
	for i := range c.size.acls() {
		path := literal + "/" + scaleTopic(i)
		if i >= c.size.topics() {
			path = fmt.Sprintf("%s/team-%d.", prefixed, i)
		}
		add(path, `{"version":1,"acls":[{"principal":"User:*","permissionType":"Allow","operation":"All","host":"*"}]}`)
	}
	for i := range c.size.quotas() {
		add(fmt.Sprintf("%s/user-%d", users, i), `{"version":1,"config":{"producer_byte_rate":"1000000"}}`)
	}
	for some := range slices.Chunk(ops, 1000) {
		if err := c.ensemble.Do(ctx, zkclient.Multi(some...)).Err; err != nil {
			return err
		}
	}
	return nil
}

func (c *scaleCluster) startBrokers(ctx context.Context) error {
	ports, err := port.Spare(1)
	if err != nil {
		return err
	}
	address := fmt.Sprintf("127.0.0.1:%d", ports[0])
	c.console = "http://" + address
	if err := errors.Join(c.Brokers[0].Set(web.Setting, address), c.Brokers[0].Start(ctx)); err != nil {
		return err
	}
	if err := c.awaitView(ctx, "broker 1 is not the controller", func(view *kmsg.MetadataResponse) bool { return view.ControllerID == 1 }); err != nil {
		return err
	}
	return c.Brokers[1:].Start(ctx)
}

// awaitView returns when a real broker's metadata of the brokers and realTopic are as wanted.
func (c *scaleCluster) awaitView(ctx context.Context, otherwise string, wanted func(*kmsg.MetadataResponse) bool) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	return persist(ctx, func() error {
		view, err := c.metadata(ctx, []string{realTopic})
		if err == nil && !wanted(view) {
			err = errors.New(otherwise)
		}
		return err
	})
}

func (c *scaleCluster) awaitBrokers(ctx context.Context, count int) error {
	return c.awaitView(ctx, fmt.Sprintf("there are not %d brokers", count), func(view *kmsg.MetadataResponse) bool { return len(view.Brokers) == count })
}

func (c *scaleCluster) addStandIns(ctx context.Context) error {
	versions := &kmsg.ApiVersionsResponse{Version: 2}
	answer, err := (&standIn{standIns: &c.others}).relay(ctx, frame(&kmsg.ApiVersionsRequest{Version: versions.Version})[4:])
	if err != nil {
		return err
	}
	if err := versions.ReadFrom(answer[4:]); err != nil {
		return err
	}
	c.others.apis = versions.ApiKeys
	for id := realBrokers + 1; id <= int(c.size); id++ {
		c.standIns = append(c.standIns, &standIn{standIns: &c.others, id: int32(id)})
	}
	c.placeReplicas()
	for _, s := range c.standIns {
		if err := s.listen(ctx); err != nil {
			return err
		}
		if err := c.register(ctx, s); err != nil {
			return err
		}
	}
	return c.awaitBrokers(ctx, int(c.size))
}

func (c *scaleCluster) register(ctx context.Context, s *standIn) error {
	broker := &cluster.Broker{
		ID: cluster.BrokerID(s.id), Ours: s.ours,
		Endpoints: []cluster.Endpoint{{Listener: "PLAINTEXT", Protocol: "PLAINTEXT", Host: "127.0.0.1", Port: s.port}},
	}
	return c.ensemble.Do(ctx, zkclient.Create(registry.BrokerPath(broker.ID), registry.EncodeBroker(broker, time.Now().UnixMilli()), zkclient.Persistent)).Err
}

// placeReplicas puts each partition on random stand-ins. The partitions of a topic have similar sizes, of up to 2 GiB.
func (c *scaleCluster) placeReplicas() {
	random := rand.New(rand.NewPCG(1, 1))
	for i := range c.size.topics() {
		topic, usual := kmsg.CreateTopicsRequestTopic{Topic: scaleTopic(i), NumPartitions: -1, ReplicationFactor: -1}, int64(1)<<(20+random.IntN(11))
		for number := range int32(topicPartitions) {
			assigned := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: number}
			stored := kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: number, Size: usual + random.Int64N(usual)}
			for len(assigned.Replicas) < scaleReplicas {
				s := c.standIns[random.IntN(len(c.standIns))]
				if slices.Contains(assigned.Replicas, s.id) {
					continue
				}
				assigned.Replicas = append(assigned.Replicas, s.id)
				if len(s.replicas) == 0 || s.replicas[len(s.replicas)-1].Topic != topic.Topic {
					s.replicas = append(s.replicas, kmsg.DescribeLogDirsResponseDirTopic{Topic: topic.Topic})
				}
				last := &s.replicas[len(s.replicas)-1]
				last.Partitions = append(last.Partitions, stored)
			}
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, assigned)
		}
		c.placed = append(c.placed, topic)
	}
}

func onRealBrokers(name string, partitions int32, settings ...kmsg.CreateTopicsRequestTopicConfig) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1, Configs: settings}
	for number := range partitions {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{
			Partition: number, Replicas: []int32{1 + number%realBrokers, 1 + (number+1)%realBrokers, 1 + (number+2)%realBrokers},
		})
	}
	return topic
}

func (c *scaleCluster) createTopics(ctx context.Context) error {
	compact := kmsg.CreateTopicsRequestTopicConfig{Name: "cleanup.policy", Value: new("compact")}
	own := []kmsg.CreateTopicsRequestTopic{
		onRealBrokers(realTopic, topicPartitions), onRealBrokers(cluster.OffsetsTopic, 6, compact), onRealBrokers(cluster.TransactionsTopic, 6, compact),
	}
	for some := range slices.Chunk(slices.Concat(own, c.placed), topicsAtATime) {
		response := &kmsg.CreateTopicsResponse{}
		if err := c.askController(ctx, &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: crowdTimeoutMs, Topics: some}, response); err != nil {
			return err
		}
		if err := refusalIn(response); err != nil {
			return err
		}
	}
	c.placed = nil
	return nil
}

// createGroups commits the offsets of one topic for each group.
func (c *scaleCluster) createGroups(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	names := make([]string, c.size.groups())
	for i := range names {
		names[i] = scaleGroup(i)
	}
	coordinators, err := c.coordinators(ctx, groupKey, names)
	if err != nil {
		return err
	}
	return c.Brokers.Each(func(node *fleet.Node) error {
		return shareGroups(node, len(names), func(conn *brokerConnection, i int) error {
			if coordinators[names[i]] != int32(node.ID) {
				return nil
			}
			return persist(ctx, func() error { return conn.expect(commitOf(names[i], scaleTopic(i))) })
		})
	})
}

// The types of the keys in FindCoordinator.
const groupKey, transactionKey = 0, 1

func (c *scaleCluster) coordinators(ctx context.Context, keyType int8, keys []string) (map[string]int32, error) {
	response := &kmsg.FindCoordinatorResponse{}
	err := persist(ctx, func() error {
		err := askNode(ctx, c.Brokers[0], &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorType: keyType, CoordinatorKeys: keys}, response)
		return errors.Join(err, refusalIn(response))
	})
	found := map[string]int32{}
	for _, coordinator := range response.Coordinators {
		found[coordinator.Key] = coordinator.NodeID
	}
	return found, err
}

func commitOf(group, topic string) *kmsg.OffsetCommitRequest {
	committed := kmsg.OffsetCommitRequestTopic{Topic: topic}
	for number := range int32(topicPartitions) {
		committed.Partitions = append(committed.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: number, Offset: standInLogEnd / 2, LeaderEpoch: -1})
	}
	return &kmsg.OffsetCommitRequest{Version: 8, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{committed}}
}

// expect sends a request, and returns the first error in its response.
func (c *brokerConnection) expect(request kmsg.Request) error {
	response := request.ResponseKind()
	if err := c.ask(request, response); err != nil {
		return err
	}
	return refusalIn(response)
}

// refusalIn returns the first error code at any depth of a response. An election that is not needed is none.
func refusalIn(response kmsg.Response) error {
	var search func(reflect.Value) error
	search = func(v reflect.Value) (err error) {
		switch v.Kind() {
		case reflect.Slice:
			for i := 0; i < v.Len() && err == nil && v.Type().Elem().Kind() == reflect.Struct; i++ {
				err = search(v.Index(i))
			}
		case reflect.Struct:
			if code := v.FieldByName("ErrorCode"); code.IsValid() && int16(code.Int()) != kerr.ElectionNotNeeded.Code {
				err = kerr.ErrorForCode(int16(code.Int()))
			}
			for i := 0; i < v.NumField() && err == nil; i++ {
				err = search(v.Field(i))
			}
		default:
		}
		return err
	}
	return search(reflect.ValueOf(response).Elem())
}
