package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"understudy/bench/rig"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const (
	failoverTopic      = "failover"
	failoverPartitions = 12
	failoverEvery      = 5 * time.Millisecond // one record to each partition at this pace
	recoveryBound      = 3 * time.Minute      // a paused Apache broker is missed for 40 s
)

// cast is a combination of an ensemble and brokers to be measured.
type cast struct {
	name    string
	members *fleet.Program
	brokers *fleet.Program
	title   string
	count   int // rounds of each fault
	// serviceAddresses gives each broker one. It needs the network of package rig.
	serviceAddresses bool
}

// The names of the casts, for --cast.
const (
	oursOnOurs     = "ours"
	apacheOnApache = "apache"
	oursOnApache   = "ours-on-apache"
	apacheOnOurs   = "apache-on-ours"
)

func failoverCommand() *cobra.Command {
	var options failoverOptions
	cmd := benchmark("failover", "Measure how long writes stop when a server fails", &options.runOptions, options.run)
	cmd.Flags().IntVar(&options.count, "count", 100, "how often each fault is measured")
	var names []string
	for _, f := range faults {
		names = append(names, f.name)
	}
	for _, row := range sickRows {
		names = append(names, row.name)
	}
	cmd.Flags().StringSliceVar(&options.only, "only", nil,
		"the faults to measure: "+strings.Join(names, ", ")+"; "+allSick+" for those from "+sickRows[0].name+" on, which have one round; all without it")
	cmd.Flags().BoolVar(&options.clients, "clients", false, "measure what five projects' clients notice (needs java, mvn, python3 and npm)")
	cmd.Flags().StringSliceVar(&options.short, "short-timeouts", nil, "with --clients: who gets short timeouts in place of the defaults: producer, consumer")
	cmd.Flags().BoolVar(&options.serviceAddresses, "service-addresses", false, "clients reach our brokers at service addresses, in the faults that need root")
	cmd.Flags().StringVar(&options.zones.layout, "zones", "abcabcabc", "for the fault zone: a letter for each broker, in the order of their ids")
	cmd.Flags().BoolVar(&options.zones.noRacks, "no-racks", false, "for the fault zone: do not set broker.rack")
	cmd.Flags().StringVar(&options.keep, "dir", "", "keep configuration, data and logs here")
	cmd.Flags().BoolVar(&options.peer, "peer", false, "measure Apache's servers, too, and both mixtures (needs java and mvn)")
	cmd.Flags().IntVar(&options.peerCount, "peer-count", 5, "how often each fault is measured with Apache's brokers")
	cmd.Flags().StringSliceVar(&options.casts, "cast", nil, "the servers: "+strings.Join([]string{oursOnOurs, apacheOnApache, oursOnApache, apacheOnOurs}, ", ")+"; all without it")
	return cmd
}

type failoverOptions struct {
	runOptions
	count, peerCount   int
	only, casts, short []string
	keep               string
	clients            bool
	serviceAddresses   bool
	zones              zones
}

// theCasts lists the combinations of servers. Those that others are compared with come first.
func (o *failoverOptions) theCasts(r *run) []cast {
	ours := fleet.Understudy(r.binary, "debug") // its log has the phases
	all := []cast{{oursOnOurs, ours, ours, "understudy", o.count, o.serviceAddresses}}
	if apache := r.peer(); apache != nil {
		all = append([]cast{{apacheOnApache, apache, apache, "Apache Kafka on Apache ZooKeeper", o.peerCount, false}}, all...)
		all = append(all,
			cast{oursOnApache, apache, ours, "understudy's brokers on Apache ZooKeeper", o.count, o.serviceAddresses},
			cast{apacheOnOurs, ours, apache, "Apache Kafka on understudy's coordinators", o.peerCount, false})
	}
	return slices.DeleteFunc(all, func(c cast) bool { return len(o.casts) > 0 && !slices.Contains(o.casts, c.name) })
}

// target is the limit for the row of a fault with a cast.
func (c cast) target(f fault, t *testbed) string {
	switch {
	case c.name == oursOnOurs:
		return f.target
	case c.name == oursOnApache && f.name == "leader":
		return "median < 150"
	case c.name == oursOnApache && f.name == "controller":
		return t.sessionBound()
	case c.name == apacheOnOurs && f.name != "none":
		return "ratio <= 1.00"
	}
	return ""
}

