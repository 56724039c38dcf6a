// Command chaos is the fault matrix. It strikes real servers of a cluster under load with faults,
// each in every role that a server can have, and reports what the clients noticed:
//
//	go run ./bench/chaos                                    everything
//	go run ./bench/chaos -day 3                             a seventh of it
//	go run ./bench/chaos -faults kill,clone -roles leader   some cells
//	go run ./bench/chaos -faults flood -hold 10m            lets a fault last longer
//	go run ./bench/chaos -cells                             lists the cells
//
// Every cell has its own cluster of three members and three brokers, each a process. The load
// is a producer with acks=all and idempotence and a consumer group (trial.Load), a probe that
// retries quickly (trial.Probe), a client that commits offsets, and writers of znodes.
//
// A cell finds the server that has the role, strikes it, repairs what it broke, and waits until
// every replica is in sync and every member serves. Then it reads everything back.
// Acknowledged data that is lost, duplicated or out of order is a violation, and so are replicas
// that differ. The exit status shows whether there was one.
//
// Network faults need root, because they put each server into a network namespace. Disks that are full
// or hang need root for file systems of their own. Faults of disks and clocks run a program that was built with
// the tag chaos (internal/platform/vfs); all others run the normal one.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	only := flag.String("faults", "", "the rows to run, by name, separated by commas; all without it")
	onlyRoles := flag.String("roles", "", "the columns to run, by name, separated by commas; all without it")
	seed := flag.Uint64("seed", uint64(time.Now().UnixNano()), "decides which file is damaged and where; the timing still differs")
	list := flag.Bool("cells", false, "list the cells and run nothing")
	keep := flag.String("dir", "", "keep configuration, data and logs here")
	day := flag.Int("day", 0, "run only the seventh of the cells that belongs to a day of the week, 1 to 7")
	hold := flag.Duration("hold", 0, "how long each fault lasts, in place of its usual time")
	flag.Parse()
	cells, err := choose(split(*only), split(*onlyRoles))
	if err != nil {
		return err
	}
	if *day < 0 || *day > week {
		return errors.New("-day must be from 1 to 7")
	} else if *day > 0 {
		cells = ofDay(cells, *day)
	}
	if *list {
		for _, c := range cells {
			fmt.Printf("%-24s %-18s %s\n", c.fault.name, c.role.name, c.fault.title)
		}
		return nil
	}
	m := &matrix{seed: *seed, keep: *keep, hold: *hold}
	return m.run(ctx, cells)
}

func split(names string) []string {
	if names == "" {
		return nil
	}
	return strings.Split(names, ",")
}

// cell is one fault in one role.
type cell struct {
	fault *fault
	role  *role
}

func (c cell) String() string { return c.fault.name + "/" + c.role.name }

const week = 7

// ofDay returns every seventh cell, so that the days 1 to 7 have each cell once.
func ofDay(cells []cell, day int) (some []cell) {
	for i := day - 1; i < len(cells); i += week {
		some = append(some, cells[i])
	}
	return some
}

// choose returns the cells of the named rows and columns, in the order of the matrix.
func choose(faultNames, roleNames []string) ([]cell, error) {
	var cells []cell
	for _, f := range faults {
		for _, r := range roles {
			if !f.strikes(r) {
				continue
			}
			if (faultNames == nil || slices.Contains(faultNames, f.name)) && (roleNames == nil || slices.Contains(roleNames, r.name)) {
				cells = append(cells, cell{f, r})
			}
		}
	}
	var unknown []error
	for _, name := range slices.Concat(faultNames, roleNames) {
		if !slices.ContainsFunc(cells, func(c cell) bool { return c.fault.name == name || c.role.name == name }) {
			unknown = append(unknown, fmt.Errorf("no chosen cell has the fault or role %q; -cells lists them", name))
		}
	}
	return cells, errors.Join(unknown...)
}
