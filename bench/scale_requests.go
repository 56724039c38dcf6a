package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/fleet"
)

// How often a row is repeated in a round.
const often, seldom = 300, 10

// scaleClients are connections to the real brokers, while none has failed.
type scaleClients struct {
	connections        []*brokerConnection
	controller         *brokerConnection // it also leads partition 0 of realTopic
	group, transaction *brokerConnection // the coordinators of scaleGroup(0), as a group and as a transactional id
}

func (c *scaleCluster) connect(ctx context.Context) (*scaleClients, error) {
	key := scaleGroup(0)
	groups, err := c.coordinators(ctx, groupKey, []string{key})
	transactions, failed := c.coordinators(ctx, transactionKey, []string{key})
	if err := errors.Join(err, failed); err != nil {
		return nil, err
	}
	s := &scaleClients{}
	for _, node := range c.Brokers {
		conn, err := dialBroker(node.Addr)
		if err != nil {
			s.close()
			return nil, err
		}
		s.connections = append(s.connections, conn)
	}
	s.controller, s.group, s.transaction = s.connections[0], s.connections[groups[key]-1], s.connections[transactions[key]-1]
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, conn := range s.connections { // Apache's brokers refuse until they have a block of ids
		if err := persist(ctx, func() error { return conn.expect(newProducer()) }); err != nil {
			s.close()
			return nil, err
		}
	}
	return s, nil
}

func newProducer() kmsg.Request {
	return &kmsg.InitProducerIDRequest{Version: 4, ProducerID: -1, ProducerEpoch: -1}
}

func (s *scaleClients) close() {
	for _, c := range s.connections {
		_ = c.conn.Close() // its broker may have been killed
	}
}

// asking returns a row that is named after its request.
func asking(to *brokerConnection, detail string, times int, request func(i int) kmsg.Request) scaleRow {
	return scaleRow{name: kmsg.NameForKey(request(0).Key()) + detail, times: times, do: func(_ context.Context, i int) (string, error) {
		return "", to.expect(request(i))
	}}
}

func repeating(to *brokerConnection, detail string, times int, request kmsg.Request) scaleRow {
	return asking(to, detail, times, func(int) kmsg.Request { return request })
}

// requests are those of clients, and those of tools that only read.
func (s *scaleClients) requests() []scaleRow {
	topic, group := scaleTopic(0), scaleGroup(0)
	fetch, fetched := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition() // zeros would be sent as tagged fields
	fetch.Version, fetch.MaxBytes, fetched.PartitionMaxBytes = 12, 1, 1
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: realTopic, Partitions: []kmsg.FetchRequestTopicPartition{fetched}}}
	offsets := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: realTopic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}},
	}}}
	quotas := func(match kmsg.QuotasMatchType, name *string) kmsg.Request {
		return &kmsg.DescribeClientQuotasRequest{Version: 1, Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "user", MatchType: match, Match: name}}}
	}
	return []scaleRow{
		{name: "a second without requests", times: 1, do: func(ctx context.Context, _ int) (string, error) { return "", fleet.Sleep(ctx, time.Second) }},
		repeating(s.controller, ", acks=all", often, oneRecordEach([]topicPartition{{Topic: realTopic}})),
		repeating(s.controller, "", often, fetch),
		repeating(s.controller, "", often, offsets),
		repeating(s.controller, " of a topic", often, &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}),
		repeating(s.controller, " of all topics", 1, &kmsg.MetadataRequest{Version: 9}),
		repeating(s.controller, "", often, &kmsg.DescribeClusterRequest{}),
		repeating(s.controller, "", often, &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{group}}),
		repeating(s.group, "", often, commitOf(group, topic)),
		repeating(s.group, "", often, &kmsg.OffsetFetchRequest{Version: 7, Group: group}),
		repeating(s.group, "", often, &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{group}}),
		{name: "a member joins a group, and leaves", times: seldom, do: func(context.Context, int) (string, error) { return "", s.joinAndLeave() }},
		repeating(s.group, ", a third of all", seldom, &kmsg.ListGroupsRequest{Version: 4}),
		repeating(s.controller, "", often, newProducer()),
		repeating(s.transaction, " with a transactional id", often, &kmsg.InitProducerIDRequest{
			Version: 4, TransactionalID: &group, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1,
		}),
		repeating(s.controller, " of a topic", often, &kmsg.DescribeConfigsRequest{
			Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}},
		}),
		repeating(s.controller, " of a topic", seldom, &kmsg.DescribeACLsRequest{
			Version: 2, ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: &topic, ResourcePatternType: kmsg.ACLResourcePatternTypeMatch,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}),
		repeating(s.controller, " of a user", often, quotas(kmsg.QuotasMatchTypeExact, new("user-0"))),
		repeating(s.controller, " of all users", 1, quotas(kmsg.QuotasMatchTypeAny, nil)),
		repeating(s.controller, "", often, &kmsg.DescribeLogDirsRequest{Version: 4}),
		repeating(s.controller, "", seldom, &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: crowdTimeoutMs}),
	}
}

