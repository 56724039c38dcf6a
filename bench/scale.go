package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/tools/fleet"
)

type scaleOptions struct {
	runOptions
	brokers     []int
	peerBrokers int
	only        []string
	hold        time.Duration
}

var scaleParts = []string{"requests", "changes", "views", "failures"}

func scaleCommand() *cobra.Command {
	var options scaleOptions
	cmd := benchmark("scale", "Measure how the cost of each request and event grows with the cluster", &options.runOptions, options.run)
	cmd.Long = `Runs one coordinator and three brokers among stand-ins, which store nothing. For each broker, the cluster has 1,000 partitions
with three replicas in 100 topics, 100 groups, 250 resources with ACLs, and 10 users with quotas. The partitions are on the
stand-ins, and the groups on the real brokers.

A row has what one request or event costs until the servers are quiet again: requests to the ensemble, the CPU time of the real
servers, and the controller's announcements to the stand-ins. Its time ends with the answer. A repeated row is the median of
three rounds. 200 brokers need 6 GB of memory.`
	cmd.PreRunE = options.check
	cmd.Flags().IntSliceVar(&options.brokers, "brokers", []int{8, 40, 200}, "the sizes of the cluster")
	cmd.Flags().IntVar(&options.peerBrokers, "peer-brokers", 8, "the largest size for Apache's servers")
	cmd.Flags().StringSliceVar(&options.only, "only", scaleParts, "the rows to measure")
	cmd.Flags().DurationVar(&options.hold, "hold", 0, "keep each cluster for so long after its rows, to try other commands")
	options.register(cmd)
	options.registerBefore(cmd)
	return cmd
}

func (o *scaleOptions) check(*cobra.Command, []string) error {
	if least := realBrokers + scaleReplicas + 1; slices.ContainsFunc(o.brokers, func(n int) bool { return n < least || n > 1000 }) {
		return fmt.Errorf("--brokers must be from %d to 1000", least)
	}
	if slices.ContainsFunc(o.only, func(part string) bool { return !slices.Contains(scaleParts, part) }) {
		return errors.New("--only takes " + strings.Join(scaleParts, ", "))
	}
	return nil
}

const scaleLine = "%-58s %10s %10s %10s %13s  %s\n"

