package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

// fault is one row of the table.
type fault struct {
	name    string
	what    string
	target  string // of our brokers on our ensemble
	round   func(context.Context, *testbed) (trial.Outcome, error)
	wanted  choice  // the victims; nil: --clients does not measure the fault
	silence silence // in place of round
	rigged  bool    // it needs a network and disks of package rig
	zoned   bool    // it needs the brokers of --zones
}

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

var faults = []fault{
	{name: "none", what: "nothing at all, for two seconds (the machine's own noise)", round: watchQuietly},
	{name: "leader", what: "kill -9 of a partition leader", target: "median < 100, p99 < 300", round: killLeader(notController), wanted: notController},
	{name: "controller", what: "the same, the victim is the controller, too", target: "median < 40", round: killLeader(isController), wanted: isController},
	{name: "both", what: "kill -9 of a leader and of the coordinator's leader together", target: "< 1000", round: killBothLeaders},
	{name: "coordinator", what: "kill -9 of the coordinator's leader alone", target: "unnoticed", round: killEnsembleLeader},
	{name: "pause", what: "SIGSTOP of a leader (one request in flight, timeout 50 ms)", target: "median < 500",
		wanted: notController, silence: frozen(noMember)},
	{name: "machine", what: "SIGSTOP of a leader and of a coordinator, as when their machine dies", target: "median < 500",
		wanted: notController, silence: frozen(followingMember)},
	{name: "machine-leading", what: "the same, and they are the controller and the coordinators' leader", target: "median < 1000",
		wanted: isController, silence: frozen(leadingMember)},
	{name: "power", what: "a leader and a coordinator freeze and lose their network", target: "median < 500", rigged: true,
		wanted: notController, silence: unplugged(followingMember)},
	{name: "power-leading", what: "the same, and they are the controller and the coordinators' leader", target: "median < 1000", rigged: true,
		wanted: isController, silence: unplugged(leadingMember)},
	{name: "zone", what: "SIGSTOP of one zone of three, with its brokers and its coordinator", target: "p99 < 1000", zoned: true, round: loseZone},
	{name: "disk", what: "a leader's disk hangs (60000: it never ended)", target: "median < 1500", rigged: true,
		wanted: notController, silence: hangingDisk(noMember)},
	{name: "disk-leading", what: "so does that of the coordinators' leader; the broker is the controller", target: "median < 1500", rigged: true,
		wanted: isController, silence: hangingDisk(leadingMember)},
	{name: "port", what: "a leader is cut off from brokers and clients; its session lives", target: "median < 1000", rigged: true,
		wanted: notController, silence: separated(true)},
	{name: "peers", what: "a leader is cut off from the other brokers only", target: "median < 1000", rigged: true,
		wanted: notController, silence: separated(false)},
	{name: "follower", what: "SIGSTOP of a follower", target: "median < 1200", round: pauseFollower},
	{name: "shutdown", what: "SIGTERM of a leader (controlled shutdown)", target: "p99 < 50", round: shutdownLeader},
}

