package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"understudy/internal/platform/port"
	"understudy/internal/process/web"
	"understudy/internal/tools/fleet"
)

type partitionsOptions struct {
	runOptions
	count, brokers, replicas int
	maxWait, idle            time.Duration
}

func partitionsCommand() *cobra.Command {
	var options partitionsOptions
	cmd := benchmark("partitions", "Measure a cluster with many partitions: creation, idle cost, failover, restart, deletion", &options.runOptions, options.run)
	cmd.PreRunE = options.check
	cmd.Flags().IntVar(&options.count, "count", 10_000, "partitions, ten in each topic")
	cmd.Flags().IntVar(&options.brokers, "brokers", 3, "brokers; failovers need 3")
	cmd.Flags().IntVar(&options.replicas, "replicas", 3, "replicas of each partition, at most one on each broker; failovers need 2")
	cmd.Flags().DurationVar(&options.maxWait, "max-wait", 5*time.Minute, "a step that takes longer ends the measurement of these servers")
	cmd.Flags().DurationVar(&options.maxWait, "patience", options.maxWait, "")
	_ = cmd.Flags().MarkDeprecated("patience", "use --max-wait") // fails only for an unknown flag
	cmd.Flags().DurationVar(&options.idle, "idle", 15*time.Second, "how long the idle servers are watched; Go collects garbage every 2m")
	options.register(cmd)
	return cmd
}

func (o *partitionsOptions) check(*cobra.Command, []string) error {
	o.replicas = min(o.replicas, o.brokers)
	if o.count < 2*topicPartitions || o.count%topicPartitions != 0 || o.replicas < 1 {
		return errors.New("--count must be 20, 30, 40 and so on; --brokers and --replicas must be 1 or more")
	}
	return nil
}

func (o *partitionsOptions) run(ctx context.Context, r *run) error {
	fmt.Printf("%d partitions in %d topics, %d replica(s), %d broker(s); writes have acks=all; CPU time is of all servers\n",
		o.count, o.count/topicPartitions, o.replicas, o.brokers)
	const sample = 1000
	floor, err := measureCreation(r.dir, sample)
	if err != nil {
		return err
	}
	fmt.Printf("the file system creates the empty files of %d replicas in %.2f s, so all in %.2f s\n",
		sample, floor.Seconds(), floor.Seconds()*float64(o.count*o.replicas)/sample)
	return r.each("partitions", func(dir string, program *fleet.Program) error {
		fmt.Printf("\n%-60s %9s %9s\n", program.Name, "s", "CPU s")
		err := partitionsOn(ctx, o, dir, program, (*partitionsRun).allSteps)
		if err != nil && program == r.peer() && ctx.Err() == nil {
			fmt.Printf("not finished: %v\n", err)
			return nil
		}
		return err
	})
}

// partitionsRun is the measurement of one program.
type partitionsRun struct {
	*partitionsOptions
	crowd
	topics  []string
	metrics string // the URL; "" if they are not measured
}

