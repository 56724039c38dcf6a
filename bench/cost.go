package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"understudy/internal/tools/fleet"
)

// jiffy is the unit of the processor times in /proc/PID/stat (USER_HZ, 100 on every Linux).
const jiffy = 10 * time.Millisecond

// processorTime is the time that a process has used in user and kernel mode. It leaves out a JVM's compilers, which
// rest in a server that has run for long.
func processorTime(pid int) (time.Duration, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	used, err := timeInStat(text)
	return used - compileTime(pid), err
}

func timeInStat(text []byte) (time.Duration, error) {
	fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:]) // from the third field on
	const userField, systemField = 14 - 3, 15 - 3
	if len(fields) <= systemField {
		return 0, fmt.Errorf("a file stat in /proc has no times: %q", text)
	}
	user, userErr := strconv.Atoi(string(fields[userField]))
	system, systemErr := strconv.Atoi(string(fields[systemField]))
	return time.Duration(user+system) * jiffy, errors.Join(userErr, systemErr)
}

// costOf is the processor time that all servers of a fleet use while something runs.
func costOf(f *fleet.Fleet, something func() error) (cpu, wall time.Duration, err error) {
	return costBy(clockOf(f), something)
}

// clock returns the processor time that some servers have used.
type clock func() (time.Duration, error)

func costBy(used clock, something func() error) (cpu, wall time.Duration, err error) {
	before, err := used()
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := something(); err != nil {
		return 0, 0, err
	}
	wall = time.Since(began)
	after, err := used()
	return after - before, wall, err
}

func clockOf(f *fleet.Fleet) clock { return func() (time.Duration, error) { return fleetTime(f) } }

func fleetTime(f *fleet.Fleet) (time.Duration, error) { return timeOfAll(processesOf(f)) }

func timeOfAll(pids []int) (time.Duration, error) {
	var total time.Duration
	for _, pid := range pids {
		used, err := processorTime(pid)
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}

func processesOf(f *fleet.Fleet) (pids []int) {
	for _, node := range f.Nodes() {
		if process := node.Process(); process != nil {
			pids = append(pids, process.PID())
		}
	}
	return pids
}

// startFleet starts servers. After an error, none runs.
func startFleet(ctx context.Context, options fleet.Options) (*fleet.Fleet, error) {
	f, err := fleet.New(options)
	if err != nil {
		return nil, err
	}
	if err := f.Start(ctx); err != nil {
		f.KillAll()
		return nil, err
	}
	return f, nil
}

// withFleet runs servers during a measurement. It stops them cleanly, so that they write their profiles.
func withFleet(ctx context.Context, options fleet.Options, measure func(*fleet.Fleet) error) error {
	f, err := startFleet(ctx, options)
	if err != nil {
		return err
	}
	defer f.KillAll()
	if err := measure(f); err != nil {
		return err
	}
	return stopFleet(ctx, f)
}

func stopFleet(ctx context.Context, f *fleet.Fleet) error {
	bounded, cancel := stopping(ctx)
	defer cancel()
	return f.Stop(bounded)
}

func fleetOptions(dir string, program *fleet.Program, members, brokers int) fleet.Options {
	return fleet.Options{
		Dir: dir, Members: members, Brokers: brokers, Program: program, ManualTimes: program.IsUnderstudy(),
		BrokerProperties: map[string]string{
			"inter.broker.protocol.version": "3.9",
			"min.insync.replicas":           fmt.Sprint(min(2, brokers)),
			"num.network.threads":           "3", // Kafka's defaults, set explicitly because they matter
			"num.io.threads":                "8",
		},
		StartTimeout: time.Minute,
	}
}

// profiled makes understudy write processor profiles of its whole run into dir, by setting an
// environment variable. It does nothing if dir is empty.
func profiled(dir string) error {
	if dir == "" {
		return nil
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(dir, 0o755), os.Setenv("UNDERSTUDY_PROFILE", dir))
}

// perGiB is processor seconds per GiB.
func perGiB(cpu time.Duration, bytes int64) float64 {
	return cpu.Seconds() / (float64(bytes) / (1 << 30))
}

func megabytesPerSecond(bytes int64, wall time.Duration) float64 {
	return float64(bytes) / 1e6 / wall.Seconds()
}

// stopping returns a context for the teardown, which works even if the measurement's has ended.
func stopping(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
}