func (o *scaleOptions) run(ctx context.Context, r *run) error {
	for _, brokers := range o.brokers {
		err := r.each("scale", func(dir string, program *fleet.Program) error {
			if program == r.peer() && brokers > o.peerBrokers {
				return nil
			}
			fmt.Printf("\n%s: %v\n", r.nameOf(program), scaleSize(brokers))
			err := withScaleCluster(ctx, dir, program, scaleSize(brokers), func(c *scaleCluster) error {
				return o.measure(ctx, c, cmp.Or(r.others[program], r.binary))
			})
			if err != nil && program == r.peer() && ctx.Err() == nil {
				fmt.Printf("not finished: %v\n", err)
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (o *scaleOptions) measure(ctx context.Context, c *scaleCluster, binary string) error {
	fmt.Printf(scaleLine, "", "requests", "CPU, ms", "time, ms", "announced, kB", "")
	m := newScaleMeter(c)
	if err := m.settle(ctx); err != nil {
		return err
	}
	clients, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer clients.close()
	views := scaleViews{c, binary}
	rows := map[string][]scaleRow{"requests": clients.requests(), "changes": clients.changes(), "views": views.all(), "failures": views.failures()}
	for _, part := range scaleParts {
		for _, row := range rows[part] {
			if !slices.Contains(o.only, part) || row.onlyOurs && !c.others.ours {
				continue
			}
			r, err := m.measure(ctx, row)
			if err != nil {
				return fmt.Errorf("%s: %w", row.name, err)
			}
			fmt.Printf(scaleLine, row.name, rounded(r.requests), rounded(r.cpuMs), rounded(r.wallMs), rounded(r.announcedKB), r.remark)
		}
	}
	if o.hold > 0 {
		fmt.Printf("brokers: %s; coordinator: %s; console: %s\n", strings.Join(c.Bootstrap(), ","), c.ZooKeeperConnect(), c.console)
	}
	if err := fleet.Sleep(ctx, o.hold); err != nil || o.profile == "" {
		return err
	}
	return stopFleet(ctx, c.Fleet) // servers write their profiles when they stop
}

// scaleRow is a request or an event.
type scaleRow struct {
	name     string
	times    int // in each of three rounds; 0: it happens once
	onlyOurs bool
	// do returns with the answer, and may have a remark for the row. i counts the calls.
	do func(ctx context.Context, i int) (remark string, err error)
	// rest returns when work has ended that follows the answer, and that may begin after a pause. It can be nil.
	rest step
}

// scaleCost is what some calls have cost.
type scaleCost struct {
	requests, announced int64
	cpu, wall           time.Duration
}

// scaleMeter measures rows.
type scaleMeter struct {
	*scaleCluster
	used map[int]time.Duration // by process; one that has ended keeps its last value
}

func newScaleMeter(c *scaleCluster) *scaleMeter { return &scaleMeter{c, map[int]time.Duration{}} }

// scaleResult is what one call of a row costs.
type scaleResult struct {
	requests, cpuMs, wallMs, announcedKB float64
	remark                               string
}

func (m *scaleMeter) measure(ctx context.Context, row scaleRow) (scaleResult, error) {
	rounds, times, remark := make([]scaleCost, 3), row.times, ""
	if times == 0 {
		rounds, times = rounds[:1], 1
	}
	for round := range rounds {
		before, err := m.read()
		began := time.Now()
		for i := 0; i < times && err == nil; i++ {
			remark, err = row.do(ctx, round*times+i)
		}
		wall := time.Since(began)
		if err == nil && row.rest != nil {
			err = row.rest(ctx)
		}
		if err := errors.Join(err, m.settle(ctx)); err != nil {
			return scaleResult{}, err
		}
		after, err := m.read()
		if err != nil {
			return scaleResult{}, err
		}
		// The ensemble also counts the question for its count.
		rounds[round] = scaleCost{max(0, after.requests-before.requests-1), after.announced - before.announced, after.cpu - before.cpu, wall}
	}
	each := func(unit float64, of func(scaleCost) int64) float64 {
		var values []float64
		for _, cost := range rounds {
			values = append(values, float64(of(cost))/unit/float64(times))
		}
		return middle(values)
	}
	return scaleResult{
		each(1, func(c scaleCost) int64 { return c.requests }), each(1e6, func(c scaleCost) int64 { return int64(c.cpu) }),
		each(1e6, func(c scaleCost) int64 { return int64(c.wall) }), each(1e3, func(c scaleCost) int64 { return c.announced }), remark,
	}, nil
}

// rounded leaves out the digits that are noise.
func rounded(value float64) string {
	switch {
	case value < 0.005 || value >= 10:
		return fmt.Sprintf("%.0f", value)
	case value >= 1:
		return fmt.Sprintf("%.1f", value)
	}
	return fmt.Sprintf("%.2f", value)
}

var receivedLine = regexp.MustCompile(`Received: (\d+)`)

// read returns the cost of all that has happened.
func (m *scaleMeter) read() (total scaleCost, err error) {
	state, err := fleet.FourLetterWord(m.Members[0].Addr, "srvr")
	received := receivedLine.FindStringSubmatch(state)
	if received == nil {
		return total, errors.Join(err, errors.New("the coordinator does not count its requests"))
	}
	total.requests, _ = strconv.ParseInt(received[1], 10, 64) // digits
	total.announced = m.others.announced.Load()
	total.cpu, err = m.clock()
	return total, err
}

func (m *scaleMeter) clock() (total time.Duration, err error) {
	for _, pid := range processesOf(m.Fleet) {
		if m.used[pid], err = exactProcessorTime(pid); err != nil {
			return 0, err
		}
	}
	for _, used := range m.used {
		total += used
	}
	return total, nil
}

// settle waits until the servers use little of a processor, and announce nothing. Idle JVMs use more than ours.
func (m *scaleMeter) settle(ctx context.Context) error {
	const glance, patience = 200 * time.Millisecond, 3 * time.Minute
	idleShare := 0.1
	if m.others.ours {
		idleShare = 0.04
	}
	for began := time.Now(); time.Since(began) < patience; {
		announced := m.others.announced.Load()
		cpu, wall, err := costBy(m.clock, func() error { return fleet.Sleep(ctx, glance) })
		if err != nil || cpu.Seconds() < idleShare*wall.Seconds() && m.others.announced.Load() == announced {
			return err
		}
	}
	return fmt.Errorf("the servers are still busy after %v", patience)
}
