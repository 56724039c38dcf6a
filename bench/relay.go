package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/platform/processor"
	"understudy/internal/platform/socket"
	"understudy/internal/tools/fleet"
)

// Three relays are the floor of three brokers. They exchange as many messages for a record, and write, read and fsync
// the same files. They check nothing, have no coordinator, and need no election.

// A relay's own messages have negative API keys.
const (
	relayFollow    = -1 - iota // the sender is a follower
	relayCopy                  // a Produce request, for a follower
	relayStored                // a follower's next fetch
	relaySubscribe             // the sender is the consumer
	relayNothing               // the consumer's next fetch
	relayDoom                  // the last relay is about to be killed: name other leaders from now on
)

const relayProduceVersion = 7

func relayFrame(key int16) []byte { return sized([]byte{byte(key >> 8), byte(key), 0, 0, 0}) }

func relayCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "relay-server DIR PARTITIONS OWN-PORT PORT PORT PORT",
		Hidden: true, // startRelays runs it as a process of its own
		Args:   cobra.ExactArgs(3 + flushReplicas),
		RunE: func(cmd *cobra.Command, args []string) error {
			numbers := make([]int, len(args)-1)
			for i, arg := range args[1:] {
				var err error
				if numbers[i], err = strconv.Atoi(arg); err != nil {
					return err
				}
			}
			r := &relay{partitions: numbers[0], ports: numbers[2:], stored: map[net.Conn]int{}}
			return r.run(cmd.Context(), args[0], numbers[1])
		},
	}
}

type relay struct {
	fileFloor  // a file for each partition
	partitions int
	ports      []int // by broker id
	doomed     atomic.Bool
	joined     sync.WaitGroup // the followers

	mu       sync.Mutex
	stored   map[net.Conn]int // how many of waiting each follower has
	waiting  []relayed
	consumer net.Conn
}

// relayed is a Produce request whose batches are in the files.
type relayed struct {
	producer        net.Conn
	frame, response []byte
	readAgain       func()
}

func (r *relay) run(ctx context.Context, dir string, port int) error {
	processor.RelaxTimers()
	listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err = errors.Join(err, r.open(dir, (r.partitions+flushReplicas-1)/flushReplicas)); err != nil {
		return err
	}
	r.syncInRounds(1)
	r.joined.Add(len(r.ports) - 1)
	go func() { r.joined.Wait(); fmt.Println(fleet.ReadyPrefix, "relay") }()
	for _, leader := range slices.DeleteFunc(slices.Clone(r.ports), func(other int) bool { return other == port }) {
		if err := fleet.Poll(ctx, time.Millisecond, func() error {
			conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", leader))
			if err == nil {
				go r.serve(socket.Quiet(conn))
				_, err = conn.Write(relayFrame(relayFollow))
			}
			return err
		}); err != nil {
			return err
		}
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go r.serve(socket.Quiet(conn))
	}
}

// serve ignores the errors of writes: the next read has them, too.
func (r *relay) serve(conn net.Conn) {
	defer conn.Close()
	defer r.change(func() { delete(r.stored, conn) })
	for reader := bufio.NewReader(conn); ; {
		frame, err := readAnswer(reader, nil)
		if err != nil {
			return
		}
		switch key := int16(binary.BigEndian.Uint16(frame)); key {
		case relayFollow:
			r.change(func() { r.stored[conn] = 0 })
			r.joined.Done()
		case relayCopy:
			if _, err = r.write(frame); err == nil {
				_, _ = conn.Write(relayFrame(relayStored))
			}
		case relayStored:
			r.change(func() { r.stored[conn]++ })
		case relaySubscribe:
			r.change(func() { r.consumer = conn })
		case relayNothing:
		case relayDoom:
			r.doomed.Store(true)
			_, _ = conn.Write(relayFrame(relayNothing))
		case kmsg.Produce.Int16():
			err = r.produce(conn, frame)
		default:
			_, _ = conn.Write(responseFrame(frame, r.describe(kmsg.Key(key))))
		}
		if err != nil {
			return
		}
	}
}