func failoverCommand() *cobra.Command {
	var options failoverOptions
	cmd := benchmark("failover", "Measure how long writes stop when a server fails", &options.runOptions, options.run)
	cmd.Flags().IntVar(&options.count, "count", 100, "how often each fault is measured")
	var names []string
	for _, f := range faults {
		names = append(names, f.name)
	}
	cmd.Flags().StringSliceVar(&options.only, "only", nil, "the faults to measure: "+strings.Join(names, ", ")+"; all without it")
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

// testbed is a fleet under load.
type testbed struct {
	*trial.Cluster
	probe *trial.Probe // nil unless the fault wants one
	// sessionTimeout is the timeout in ms that the ensemble granted to the brokers.
	sessionTimeout int
	network        *rig.Network // nil unless the fault is rigged
	disks          []rig.Disk
	zones          zones
	zonesLost      int
}

// rig gives each server a network namespace, and a disk.
func (t *testbed) rig(ctx context.Context, options *fleet.Options) (err error) {
	if t.network, err = rig.OpenNetwork(ctx, 3, 3); err != nil {
		return err
	}
	t.network.Place(options)
	for _, name := range []string{"broker-1", "broker-2", "broker-3", "coordinator-1", "coordinator-2", "coordinator-3"} {
		disk, err := rig.MountDisk(ctx, filepath.Join(options.Dir, name, "data"))
		if err != nil {
			return err
		}
		t.disks = append(t.disks, disk)
	}
	return nil
}

func (t *testbed) close() {
	for _, disk := range t.disks {
		disk.Remove()
	}
	if t.Cluster != nil {
		t.KillAll()
	}
	if t.network != nil {
		t.network.Close()
	}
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
	fmt.Printf("3 coordinators and 3 brokers on loopback, defaults; topic of %d partitions, 3 replicas, min.insync.replicas 2; acks=all, idempotent;\n", failoverPartitions)
	fmt.Printf("durability: records in the page cache of every in-sync replica (Kafka's default), coordinator fsyncs every write; the client retries every 10 ms;\n")
	fmt.Printf("a record to each partition every %v, so a gap of about that length is no interruption; times in ms; ratio: of the median to Apache Kafka's on Apache ZooKeeper\n\n", failoverEvery)
	fmt.Printf("%-62s %8s %8s %8s %8s %6s   %-26s %s\n", "longest time without an acknowledgement, per round", "min", "median", "p99", "max", "ratio", "target", "detection/election/propagation (medians)")
	var failed []error
	for _, f := range faults {
		if len(o.only) > 0 && !slices.Contains(o.only, f.name) || o.clients && f.wanted == nil {
			continue
		}
		fmt.Println(f.what)
		if why := rig.Missing(); f.rigged && why != "" {
			fmt.Println("  not measured:", why)
			continue
		}
		var z zones
		if f.zoned {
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

// stage starts a fresh fleet.
func (c cast) stage(ctx context.Context, dir string, rigged bool) (*testbed, error) {
	return c.stageIn(ctx, dir, rigged, zones{})
}

func (c cast) stageIn(ctx context.Context, dir string, rigged bool, z zones) (_ *testbed, err error) {
	t := &testbed{zones: z}
	defer func() {
		if err != nil {
			t.close()
		}
	}()
	options := fleet.Options{
		Dir: dir, Brokers: len(z.layout), StartTimeout: recoveryBound, ManualTimes: c.members.IsUnderstudy(),
		MemberProgram: func(int) *fleet.Program { return c.members }, BrokerProgram: func(int) *fleet.Program { return c.brokers },
		BrokerProperties: map[string]string{"inter.broker.protocol.version": "3.9"},
	}
	if rigged {
		if err := t.rig(ctx, &options); err != nil {
			return nil, err
		}
	}
	if t.Cluster, err = trial.NewCluster(options); err != nil {
		return nil, err
	}
	if err := z.setRacks(t.Brokers); err != nil {
		return nil, err
	}
	if rigged && c.serviceAddresses {
		if err := t.Brokers.Each(t.network.GiveServiceAddress); err != nil {
			return nil, err
		}
	}
	if err := t.Start(ctx); err != nil {
		return nil, err
	}
	t.sessionTimeout = t.grantedSession()
	return t, nil
}

// measure runs one fault's rounds on a fresh fleet, prints its row and returns its median.
func measure(ctx context.Context, r *run, f fault, c cast, z zones, original time.Duration) (time.Duration, error) {
	dir, err := r.folder(f.name)
	if err != nil {
		return 0, err
	}
	t, err := c.stageIn(ctx, dir, f.rigged, z)
	if err != nil {
		return 0, err
	}
	defer t.close()
	every := failoverEvery
	if f.zoned {
		every *= 20 // many brokers need the processors, and it is the probe that measures
		if err := t.spreadTopics(ctx); err != nil {
			return 0, err
		}
	}
	err = t.StartLoad(ctx, trial.LoadConfig{
		Topic: failoverTopic, Partitions: failoverPartitions, Replicas: 3, MinInsync: 2, Every: every,
	})
	if err != nil {
		return 0, err
	}
	if f.silence != nil {
		f.round = f.silenceLeader
	}
	var outcomes []trial.Outcome
	for range c.count {
		bounded, cancel := context.WithTimeout(ctx, recoveryBound)
		err = t.Load.Settle(bounded)
		if err == nil {
			var outcome trial.Outcome
			if outcome, err = f.round(bounded, t); err == nil {
				outcomes = append(outcomes, outcome)
			}
		}
		cancel()
		if err != nil {
			break
		}
	}
	if t.probe != nil {
		t.probe.Close()
	}
	finishing, cancel := context.WithTimeout(context.WithoutCancel(ctx), recoveryBound)
	defer cancel()
	account, finishErr := t.Load.Finish(finishing)
	median := printRow(c.title, c.target(f, t), original, outcomes, account)
	if !account.Clean() {
		finishErr = errors.Join(finishErr, fmt.Errorf("the account is not clean: %v", account.Examples))
	}
	return median, errors.Join(err, finishErr)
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

type choice func(broker, controller int32) bool

func notController(broker, controller int32) bool { return broker != controller }
func isController(broker, controller int32) bool  { return broker == controller }
func anyBroker(int32, int32) bool                 { return true }

// victim returns a broker that leads some partitions, and these partitions.
func (t *testbed) victim(ctx context.Context, wanted choice) (*fleet.Node, []int32, error) {
	controller, err := t.Load.Controller(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, node := range t.Brokers {
		if !wanted(int32(node.ID), controller) {
			continue
		}
		partitions, err := t.Load.LedBy(ctx, int32(node.ID))
		if err != nil {
			return nil, nil, err
		}
		if len(partitions) > 0 {
			return node, partitions, nil
		}
	}
	return nil, nil, fmt.Errorf("no broker fits: the controller is %d", controller)
}

func killLeader(wanted choice) func(context.Context, *testbed) (trial.Outcome, error) {
	return func(ctx context.Context, t *testbed) (trial.Outcome, error) {
		node, partitions, err := t.victim(ctx, wanted)
		if err != nil {
			return trial.Outcome{}, err
		}
		outcome, err := t.Strike(ctx, "kill -9", node, partitions, trial.Kill(node))
		if err != nil {
			return outcome, err
		}
		return outcome, node.Start(ctx)
	}
}

func killBothLeaders(ctx context.Context, t *testbed) (trial.Outcome, error) {
	node, partitions, err := t.victim(ctx, anyBroker)
	if err != nil {
		return trial.Outcome{}, err
	}
	member, err := t.EnsembleLeader()
	if err != nil {
		return trial.Outcome{}, err
	}
	outcome, err := t.Strike(ctx, "kill -9 of both", node, partitions, trial.Kill(member, node))
	if err != nil {
		return outcome, err
	}
	return outcome, errors.Join(member.Start(ctx), node.Start(ctx))
}

// watched is how long a round lasts if clients should not notice its fault. It is enough for a new
// leader, and for every session to move.
const watched = 2 * time.Second

func watchQuietly(ctx context.Context, t *testbed) (trial.Outcome, error) {
	return t.Load.Strike(ctx, "nothing", t.Load.Partitions(), trial.Sudden(func() error {
		<-time.After(watched)
		return nil
	}))
}

func killEnsembleLeader(ctx context.Context, t *testbed) (trial.Outcome, error) {
	member, err := t.EnsembleLeader()
	if err != nil {
		return trial.Outcome{}, err
	}
	outcome, err := t.Load.Strike(ctx, "kill -9 of the coordinator's leader", t.Load.Partitions(), trial.Sudden(func() error {
		member.Kill()
		<-time.After(watched)
		return nil
	}))
	if err != nil {
		return outcome, err
	}
	return outcome, member.Start(ctx)
}

// pauseFollower measures the partitions that the paused broker follows.
func pauseFollower(ctx context.Context, t *testbed) (trial.Outcome, error) {
	node, led, err := t.victim(ctx, notController)
	if err != nil {
		return trial.Outcome{}, err
	}
	followed := slices.DeleteFunc(t.Load.Partitions(), func(partition int32) bool { return slices.Contains(led, partition) })
	outcome, err := t.Load.Strike(ctx, "SIGSTOP", followed, trial.Pause(node))
	return outcome, errors.Join(err, node.Process().Resume())
}

func shutdownLeader(ctx context.Context, t *testbed) (trial.Outcome, error) {
	node, partitions, err := t.victim(ctx, anyBroker)
	if err != nil {
		return trial.Outcome{}, err
	}
	outcome, err := t.Load.Strike(ctx, "SIGTERM", partitions, trial.Sudden(func() error { return node.Stop(ctx) }))
	if err != nil {
		return outcome, err
	}
	return outcome, node.Start(ctx)
}
