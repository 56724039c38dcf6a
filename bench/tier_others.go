package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"understudy/internal/tools/fleet"
)

// These rows show what tiered storage costs the clients that do not use it.

func (t *tierRun) disturbProducer(ctx context.Context) error {
	fmt.Printf("a producer of %d records/s, during uploads and remote reads of other topics\n", t.pace)
	return t.withOurs(ctx, 1, func(c *tierCluster) error {
		remote, remoteErr := c.remoteTopic(ctx, 1)
		probe, err := c.topic(ctx, 1, 1, 256, 0)
		if err = errors.Join(err, remoteErr); err != nil {
			return err
		}
		return errors.Join(t.probeDuring(ctx, c, probe, remote, 100), t.probeDuring(ctx, c, probe, remote, 0))
	})
}

// probeDuring measures with one pace of reads. rate limits the consumer, in MB/s; 0 is no limit.
func (t *tierRun) probeDuring(ctx context.Context, c *tierCluster, probe, remote *topicStream, rate int64) error {
	var alone, local, tiered []float64
	measure := func(p99 *[]float64, during func() error) error {
		took, err := paced(sendingBy(ctx, probe.admin, probe.size), t.pace, during)
		*p99 = append(*p99, summarise(took).p99.Seconds()*1000)
		return err
	}
	for range t.repeat {
		backlog, err := c.topic(ctx, 1, 1, 64, max(1, t.volume/2))
		if err != nil {
			return err
		}
		const flushing = 2 * time.Second // of the backlog
		err = errors.Join(fleet.Sleep(ctx, flushing), measure(&alone, lasting(2*time.Second)), measure(&local, func() error {
			return backlog.readDuring(ctx, rate, lasting(2*time.Second))
		}), measure(&tiered, func() error {
			return remote.readDuring(ctx, rate, func() error { return backlog.tier(ctx, 0.25) })
		}))
		if err != nil {
			return err
		}
	}
	name := "p99, ms; reads at full speed"
	if rate > 0 {
		name = fmt.Sprintf("p99, ms; reads at %d MB/s", rate)
	}
	pair{tiered, alone}.print(name, "alone")
	pair{local, alone}.print("the same with only local reads", "alone")
	return nil
}

// readDuring reads partition 0 again and again while something runs.
func (s *topicStream) readDuring(ctx context.Context, rate int64, something func() error) error {
	done := make(chan error, 1)
	go func() { done <- something() }()
	err := s.connected(s.leader(), func(conn net.Conn) error {
		reading, stop := context.WithCancel(ctx)
		defer stop()
		due := time.Now()
		c := consuming{topic: s.topic, partitionMax: 1 << 20, partitions: []int32{0}, end: []int64{s.stored / int64(s.size)}}
		c.arrived = func(int64) {
			if len(done) > 0 {
				stop()
			} else if rate > 0 {
				due = due.Add(time.Duration(s.encoded.bytes/rate) * time.Microsecond)
				time.Sleep(time.Until(due))
			}
		}
		for len(done) == 0 {
			c.next = []int64{0}
			if err := c.run(reading, conn); err != nil && len(done) == 0 {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, <-done)
}

func (t *tierRun) compareUnused(ctx context.Context) error {
	if t.baseline == "" {
		fmt.Println("a cluster without tiered storage: needs --baseline")
		return nil
	}
	fmt.Println("a cluster without tiered storage")
	var size, write, read, ack pair
	for round := range 2 * t.repeat {
		side := (round + 1) / 2 % 2 // neither is always first
		binary := []string{t.binary, t.baseline}[side]
		info, err := os.Stat(binary)
		if err != nil {
			return err
		}
		size.add(side, float64(info.Size())/1e6)
		err = t.with(ctx, fleet.Understudy(binary, ""), 1, nil, func(c *tierCluster) error {
			s, err := c.topic(ctx, streamPartitions, 1, 1024, 0)
			if err != nil {
				return err
			}
			took, ackErr := paced(sendingBy(ctx, s.admin, s.size), t.pace, lasting(time.Second))
			writing, _, writeErr := costOf(c.Fleet, func() error { _, err := s.produce(ctx, t.volume<<20); return err })
			reading, _, readErr := costOf(c.Fleet, func() error { _, err := s.consume(ctx); return err })
			ack.add(side, summarise(took).median.Seconds()*1e6)
			write.add(side, perGiB(writing, t.volume<<20))
			read.add(side, perGiB(reading, t.volume<<20))
			return errors.Join(ackErr, writeErr, readErr)
		})
		if err != nil {
			return err
		}
	}
	write.print("produce, CPU s per GiB", "baseline")
	read.print("consume, CPU s per GiB", "baseline")
	ack.print("median time to acknowledge, µs", "baseline")
	size.print("the program, MB", "baseline")
	return nil
}
