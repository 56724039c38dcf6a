// Command soak looks for leaks. It runs three coordinators and three brokers for an hour, with a light
// load, clients that come and go, and a fault every few seconds. It needs Linux and kcat.
//
//	go build ./cmd/understudy && go run ./bench/soak -program ./understudy
//
// It fails if a record is lost, duplicated or reordered, if a server exits or the cluster does not
// recover, if retention or the cleaner has not run, or if a server's memory, goroutines or descriptors grow.
// It judges no pauses, so the machine may be busy.
// To find a leak, set UNDERSTUDY_PROFILE to a folder for the servers' heap profiles.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"understudy/internal/tools/fleet"
)

const (
	roundEvery = 15 * time.Second
	stepBound  = 10 * time.Minute // only ends a step that hangs
)

func main() {
	program := flag.String("program", "./understudy", "the program to test")
	length := flag.Duration("for", time.Hour, "how long to run, at least")
	rounds := flag.Int("rounds", fewestRounds, "how many rounds to run, at least; fewer than the default show no leaks")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *program, *length, *rounds)
	stop()
	if err != nil {
		log.Fatal("soak: ", err)
	}
}

func run(ctx context.Context, program string, length time.Duration, rounds int) error {
	program, err := filepath.Abs(program)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "soak")
	if err != nil {
		return err
	}
	log.Println("data and logs are in", dir, "and stay there after a failure")
	c, err := newCluster(ctx, program, dir)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := bounded(ctx, c.start); err != nil {
		return err
	}
	number := 0
	for end := time.Now().Add(length); time.Now().Before(end) || number < rounds; number++ {
		next := time.Now().Add(roundEvery)
		err := bounded(ctx, func(ctx context.Context) error { return c.round(ctx, number) })
		if err := errors.Join(err, fleet.Sleep(ctx, time.Until(next)), bounded(ctx, c.measure)); err != nil {
			return fmt.Errorf("round %d: %w", number, err)
		}
	}
	upkeep := bounded(ctx, func(ctx context.Context) error {
		return retry(ctx, func() error { return c.checkUpkeep(number) })
	})
	audit := c.Audit(ctx)
	if err := errors.Join(upkeep, judge(os.Stdout, c.survivors), audit.Err(), c.Stop(ctx)); err != nil {
		return err
	}
	fmt.Println(audit.Records.Acknowledged, "records were acknowledged; each was read once, in order")
	return os.RemoveAll(dir)
}

func bounded(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepBound)
	defer cancel()
	return step(ctx)
}
