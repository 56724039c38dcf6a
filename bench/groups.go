package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/fleet"
)

type groupsOptions struct {
	runOptions
	members int
	count   int
	idle    int
}

const groupsTopic = "read"

func groupsCommand() *cobra.Command {
	var options groupsOptions
	cmd := benchmark("groups", "Measure the rebalances of a large consumer group, and the memory of idle groups", &options.runOptions, options.run)
	cmd.Flags().IntVar(&options.members, "members", 1000, "members of the large group")
	cmd.Flags().IntVar(&options.count, "count", 30, "rebalances")
	cmd.Flags().IntVar(&options.idle, "idle", 10_000, "idle groups")
	options.register(cmd)
	return cmd
}

func (o *groupsOptions) run(ctx context.Context, r *run) error {
	fmt.Printf("1 broker, classic protocol; rebalance: %d members, each with a connection, join at the same time; until the last one has its assignment; %d rebalances;\n", o.members, o.count)
	fmt.Printf("idle: %d groups of one member with one committed offset, without the memory of connections\n\n", o.idle)
	fmt.Printf("%-28s %18s %18s %22s %16s\n", "", "rebalance p50, ms", "rebalance p99, ms", "CPU per rebalance, ms", "KiB per group")
	return r.eachFleet(ctx, "groups", 1, o.measure)
}

func (o *groupsOptions) measure(ctx context.Context, f *fleet.Fleet, name string) error {
	if _, err := prepareGroups(ctx, f, 1); err != nil {
		return err
	}
	memory, err := idleGroups(f.Brokers[0], o.idle)
	if err != nil {
		return err
	}
	rebalances, cpu, err := rebalance(f, o)
	if err != nil {
		return err
	}
	q := summarise(rebalances)
	fmt.Printf("%-28s %18s %18s %22s %16.1f\n", name, ms(q.median), ms(q.p99), ms(cpu/time.Duration(o.count)), memory)
	return nil
}

// prepareGroups makes the topic that the groups read, with a replica on each broker. It waits until
// groups are served, and returns the coordinator of the first one.
func prepareGroups(ctx context.Context, f *fleet.Fleet, partitions int32) (*fleet.Node, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(f.Bootstrap()...))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	bounded, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(bounded, partitions, int16(len(f.Brokers)), nil, groupsTopic); err != nil {
		return nil, err
	}
	const first = "first"
	// This makes __consumer_offsets, too.
	if err := persist(bounded, func() error { _, err := admin.FetchOffsets(bounded, first); return err }); err != nil {
		return nil, err
	}
	found := admin.FindGroupCoordinators(bounded, first)[first]
	coordinator, _ := f.Broker(found.NodeID)
	return coordinator, found.Err
}

// idleGroups makes groups, and returns the broker's memory for each in KiB.
func idleGroups(broker *fleet.Node, count int) (float64, error) {
	before, err := idleMemory(idleFor, broker.Process())
	if err != nil {
		return 0, err
	}
	err = shareGroups(broker, count, func(c *brokerConnection, group int) error {
		m := groupMember{brokerConnection: c, group: fmt.Sprintf("idle-%d", group)}
		return errors.Join(m.identify(), m.rebalance(0), m.commit(1, 1000))
	})
	if err != nil {
		return 0, err
	}
	after, err := idleMemory(idleFor, broker.Process())
	return float64(after-before) / float64(count), err
}

// rebalance makes a large group and lets all members join it again repeatedly. It returns how long
// each rebalance took, and the servers' processor time for all.
func rebalance(f *fleet.Fleet, options *groupsOptions) (took []time.Duration, cpu time.Duration, err error) {
	members := make([]groupMember, options.members)
	for i := range members {
		c, err := dialBroker(f.Brokers[0].Addr)
		if err != nil {
			return nil, 0, err
		}
		defer c.conn.Close()
		members[i] = groupMember{brokerConnection: c, group: "large"}
		if err := members[i].identify(); err != nil {
			return nil, 0, err
		}
		if i == 0 { // the first member of a group does not wait for the others
			if err := members[0].rebalance(0); err != nil {
				return nil, 0, err
			}
		}
	}
	all := func(round int) error {
		return inParallel(len(members), func(i int) error { return members[i].rebalance(round) })
	}
	const warmUp = 10
	for round := range warmUp {
		if err := all(1 + round); err != nil {
			return nil, 0, err
		}
	}
	cpu, _, err = costOf(f, func() error {
		for round := range options.count {
			began := time.Now()
			if err := all(1 + warmUp + round); err != nil {
				return err
			}
			took = append(took, time.Since(began))
		}
		return nil
	})
	return took, cpu, err
}