// sessionBound returns how soon a dead controller must be replaced if only the end of its session
// shows that it is dead. It adds the timeout that the ensemble granted, a tick and a half until
// the ensemble has acted on it, and 200 ms for the new controller.
func (t *testbed) sessionBound() string {
	const tick, controller = 500, 200 // ms; the tick is that of fleet's zoo.cfg
	if t.sessionTimeout == 0 {
		return "no session was seen"
	}
	return fmt.Sprintf("< %d + %d + %d = %d", t.sessionTimeout, tick*3/2, controller, t.sessionTimeout+tick*3/2+controller)
}

// grantedSession returns the longest session timeout in ms that the ensemble has granted. It
// is the brokers' timeout while only brokers are connected.
func (t *testbed) grantedSession() int {
	longest := 0
	for _, node := range t.Members {
		text, err := fleet.FourLetterWord(node.Addr, "cons")
		if err != nil {
			continue // ask the next one: a broker is connected to any of them
		}
		for _, field := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune("(),\n ", r) }) {
			var ms int
			if _, err := fmt.Sscanf(field, "to=%d", &ms); err == nil {
				longest = max(longest, ms)
			}
		}
	}
	return longest
}

// testbed is the rig of one row.
type testbed struct {
	*rig.Rig
	// sessionTimeout is the timeout in ms that the ensemble granted to the brokers.
	sessionTimeout int
	zones          zones
	zonesLost      int
}

func (o *failoverOptions) run(ctx context.Context, r *run) error {
	if err := o.zones.check(); err != nil {
		return err
	}
	if o.keep != "" {
		r.dir = o.keep
		if err := os.MkdirAll(r.dir, 0o755); err != nil {
			return err
		}
	}
	return errors.Join(o.runFaults(ctx, r), o.runSick(ctx, r))
}

func (o *failoverOptions) wants(row string) bool {
	return len(o.only) == 0 || slices.Contains(o.only, row)
}

func (o *failoverOptions) runFaults(ctx context.Context, r *run) error {
	if !slices.ContainsFunc(faults, func(f fault) bool { return o.wants(f.name) }) {
		return nil
	}
	fmt.Printf("3 coordinators and 3 brokers on loopback, defaults; topic of %d partitions, 3 replicas, min.insync.replicas 2; acks=all, idempotent;\n", failoverPartitions)
	fmt.Printf("durability: records in the page cache of every in-sync replica (Kafka's default), coordinator fsyncs every write; the client retries every 10 ms;\n")
	fmt.Printf("a record to each partition every %v, so a gap of about that length is no interruption; times in ms; ratio: of the median to Apache Kafka's on Apache ZooKeeper\n\n", failoverEvery)
	printFailoverHeader("longest time without an acknowledgement, per round")
	var failed []error
	for _, f := range faults {
		if !o.wants(f.name) || o.clients && !f.forClients() {
			continue
		}
		fmt.Println(f.what)
		if why := rig.Missing(); f.action.NeedsMachines() && why != "" {
			fmt.Println("  not measured:", why)
			continue
		}
		var z zones
		if f.brokers == aZone {
			z = o.zones
			fmt.Printf("  %d brokers in the zones %s; broker.rack is set: %t\n", len(z.layout), z.layout, !z.noRacks)
		}
		var original time.Duration // Apache's median
		for _, c := range o.theCasts(r) {
			if o.clients {
				if err := measureClients(ctx, r, f, c, o.short); err != nil {
					failed = append(failed, fmt.Errorf("%s, %s: %w", f.name, c.name, err))
				}
				continue
			}
			median, err := measure(ctx, r, f, c, z, original)
			if err != nil {
				failed = append(failed, fmt.Errorf("%s, %s: %w", f.name, c.name, err))
			}
			if c.name == apacheOnApache {
				original = median
			}
		}
	}
	return errors.Join(failed...)
}

// open returns a rig. See rig.Options for machines.
func (c cast) open(ctx context.Context, dir string, machines bool, z zones) (*testbed, error) {
	r, err := rig.Open(ctx, rig.Options{Machines: machines, Bound: recoveryBound, Options: fleet.Options{
		Dir: dir, Members: 3, Brokers: max(3, len(z.layout)),
		StartTimeout: recoveryBound, ManualTimes: c.members.IsUnderstudy(),
		MemberProgram:    func(int) *fleet.Program { return c.members },
		BrokerProgram:    func(int) *fleet.Program { return c.brokers },
		BrokerProperties: map[string]string{"inter.broker.protocol.version": "3.9"},
	}})
	return &testbed{Rig: r, zones: z}, err
}