func responseFrame(request []byte, response kmsg.Response) []byte {
	response.SetVersion(int16(binary.BigEndian.Uint16(request[2:])))
	return sized(response.AppendTo(slices.Clone(request[4:8])))
}

// write appends the batches of a Produce request to their files.
func (r *relay) write(frame []byte) (relayed, error) {
	request, response := kmsg.ProduceRequest{Version: relayProduceVersion}, &kmsg.ProduceResponse{}
	if err := request.ReadFrom(frame[10+binary.BigEndian.Uint16(frame[8:]):]); err != nil {
		return relayed{}, err
	}
	topic := request.Topics[0]
	response.Topics = []kmsg.ProduceResponseTopic{{Topic: topic.Topic}}
	starts := make([]int64, len(topic.Partitions))
	for i, part := range topic.Partitions {
		file := &r.files[part.Partition]
		starts[i] = file.size.Add(int64(len(part.Records))) - int64(len(part.Records))
		if _, err := file.WriteAt(part.Records, starts[i]); err != nil {
			return relayed{}, err
		}
		file.dirty.Store(true)
		response.Topics[0].Partitions = append(response.Topics[0].Partitions, kmsg.ProduceResponseTopicPartition{Partition: part.Partition})
	}
	return relayed{frame: frame, response: responseFrame(frame, response), readAgain: func() {
		for i, part := range topic.Partitions {
			if _, err := r.files[part.Partition].ReadAt(part.Records, starts[i]); err != nil { // the frame has the same bytes
				log.Fatal(err) // without the read, the floor would look cheaper
			}
		}
	}}, nil
}

func (r *relay) produce(conn net.Conn, frame []byte) error {
	request, err := r.write(frame)
	if err != nil {
		return err
	}
	request.producer = conn
	copy(frame, relayFrame(relayCopy)[4:6])
	r.change(func() {
		r.waiting = append(r.waiting, request)
		for follower := range r.stored {
			request.sendTo(follower)
		}
	})
	return nil
}

func (r relayed) sendTo(conn net.Conn) {
	r.readAgain()
	_, _ = conn.Write(sized(r.frame))
}

// change calls do under the lock. Then it acknowledges the requests that all followers have.
func (r *relay) change(do func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	do()
	committed := len(r.waiting)
	for _, count := range r.stored {
		committed = min(committed, count)
	}
	for _, request := range r.waiting[:committed] {
		if _, _ = request.producer.Write(request.response); r.consumer != nil {
			request.sendTo(r.consumer)
		}
	}
	r.waiting = slices.Delete(r.waiting, 0, committed)
	for follower := range r.stored {
		r.stored[follower] -= committed
	}
}

// describe answers the other requests of a producer.
func (r *relay) describe(key kmsg.Key) kmsg.Response {
	switch key {
	case kmsg.InitProducerID:
		return &kmsg.InitProducerIDResponse{ProducerID: 1}
	case kmsg.Metadata:
		leaders, epoch := len(r.ports), int32(0)
		if r.doomed.Load() {
			leaders, epoch = leaders-1, 1
		}
		view := &kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{Topic: new(failoverTopic)}}}
		for id, port := range r.ports {
			view.Brokers = append(view.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(id), Host: "127.0.0.1", Port: int32(port)})
		}
		for number := range r.partitions {
			leader := number % len(r.ports)
			if leader >= leaders {
				leader = number % leaders
			}
			view.Topics[0].Partitions = append(view.Topics[0].Partitions,
				kmsg.MetadataResponseTopicPartition{Partition: int32(number), Leader: int32(leader), LeaderEpoch: epoch})
		}
		return view
	}
	return &kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{ // the last versions without tagged fields
		{ApiKey: kmsg.Produce.Int16(), MaxVersion: relayProduceVersion},
		{ApiKey: kmsg.Metadata.Int16(), MaxVersion: 7},
		{ApiKey: kmsg.InitProducerID.Int16(), MaxVersion: 1},
	}}
}
