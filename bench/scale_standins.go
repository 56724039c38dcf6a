package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/wire"
	"understudy/internal/tools/fleet"
)

// standIns are brokers that store nothing. They agree to all that the controller says, and describe the replicas that
// the benchmark has given them. A real broker answers their other requests.
type standIns struct {
	real      fleet.Nodes
	apis      []kmsg.ApiVersionsResponseApiKey // of the real brokers
	ours      bool                             // they claim to be brokers of understudy
	announced atomic.Int64                     // bytes of the controller's requests
	serving   sync.WaitGroup
}

type standIn struct {
	*standIns
	id       int32
	port     int32
	replicas []kmsg.DescribeLogDirsResponseDirTopic
}

// standInLogEnd is where every log of a stand-in ends.
const standInLogEnd = 1000

// listen serves until the context ends.
func (s *standIn) listen(ctx context.Context) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	s.port = int32(listener.Addr().(*net.TCPAddr).Port)
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	s.serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.serving.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
				for reader := bufio.NewReader(conn); s.serveOne(ctx, reader, conn) == nil; {
				}
			})
		}
	})
	return nil
}

func (s *standIn) serveOne(ctx context.Context, from *bufio.Reader, to io.Writer) error {
	message, err := s.readRequest(from)
	if err != nil {
		return err
	}
	header := kbin.Reader{Src: message}
	request := kmsg.RequestForKey(header.Int16())
	if request == nil {
		return errors.New("an unknown request")
	}
	request.SetVersion(header.Int16())
	answer := kbin.AppendInt32(nil, header.Int32())
	if !isAnnouncement(request.Key()) {
		if header.NullableString(); request.IsFlexible() {
			kmsg.SkipTags(&header)
		}
		if err := request.ReadFrom(header.Src); err != nil {
			return err
		}
	}
	response, err := s.answer(ctx, request)
	switch {
	case err != nil:
	case response == nil:
		answer, err = s.relay(ctx, message)
	case request.IsFlexible() && request.Key() != kmsg.ApiVersions.Int16():
		answer = response.AppendTo(append(answer, 0)) // no tags in the header
	default:
		answer = response.AppendTo(answer)
	}
	if err == nil {
		_, err = to.Write(sized(answer))
	}
	return err
}

func isAnnouncement(key int16) bool {
	return key == kmsg.LeaderAndISR.Int16() || key == kmsg.UpdateMetadata.Int16()
}

// readRequest returns only the beginning of an announcement. To decode all would take longer than the servers need.
func (s *standIn) readRequest(from *bufio.Reader) ([]byte, error) {
	const beginning = 4 + 2 + 2 + 4 // size, key, version, correlation id
	head, err := from.Peek(beginning)
	if err != nil {
		return nil, err
	}
	if !isAnnouncement(int16(binary.BigEndian.Uint16(head[4:]))) {
		return readAnswer(from, nil)
	}
	message, size := slices.Clone(head[4:]), 4+int64(binary.BigEndian.Uint32(head))
	s.announced.Add(size)
	buffer := make([]byte, min(size, 256<<10))
	for ; size > 0 && err == nil; size -= int64(len(buffer)) {
		_, err = io.ReadFull(from, buffer[:min(size, int64(len(buffer)))])
	}
	return message, err
}

// answer returns nil for a request that any broker answers alike.
func (s *standIn) answer(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	response := request.ResponseKind()
	switch request := request.(type) {
	case *kmsg.LeaderAndISRRequest, *kmsg.UpdateMetadataRequest, *kmsg.ListGroupsRequest, *kmsg.ListTransactionsRequest:
	case *kmsg.ApiVersionsRequest:
		if versions := response.(*kmsg.ApiVersionsResponse); request.Version > 0 && !(s.ours && wire.TellID(request, versions, s.id)) {
			versions.ApiKeys = s.apis
		}
	case *kmsg.StopReplicaRequest:
		stopped := response.(*kmsg.StopReplicaResponse)
		for _, topic := range request.Topics {
			for _, p := range topic.PartitionStates {
				stopped.Partitions = append(stopped.Partitions, kmsg.StopReplicaResponsePartition{Topic: topic.Topic, Partition: p.Partition})
			}
		}
	case *kmsg.ListOffsetsRequest:
		response.(*kmsg.ListOffsetsResponse).Topics = standInOffsets(request)
	case *kmsg.DescribeLogDirsRequest:
		dir := kmsg.DescribeLogDirsResponseDir{Dir: "/data", TotalBytes: 8 << 40, UsableBytes: 6 << 40}
		if request.Topics == nil {
			dir.Topics = s.replicas
		}
		response.(*kmsg.DescribeLogDirsResponse).Dirs = []kmsg.DescribeLogDirsResponseDir{dir}
	case *kmsg.DescribeConfigsRequest:
		if len(request.Resources) != 1 || request.Resources[0].ResourceName != fmt.Sprint(s.id) {
			return nil, nil
		}
		return response, s.borrowSettings(ctx, request, response.(*kmsg.DescribeConfigsResponse))
	default:
		return nil, nil
	}
	return response, nil
}

func standInOffsets(request *kmsg.ListOffsetsRequest) (topics []kmsg.ListOffsetsResponseTopic) {
	const oldest = -2
	for _, asked := range request.Topics {
		topic := kmsg.ListOffsetsResponseTopic{Topic: asked.Topic}
		for _, p := range asked.Partitions {
			found := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Timestamp: -1}
			if p.Timestamp != oldest {
				found.Offset = standInLogEnd
			}
			topic.Partitions = append(topic.Partitions, found)
		}
		topics = append(topics, topic)
	}
	return topics
}

// borrowSettings describes the settings of a real broker as this one's.
func (s *standIn) borrowSettings(ctx context.Context, request *kmsg.DescribeConfigsRequest, response *kmsg.DescribeConfigsResponse) error {
	node := s.anyReal()
	request.Resources[0].ResourceName = fmt.Sprint(node.ID)
	err := askNode(ctx, node, request, response)
	for i := range response.Resources {
		response.Resources[i].ResourceName = fmt.Sprint(s.id)
	}
	return err
}

func (s *standIn) relay(ctx context.Context, message []byte) ([]byte, error) {
	c, err := dialBroker(s.anyReal().Addr)
	if err != nil {
		return nil, err
	}
	defer c.conn.Close()
	defer context.AfterFunc(ctx, func() { _ = c.conn.Close() })()
	if _, err := c.conn.Write(sized(message)); err != nil {
		return nil, err
	}
	return readAnswer(c.reader, nil)
}

// anyReal prefers a broker that runs.
func (s *standIns) anyReal() *fleet.Node {
	return s.real[max(0, slices.IndexFunc(s.real, func(n *fleet.Node) bool { return n.Process() != nil }))]
}
