package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/platform/port"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const relayTitle = "floor"

// relays are three running relays, and a producer.
type relays struct {
	processes [flushReplicas]*fleet.Process
	addresses []string
	producer  *kgo.Client
}

// startRelays returns something to close also after an error.
func startRelays(ctx context.Context, r *run, partitions int, options ...kgo.Opt) (*relays, error) {
	all := &relays{}
	self, selfErr := os.Executable()
	ports, err := port.Spare(flushReplicas)
	if err = errors.Join(err, selfErr); err != nil {
		return all, err
	}
	var portList []string
	for _, number := range ports {
		portList, all.addresses = append(portList, fmt.Sprint(number)), append(all.addresses, fmt.Sprint("127.0.0.1:", number))
	}
	starting, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := inParallel(flushReplicas, func(i int) error {
		dir, err := r.folder("relay")
		if err == nil {
			command := append([]string{self, "relay-server", dir, fmt.Sprint(partitions), portList[i]}, portList...)
			all.processes[i], err = fleet.Start(starting, fleet.ProcessSpec{Name: "relay", Command: command})
		}
		return err
	}); err != nil {
		return all, err
	}
	all.producer, err = kgo.NewClient(append(options, kgo.SeedBrokers(all.addresses...), kgo.ProducerLinger(0), kgo.DefaultProduceTopic(failoverTopic))...)
	return all, err
}

func (r *relays) close() {
	if r.producer != nil {
		r.producer.Close()
	}
	for _, process := range r.processes {
		if process != nil {
			process.Kill()
		}
	}
}

// tell sends each relay a message on a connection that ends with the relay.
func (r *relays) tell(key int16) (sessions []*rawSession, _ error) {
	for _, address := range r.addresses {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			_, err = conn.Write(relayFrame(key))
		}
		if err != nil {
			return nil, err
		}
		sessions = append(sessions, &rawSession{conn: conn, reader: bufio.NewReader(conn)})
	}
	return sessions, nil
}

func (r *relays) row() *pacedRow {
	row := &pacedRow{name: relayTitle, producer: r.producer}
	for _, process := range r.processes {
		row.pids = append(row.pids, process.PID())
	}
	row.consume = func(context.Context) (func() int64, error) {
		sessions, err := r.tell(relaySubscribe)
		var read atomic.Int64
		for _, s := range sessions {
			go func() {
				for s.exchange(relayFrame(relayNothing)[4:]) == nil {
					read.Add(1)
				}
			}()
		}
		return read.Load, err // the next turn's consumer replaces this one
	}
	return row
}

// killRelay is a round of the fault leader, with its load and its producer's settings. The other relays know the next leaders
// before the kill. So the pause is the kernel's end of the process, and the client's way to the new leaders.
func killRelay(ctx context.Context, r *run) (outcome trial.Outcome, _ error) {
	const retry = 10 * time.Millisecond
	all, err := startRelays(ctx, r, failoverPartitions, kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RetryBackoffFn(func(int) time.Duration { return retry }), kgo.MetadataMinAge(retry))
	defer all.close()
	if err == nil {
		_, err = all.row().consume(ctx)
	}
	if err != nil {
		return outcome, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	gaps := make([]trial.Gap, failoverPartitions)
	go func() {
		for ticks := time.Tick(failoverEvery); ctx.Err() == nil; <-ticks {
			for i := range gaps {
				sent := time.Now()
				all.producer.Produce(ctx, &kgo.Record{Partition: int32(i), Value: make([]byte, 50)}, func(_ *kgo.Record, err error) {
					if err == nil {
						gaps[i].Success(sent)
					}
				})
			}
		}
	}()
	var led []int32
	for number := flushReplicas - 1; number < failoverPartitions; number += flushReplicas {
		led = append(led, int32(number))
	}
	if err := fleet.Sleep(ctx, 200*time.Millisecond); err != nil { // for the connections, and the client's pause after its first metadata
		return outcome, err
	}
	sessions, err := all.tell(relayDoom)
	if err != nil || slices.ContainsFunc(sessions, func(s *rawSession) bool { return s.exchange(relayFrame(relayNothing)[4:]) != nil }) {
		return outcome, errors.Join(errors.New("a relay does not answer"), err)
	}
	return trial.Strike(ctx, gaps, relayTitle, led, trial.Sudden(func() error { all.processes[flushReplicas-1].Kill(); return nil }))
}