func partitionsOn(ctx context.Context, options *partitionsOptions, dir string, program *fleet.Program, steps func(*partitionsRun) []step) (err error) {
	p := &partitionsRun{partitionsOptions: options}
	for i := range options.count / topicPartitions {
		p.topics = append(p.topics, fmt.Sprintf("many-%06d", i))
	}
	settings := fleetOptions(dir, program, 1, options.brokers)
	settings.StartTimeout = options.maxWait
	settings.BrokerProperties["min.insync.replicas"] = fmt.Sprint(max(options.replicas-1, 1))
	settings.BrokerProperties["auto.leader.rebalance.enable"] = "false"
	if options.brokers == 1 && program.Name == "understudy" {
		ports, err := port.Spare(1)
		if err != nil {
			return err
		}
		address := fmt.Sprintf("127.0.0.1:%d", ports[0])
		settings.BrokerProperties[web.Setting], p.metrics = address, "http://"+address+"/metrics"
	}
	if p.Fleet, err = startFleet(ctx, settings); err != nil {
		return err
	}
	defer p.KillAll()
	for _, step := range steps(p) {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if options.profile == "" {
		return nil
	}
	return stopFleet(ctx, p.Fleet) // servers write their profiles when they stop
}

type step = func(context.Context) error

func (p *partitionsRun) allSteps() []step {
	if p.survivesAKill() {
		return []step{p.fill, p.loseLeader, p.loseController, p.deleteAll}
	}
	return []step{p.fill, p.restartOnly, p.deleteAll}
}

func (p *partitionsRun) survivesAKill() bool { return p.brokers >= 3 && p.replicas >= 2 }

// row measures a step, and prints its row.
func (p *partitionsRun) row(ctx context.Context, name string, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, p.maxWait)
	defer cancel()
	cpu, wall, err := costOf(p.Fleet, func() error { return step(ctx) })
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	fmt.Printf("%-60s %9.2f %9.2f\n", name, wall.Seconds(), cpu.Seconds())
	return nil
}

// settle waits until the servers use less than a tenth of a processor, so that the next step does
// not pay for the previous one. Servers that never do get a fifth of maxWait.
func (p *partitionsRun) settle(ctx context.Context) error {
	return p.row(ctx, "  background work after that", func(ctx context.Context) error {
		for began := time.Now(); time.Since(began) < p.maxWait/5; {
			cpu, wall, err := costOf(p.Fleet, func() error { return fleet.Sleep(ctx, time.Second) })
			if err != nil || cpu < wall/10 {
				return err
			}
		}
		return nil
	})
}

func (p *partitionsRun) populate(ctx context.Context) error {
	if err := p.row(ctx, "create the topics, until all partitions are led", func(ctx context.Context) error {
		return p.create(ctx, p.topics, p.replicas)
	}); err != nil {
		return err
	}
	if err := p.row(ctx, "write a record to each", func(ctx context.Context) error { return p.write(ctx, partitionsOf(p.topics)) }); err != nil {
		return err
	}
	return p.settle(ctx)
}

// fill creates the topics, writes to them, and measures the cluster while nothing fails.
func (p *partitionsRun) fill(ctx context.Context) error {
	// Not VmRSS: that includes the parts of the program's file that run for the first time.
	const memory = "RssAnon"
	before, err := statusFigure(p.Brokers[0].Process().PID(), memory)
	if err != nil {
		return err
	}
	if err := p.populate(ctx); err != nil {
		return err
	}
	if err := p.row(ctx, "set a throttle, until all brokers have it", p.throttle); err != nil {
		return err
	}
	if err := fleet.Sleep(ctx, idleFor); err != nil {
		return err
	}
	if err := p.row(ctx, "idle", func(ctx context.Context) error { return fleet.Sleep(ctx, p.idle) }); err != nil {
		return err
	}
	after, err := statusFigure(p.Brokers[0].Process().PID(), memory)
	if err != nil {
		return err
	}
	fmt.Printf("  memory of a broker: %.1f KiB per replica\n", float64(after-before)*float64(p.brokers)/float64(p.count*p.replicas))
	if p.metrics == "" {
		return nil
	}
	scrape, err := measureScrape(ctx, p.Fleet, p.metrics)
	fmt.Printf("  GET /metrics: %s ms of CPU time\n", scrape)
	return err
}

func (p *partitionsRun) loseLeader(ctx context.Context) error { return p.lose(ctx, "a leader", false) }

func (p *partitionsRun) loseController(ctx context.Context) error {
	return p.lose(ctx, "the controller", true)
}

