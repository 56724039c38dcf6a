// Command mishap plays the same ordinary mishaps on a cluster of understudy and on one of Apache's
// servers, with the same files and clients. It holds ours to the limits of docs/guarantees.md. It also compares
// whether both return by themselves, what they lose, double and refuse, and how long writes pause:
//
//	go run ./bench/mishap                              the named schedules
//	go run ./bench/mishap -from 1 -seeds 100 -lazy     generated ones
//	go run ./bench/mishap -program FILE uplink 17      some, by name or seed
//
// A seed determines the schedule, but not the timing. The exit status is 1 if understudy breaks a
// guarantee or is worse, and otherwise 2 if a schedule has no verdict.
// It needs Linux, root, Java, Maven and Python.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"

	"understudy/bench/rig"
	"understudy/internal/checks/foreign"
	"understudy/internal/tools/fleet"
)

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	cancel()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mishap:", err)
		if errors.Is(err, errWorse) {
			os.Exit(1)
		}
		os.Exit(2)
	}
}

func run(ctx context.Context) error {
	if text := os.Getenv(jobVariable); text != "" {
		return serveJob(ctx, text)
	}
	var c comparison
	flag.StringVar(&c.job.Program, "program", "", "the understudy program; built from this folder without it")
	flag.StringVar(&c.job.Dir, "dir", "", "keep the logs here; without it, in a temporary folder if a schedule fails")
	flag.BoolVar(&c.lazy, "lazy", false, "run Apache's side only if ours would be worse than a perfect one")
	flag.IntVar(&c.parallel, "parallel", 2*runtime.NumCPU(), "how many of our clusters run at the same time")
	flag.IntVar(&c.parallelApache, "parallel-apache", runtime.NumCPU(), "the same for Apache's")
	from := flag.Uint64("from", 1, "the first seed")
	seeds := flag.Uint64("seeds", 0, "how many schedules to generate")
	list := flag.Bool("list", false, "print the schedules and run nothing")
	flag.Parse()
	schedules, err := choose(flag.Args(), *from, *seeds)
	switch {
	case err != nil:
		return err
	case *list:
		for _, s := range schedules {
			fmt.Printf("%s: %v\n", s.name, s)
		}
		return nil
	case min(c.parallel, c.parallelApache) < 1:
		return errors.New("-parallel and -parallel-apache must be at least 1")
	case rig.Missing() != "":
		return errors.New(rig.Missing())
	}
	if c.job.Program == "" {
		var remove func()
		if c.job.Program, _, remove, err = fleet.Build(ctx); err != nil {
			return err
		}
		defer remove()
	}
	temporary := c.job.Dir == ""
	if err := c.job.prepare(ctx); err != nil {
		return err
	}
	if err := c.run(ctx, schedules); err != nil {
		return fmt.Errorf("%w; the logs are in %s", err, c.job.Dir)
	}
	if temporary {
		os.RemoveAll(c.job.Dir)
	}
	return nil
}

// prepare installs what jobs need, and makes the paths absolute.
func (j *job) prepare(ctx context.Context) error {
	var errs [7]error
	if j.Dir == "" {
		j.Dir, errs[0] = os.MkdirTemp("", "understudy-mishap-")
	}
	j.Dir, errs[1] = filepath.Abs(j.Dir)
	j.Program, errs[2] = filepath.Abs(j.Program)
	_, errs[3] = os.Stat(j.Program)
	j.Python, errs[4] = foreign.PythonWith("confluent-kafka==2.16.1")
	j.Kafka, errs[5] = foreign.Jars(foreign.Kafka39)
	j.ZooKeeper, errs[6] = foreign.Jars(foreign.ZooKeeper39)
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	j.Classes = filepath.Join(j.Dir, "classes")
	return j.compile(ctx)
}

func choose(names []string, from, seeds uint64) (schedules []*schedule, err error) {
	for i := range seeds {
		names = append(names, fmt.Sprint(from+i))
	}
	if len(names) == 0 {
		return named, nil
	}
	for _, name := range names {
		s, err := find(name)
		if err != nil {
			return nil, err
		}
		schedules = append(schedules, s)
	}
	return schedules, nil
}

func find(name string) (*schedule, error) {
	for _, s := range named {
		if s.name == name {
			return s, nil
		}
	}
	if seed, err := strconv.ParseUint(name, 10, 64); err == nil {
		return generate(seed), nil
	}
	return nil, fmt.Errorf("%q is no seed and no schedule; -list prints the names", name)
}