// start starts the servers and the load.
func (t *testbed) start(ctx context.Context, c cast, load trial.LoadConfig) error {
	if t.Network != nil && c.serviceAddresses {
		if err := t.Brokers.Each(t.Network.GiveServiceAddress); err != nil {
			return err
		}
	}
	if err := errors.Join(t.zones.setRacks(t.Brokers), t.Start(ctx)); err != nil {
		return err
	}
	t.sessionTimeout = t.grantedSession()
	if err := t.Play(ctx, rig.On(rig.Settle)); err != nil {
		return err
	}
	if t.zones.layout != "" {
		load.Every *= 20 // many brokers need the processors, and it is the probe that measures
		if err := t.spreadTopics(ctx); err != nil {
			return err
		}
	}
	load.Topic, load.Replicas, load.MinInsync = failoverTopic, 3, 2
	return t.StartLoad(ctx, load)
}

// rounds plays rounds until one fails, each with the preferred leaders, and then audits the load.
func (t *testbed) rounds(ctx context.Context, count int, round func(context.Context) error) (_ trial.Account, err error) {
	for ; count > 0 && err == nil; count-- {
		bounded, cancel := context.WithTimeout(ctx, recoveryBound)
		err = t.Play(bounded, rig.Call("elect", t.Load.Settle), rig.Call("round", round), rig.On(rig.Settle))
		cancel()
	}
	audit := t.Audit(ctx)
	if ctx.Err() != nil { // an interrupted audit takes the unread records for lost
		return trial.Account{}, ctx.Err()
	}
	return audit.Records, errors.Join(err, audit.Err())
}

// measure runs one fault's rounds on a fresh rig, prints its row and returns its median.
func measure(ctx context.Context, r *run, f fault, c cast, z zones, original time.Duration) (time.Duration, error) {
	dir, err := r.folder(f.name)
	if err != nil {
		return 0, err
	}
	t, err := c.open(ctx, dir, f.action.NeedsMachines(), z)
	if err != nil {
		return 0, err
	}
	defer t.Close()
	if err := t.start(ctx, c, trial.LoadConfig{Partitions: failoverPartitions, Every: failoverEvery}); err != nil {
		return 0, err
	}
	if f.probed() {
		if t.Probe, err = trial.StartProbe(ctx, t.Bootstrap(), probeTopic, failoverPartitions); err != nil {
			return 0, err
		}
	}
	var outcomes []trial.Outcome
	account, err := t.rounds(ctx, c.count, func(ctx context.Context) error {
		outcome, err := t.strike(ctx, f)
		if err == nil {
			outcomes = append(outcomes, outcome)
		}
		return err
	})
	if ctx.Err() != nil {
		return 0, err
	}
	return printRow(c.title, c.target(f, t), original, outcomes, account), err
}

func printFailoverHeader(title string) {
	fmt.Printf("%-62s %8s %8s %8s %8s %6s   %-26s %s\n", title, "min", "median", "p99", "max", "ratio", "target", "detection/election/propagation (medians)")
}

func printRow(title, target string, original time.Duration, outcomes []trial.Outcome, account trial.Account) (median time.Duration) {
	var gaps []time.Duration
	phases := [3][]time.Duration{}
	for _, outcome := range outcomes {
		gaps = append(gaps, outcome.Gap)
		for i, phase := range []*time.Duration{outcome.Detection, outcome.Election, outcome.Propagation} {
			if phase != nil {
				phases[i] = append(phases[i], *phase)
			}
		}
	}
	gap := summarise(gaps)
	var parts []string
	for _, phase := range phases {
		if len(phase) == 0 {
			parts = append(parts, "-")
			continue
		}
		parts = append(parts, ms(summarise(phase).median))
	}
	ratio := "-"
	if original > 0 && len(outcomes) > 0 {
		ratio = fmt.Sprintf("%.3f", float64(gap.median)/float64(original))
	}
	fmt.Printf("  %-60s %8s %8s %8s %8s %6s   %-26s %s\n", title, ms(gap.minimum), ms(gap.median), ms(gap.p99), ms(gap.maximum), ratio, target, strings.Join(parts, " / "))
	fmt.Printf("    %d rounds; %d records acknowledged, %d read, %d lost, %d duplicated, %d out of order\n",
		len(outcomes), account.Acknowledged, account.Read, account.Lost, account.Doubled, account.Reordered)
	return gap.median
}
