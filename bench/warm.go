package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"understudy/internal/tools/fleet"
)

// warmUpMax ends the warm-up of JVMs that keep compiling.
const warmUpMax = 30 * time.Second

// compileTime is the processor time of a JVM's compilers. Other programs have none.
func compileTime(pid int) (total time.Duration) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, thread := range threads {
		if text, _ := os.ReadFile(thread); bytes.Contains(text, []byte(" CompilerThre)")) { // another thread may have ended
			used, _ := timeInStat(text)
			total += used
		}
	}
	return total
}

// warm repeats some work until the JVMs compile for less than a twentieth of its time. Without JVMs, it runs once.
func warm(f *fleet.Fleet, work func() error) error {
	compiling := func() (total time.Duration, _ error) {
		for _, pid := range processesOf(f) {
			total += compileTime(pid)
		}
		return total, nil
	}
	for began := time.Now(); ; {
		cpu, wall, err := costBy(compiling, work)
		if err != nil || cpu < wall/20 {
			return err
		}
		if time.Since(began) > warmUpMax {
			fmt.Printf("after %v, the JVMs still compile for %d %% of a core\n", warmUpMax, 100*cpu/wall)
			return nil
		}
	}
}

// warmBrokers sends small requests. With large ones, the disk would be full before a JVM has counted enough calls.
func warmBrokers(ctx context.Context, f *fleet.Fleet, options streamOptions) (err error) {
	options.batch = 4 * diskRecordBytes
	row := &streamRow{options: &options, size: diskRecordBytes, codecName: "none", replicas: len(f.Brokers), client: encodedClient}
	s := &topicStream{streamRow: row, fleet: f, topic: "warm-up"}
	defer s.close(ctx)
	if err = s.createTopic(ctx); err != nil {
		return err
	}
	if s.encoded, err = s.encode(); err != nil {
		return err
	}
	return warm(f, func() error {
		_, err := s.produce(ctx, 32<<20)
		_, readErr := s.consume(ctx)
		return errors.Join(err, readErr)
	})
}