// shareGroups calls do for the numbers of so many groups. Each of some connections serves its share.
func shareGroups(broker *fleet.Node, count int, do func(c *brokerConnection, group int) error) error {
	const connections = 20
	return inParallel(connections, func(i int) error {
		c, err := dialBroker(broker.Addr)
		if err != nil {
			return err
		}
		defer c.conn.Close()
		for group := i; group < count && err == nil; group += connections {
			err = do(c, group)
		}
		return err
	})
}

func inParallel(count int, do func(i int) error) error {
	errs := make([]error, count)
	var wait sync.WaitGroup
	for i := range count {
		wait.Go(func() { errs[i] = do(i) })
	}
	wait.Wait()
	return errors.Join(errs...)
}

// brokerConnection sends one request at a time.
type brokerConnection struct {
	conn   net.Conn
	reader *bufio.Reader
	buffer []byte
}

func dialBroker(addr string) (*brokerConnection, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	return &brokerConnection{conn: conn, reader: bufio.NewReader(conn)}, nil
}

// ask sends a request and reads its answer. Both need a flexible version.
func (c *brokerConnection) ask(request kmsg.Request, response kmsg.Response) error {
	_, err := c.conn.Write(frame(request))
	if err != nil {
		return err
	}
	if c.buffer, err = readAnswer(c.reader, c.buffer); err != nil {
		return err
	}
	response.SetVersion(request.GetVersion())
	return response.ReadFrom(c.buffer[5:]) // after correlation id and no tags
}

// groupMember is a consumer without anything but its membership.
type groupMember struct {
	*brokerConnection
	group      string
	id         string
	generation int32
}

func (m *groupMember) join(round int) (*kmsg.JoinGroupResponse, error) {
	metadata := kmsg.NewConsumerMemberMetadata()
	metadata.Topics, metadata.UserData = []string{groupsTopic}, fmt.Append(nil, round)
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name, protocol.Metadata = "range", metadata.AppendTo(nil)
	request := kmsg.NewPtrJoinGroupRequest()
	request.SetVersion(7)
	request.Group, request.MemberID, request.ProtocolType = m.group, m.id, "consumer"
	request.SessionTimeoutMillis, request.RebalanceTimeoutMillis = 1_800_000, 300_000 // members send no heartbeats
	request.Protocols = []kmsg.JoinGroupRequestProtocol{protocol}
	response := kmsg.NewPtrJoinGroupResponse()
	err := m.ask(request, response)
	return response, errors.Join(err, kerr.ErrorForCode(response.ErrorCode))
}

// identify gets a member id. The group's next rebalance waits for this member.
func (m *groupMember) identify() error {
	response, err := m.join(0)
	m.id = response.MemberID
	if !errors.Is(err, kerr.MemberIDRequired) {
		return fmt.Errorf("a new member of group %s got no id: %w", m.group, err)
	}
	return nil
}

// rebalance joins with new metadata, which starts a rebalance, and gets an assignment. The leader
// assigns a partition to each member.
func (m *groupMember) rebalance(round int) error {
	joined, err := m.join(round)
	if err != nil {
		return err
	}
	m.generation = joined.Generation
	request := kmsg.NewPtrSyncGroupRequest()
	request.SetVersion(5)
	request.Group, request.MemberID, request.Generation = m.group, m.id, m.generation
	request.ProtocolType, request.Protocol = joined.ProtocolType, joined.Protocol
	for i, member := range joined.Members {
		assignment := kmsg.NewConsumerMemberAssignment()
		assignment.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: groupsTopic, Partitions: []int32{int32(i)}}}
		request.GroupAssignment = append(request.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: member.MemberID, MemberAssignment: assignment.AppendTo(nil)})
	}
	response := kmsg.NewPtrSyncGroupResponse()
	return errors.Join(m.ask(request, response), kerr.ErrorForCode(response.ErrorCode))
}

// commit commits an offset for each of the topic's first partitions.
func (m *groupMember) commit(partitions int32, offset int64) error {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.SetVersion(8)
	request.Group, request.MemberID, request.Generation = m.group, m.id, m.generation
	topic := kmsg.OffsetCommitRequestTopic{Topic: groupsTopic}
	for i := range partitions {
		partition := kmsg.NewOffsetCommitRequestTopicPartition()
		partition.Partition, partition.Offset = i, offset
		topic.Partitions = append(topic.Partitions, partition)
	}
	request.Topics = []kmsg.OffsetCommitRequestTopic{topic}
	response := kmsg.NewPtrOffsetCommitResponse()
	if err := m.ask(request, response); err != nil {
		return err
	}
	for _, partition := range response.Topics[0].Partitions {
		if partition.ErrorCode != 0 {
			return kerr.ErrorForCode(partition.ErrorCode)
		}
	}
	return nil
}