func (s *scaleClients) joinAndLeave() error {
	m := groupMember{brokerConnection: s.group, group: scaleGroup(0)}
	if err := errors.Join(m.identify(), m.rebalance(0)); err != nil {
		return err
	}
	return m.expect(&kmsg.LeaveGroupRequest{Version: 4, Group: m.group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: m.id}}})
}

// changes are the requests that write to the ensemble. Each call has a topic or a user of its own.
func (s *scaleClients) changes() []scaleRow {
	name := func(i int) string { return fmt.Sprint("new-", i) }
	change := func(request func(i int) kmsg.Request) scaleRow { return asking(s.controller, "", seldom, request) }
	return []scaleRow{
		change(func(i int) kmsg.Request {
			return &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: crowdTimeoutMs, Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: name(i), NumPartitions: -1, ReplicationFactor: -1,
				ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{realBrokers + 1, realBrokers + 2}}},
			}}}
		}),
		asking(s.controller, ", to validate a placement", seldom, func(int) kmsg.Request {
			return &kmsg.CreateTopicsRequest{Version: 5, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: "placed", NumPartitions: topicPartitions, ReplicationFactor: scaleReplicas,
			}}}
		}),
		change(func(i int) kmsg.Request {
			return &kmsg.CreatePartitionsRequest{Version: 2, TimeoutMillis: crowdTimeoutMs, Topics: []kmsg.CreatePartitionsRequestTopic{{
				Topic: name(i), Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{realBrokers + 2, realBrokers + 1}}},
			}}}
		}),
		change(func(i int) kmsg.Request {
			return &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name(i),
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("86400000")}},
			}}}
		}),
		change(func(i int) kmsg.Request {
			return &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: crowdTimeoutMs, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
				Topic: name(i), Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{realBrokers + 2, realBrokers + 1}}},
			}}}
		}),
		change(func(i int) kmsg.Request {
			return &kmsg.ElectLeadersRequest{Version: 2, TimeoutMillis: crowdTimeoutMs, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: name(i), Partitions: []int32{0}}}}
		}),
		change(func(i int) kmsg.Request {
			return &kmsg.DeleteTopicsRequest{Version: 4, TimeoutMillis: crowdTimeoutMs, TopicNames: []string{name(i)}}
		}),
		change(func(i int) kmsg.Request {
			return &kmsg.CreateACLsRequest{Version: 2, Creations: []kmsg.CreateACLsRequestCreation{{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name(i), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
			}}}
		}),
		change(func(i int) kmsg.Request {
			return &kmsg.DeleteACLsRequest{Version: 2, Filters: []kmsg.DeleteACLsRequestFilter{{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: new(name(i)), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
			}}}
		}),
		change(func(i int) kmsg.Request {
			return &kmsg.AlterClientQuotasRequest{Version: 1, Entries: []kmsg.AlterClientQuotasRequestEntry{{
				Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new(name(i))}},
				Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e6}},
			}}}
		}),
	}
}