// victim returns the controller, or another broker, that leads partitions of the topics, and those.
func (p *partitionsRun) victim(ctx context.Context, topics []string, controller bool) (*fleet.Node, []topicPartition, error) {
	ctx, cancel := context.WithTimeout(ctx, p.maxWait)
	defer cancel()
	view, err := p.metadata(ctx, topics)
	if err != nil {
		return nil, nil, err
	}
	led := byLeader(view, partitionsOf(topics))
	for _, node := range p.Brokers {
		if id := int32(node.ID); (id == view.ControllerID) == controller && len(led[id]) > 0 {
			return node, led[id], nil
		}
	}
	return nil, nil, errors.New("the broker that is to be killed leads no partition")
}

// lose kills a broker, writes to the partitions that it led, and starts it again.
func (p *partitionsRun) lose(ctx context.Context, who string, controller bool) error {
	node, led, err := p.victim(ctx, p.topics, controller)
	if err != nil {
		return err
	}
	var first, elected time.Duration
	node.Kill()
	killed := time.Now()
	if err := p.row(ctx, "kill -9 of "+who+", until all its partitions took a write", func(ctx context.Context) error {
		if err := p.write(ctx, led[:1]); err != nil {
			return err
		}
		first = time.Since(killed)
		if err := p.await(ctx, topicsOf(led), func(state *partitionState) bool { return state.Leader != int32(node.ID) }); err != nil {
			return err
		}
		elected = time.Since(killed)
		return p.write(ctx, led)
	}); err != nil {
		return err
	}
	fmt.Printf("%-60s %9.2f\n%-60s %9.2f\n", "  until the first one took a write", first.Seconds(), "  until all are led", elected.Seconds())
	if err := p.settle(ctx); err != nil {
		return err
	}
	if err := p.restart(ctx, node); err != nil {
		return err
	}
	if err := p.row(ctx, "elect the preferred leaders", func(ctx context.Context) error { return p.prefer(ctx, p.topics) }); err != nil {
		return err
	}
	return p.settle(ctx)
}

func (p *partitionsRun) restartOnly(ctx context.Context) error {
	p.Brokers[0].Kill()
	return p.restart(ctx, p.Brokers[0])
}

func (p *partitionsRun) restart(ctx context.Context, node *fleet.Node) error {
	return p.row(ctx, "start the killed broker, until all replicas are in sync", func(ctx context.Context) error {
		if err := node.Start(ctx); err != nil {
			return err
		}
		return p.await(ctx, p.topics, func(state *partitionState) bool { return len(state.ISR) == p.replicas })
	})
}

// deleteAll deletes all topics except one. If the cluster survives a kill, it then does the same
// again, and kills a leader of the remaining topic in the meantime.
func (p *partitionsRun) deleteAll(ctx context.Context) error {
	kept, deleting := p.topics[:1], p.topics[1:]
	if err := p.row(ctx, "delete the topics, until their names are free", func(ctx context.Context) error {
		if err := p.remove(ctx, deleting); err != nil {
			return err
		}
		return p.awaitTopics(ctx, len(kept))
	}); err != nil || !p.survivesAKill() {
		return err
	}
	deleting = deleting[:min(len(deleting), 1000)]
	if err := p.row(ctx, fmt.Sprintf("create %d of them again", len(deleting)), func(ctx context.Context) error {
		return p.create(ctx, deleting, p.replicas)
	}); err != nil {
		return err
	}
	if err := p.settle(ctx); err != nil {
		return err
	}
	node, led, err := p.victim(ctx, kept, false)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, p.maxWait)
	defer cancel()
	if err := p.remove(ctx, deleting); err != nil {
		return err
	}
	node.Kill()
	return p.row(ctx, "kill -9 of a leader during their deletion, until a write", func(ctx context.Context) error { return p.write(ctx, led) })
}

// measureScrape returns the processor time that the servers need for one request for their metrics.
func measureScrape(ctx context.Context, f *fleet.Fleet, url string) (string, error) {
	const scrapes = 20
	cpu, _, err := costOf(f, func() error {
		for range scrapes {
			if err := loadPage(ctx, url); err != nil {
				return err
			}
		}
		return nil
	})
	return ms(cpu / scrapes), err
}
