package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/streaming/record"
	"understudy/internal/tools/fleet"
)

// streamOptions are what produce and consume have in common.
type streamOptions struct {
	runOptions
	sizes    []int
	codecs   []string
	replicas []int
	volume   int64 // MiB of record values per row
	batch    int   // bytes
	pace     int   // records per second of the acknowledgement test; 0 leaves it out
	during   time.Duration
	repeat   int
	// A producer is a connection to each leader.
	producers, inFlight int
	fsync               bool
	clients             []string // names in clients; consume has its own
	tls                 bool
	acls                int            // the number for the brokers of listed; 0: no authorizer
	listed              *fleet.Program // understudy again, with ACLs
}

const (
	streamPartitions = 6
	// warmUp is how many bytes a topic gets before its first measurement: JVMs compile, caches
	// fill.
	warmUp = 128 << 20
)

func (o *streamOptions) register(cmd *cobra.Command) {
	cmd.Flags().IntSliceVar(&o.sizes, "size", []int{1024, 100}, "bytes of a record's value")
	cmd.Flags().StringSliceVar(&o.codecs, "codec", []string{"none", "lz4"}, "none, gzip, snappy, lz4 or zstd")
	cmd.Flags().IntSliceVar(&o.replicas, "replicas", []int{1, 3}, "replication factors; as many brokers and coordinators are started")
	cmd.Flags().Int64Var(&o.volume, "volume", 512, "MiB of record values per measurement")
	cmd.Flags().IntVar(&o.batch, "batch", 1_000_000, "bytes of a batch before compression")
	cmd.Flags().IntVar(&o.producers, "producers", 2, "producers, each with a connection to every leader")
	cmd.Flags().IntVar(&o.inFlight, "in-flight", 5, "requests in flight per connection (the Java client's default is 5)")
	cmd.Flags().IntVar(&o.repeat, "repeat", 3, "how often each row's cost is measured")
	cmd.Flags().BoolVar(&o.tls, "tls", false, "send and receive over TLS; only with the client encoded")
	o.runOptions.register(cmd)
	cmd.PreRunE = requirePositive("size", "replicas", "volume", "producers", "in-flight", "repeat")
}

func produceCommand() *cobra.Command {
	var options streamOptions
	cmd := benchmark("produce", "Measure the servers' CPU time for writes, and the time until the acknowledgement", &options.runOptions, func(ctx context.Context, r *run) error { return stream(ctx, r, &options, "produce") })
	options.register(cmd)
	cmd.Flags().StringSliceVar(&options.clients, "client", []string{encodedClient, "franz-go", "librdkafka", "java"}, "who sends the records: encoded (requests encoded beforehand), franz-go, librdkafka (needs kcat) or java (needs java and mvn)")
	cmd.Flags().IntVar(&options.pace, "pace", 2000, "records per second of the acknowledgement test; 0 leaves it out")
	cmd.Flags().BoolVar(&options.fsync, "fsync", false, "measure with flush.messages=1, too: an acknowledgement means fsynced on every in-sync replica")
	cmd.Flags().IntVar(&options.acls, "acls", 0, "measure understudy with so many access control lists, too")
	cmd.Flags().DurationVar(&options.during, "during", 10*time.Second, "how long the acknowledgement test lasts")
	return cmd
}

func consumeCommand() *cobra.Command {
	var options streamOptions
	cmd := benchmark("consume", "Measure the servers' CPU time for reads", &options.runOptions, func(ctx context.Context, r *run) error { return stream(ctx, r, &options, "consume") })
	options.register(cmd)
	options.clients = []string{encodedClient}
	return cmd
}

func codecNamed(name string) (record.Codec, error) {
	if name == "none" {
		return record.None, nil
	}
	return record.ParseCodec(name)
}

// stream runs one benchmark: all programs' fleets for each replication factor, a topic per row.
func stream(ctx context.Context, r *run, options *streamOptions, what string) error {
	if options.tls {
		options.clients, options.pace = []string{encodedClient}, 0
		fmt.Printf("%s, %s\n", tls.VersionName(tlsVersion), tls.CipherSuiteName(tlsSuite))
	}
	if options.acls > 0 {
		options.listed = &fleet.Program{Name: fmt.Sprintf("understudy with %d ACLs", options.acls), Command: r.programs[0].Command}
		r.programs = append(r.programs, options.listed)
	}
	fmt.Printf("%d partitions, acks=all, min.insync.replicas 2 with 3 replicas, %d MiB of values per measurement; programs in turn, median of %d (lowest-highest);\n",
		streamPartitions, options.volume, options.repeat)
	fmt.Printf("encoded: %d connections per leader, %d requests in flight on each, encoded beforehand with one batch of %d bytes before compression;\n",
		options.producers, options.inFlight, options.batch)
	fmt.Printf("CPU is user and system time of all brokers and coordinators, without the clients' and the JVMs' compilers;\n")
	fmt.Printf("durability: records in the page cache of every in-sync replica (Kafka's default)")
	if options.fsync {
		fmt.Printf("; rows with fsync: fsynced by every in-sync replica (flush.messages=1)")
	}
	fmt.Print("\n\n")
	columns := fmt.Sprintf("%-50s %20s %10s", what, "CPU s per GiB", "MB/s")
	if options.pace > 0 {
		columns += fmt.Sprintf(" %26s", fmt.Sprintf("ms to ack at %d/s: p50, p99", options.pace))
	}
	fmt.Println(columns)
	if what == "produce" {
		if err := printFloor(ctx, r.dir, options); err != nil {
			return err
		}
	}
	for _, replicas := range options.replicas {
		if err := streamOn(ctx, options, what, r, replicas); err != nil {
			return err
		}
	}
	return nil
}

// printFloor prints the cost of the same bytes in a program that does nothing else, and of the disk
// alone.
func printFloor(ctx context.Context, dir string, options *streamOptions) error {
	var least figures
	for range options.repeat {
		if err := withFloor(ctx, dir, func(f floor) error { return f.produce(ctx, options, &least) }); err != nil {
			return err
		}
	}
	fmt.Printf("%-50s %s\n", "socket, CRC and file alone", &least)
	if options.fsync {
		return printDisk(dir, options)
	}
	return nil
}

// printDisk prints how many fsyncs the disk alone can do: with one batch for each, and with all
// that the producers have in flight. It shows how much of the fsync rows is the disk's.
func printDisk(dir string, options *streamOptions) error {
	all := max(1, options.producers*options.inFlight/streamPartitions) * options.batch
	for _, size := range []int{options.batch, all} {
		syncs, rate, err := measureDisk(dir, streamPartitions, size, 3*time.Second)
		if err != nil {
			return err
		}
		fmt.Printf("%-42s %20s %10.0f\n", fmt.Sprintf("fdatasync alone, %d files, %d KiB each", streamPartitions, size>>10), fmt.Sprintf("%.0f fsyncs/s", syncs), rate)
	}
	return nil
}

// streamOn measures every row of a replication factor. The servers of all programs run side by
// side, so that each row compares figures of the same minutes.
func streamOn(ctx context.Context, options *streamOptions, what string, r *run, replicas int) (err error) {
	var fleets []*fleet.Fleet
	var dirs []string
	defer func() {
		bounded, cancel := stopping(ctx)
		defer cancel()
		for _, f := range fleets {
			err = errors.Join(err, f.Stop(bounded))
			f.KillAll()
		}
		for _, dir := range dirs {
			err = errors.Join(err, os.RemoveAll(dir)) // gigabytes
		}
	}()
	for _, program := range r.programs {
		dir, err := r.folder(what)
		if err != nil {
			return err
		}
		dirs = append(dirs, dir)
		f, err := options.fleet(dir, program, replicas)
		if err != nil {
			return err
		}
		fleets = append(fleets, f)
		if err := f.Start(ctx); err != nil {
			return fmt.Errorf("%s: %w", program.Name, err)
		}
		if err := warmBrokers(ctx, f, *options); err != nil {
			return fmt.Errorf("%s: %w", program.Name, err)
		}
		if program == options.listed {
			if err := createACLs(ctx, f, options.acls); err != nil {
				return err
			}
		}
	}
	for _, size := range options.sizes {
		for _, codec := range options.codecs {
			for _, client := range options.clients {
				row := streamRow{options: options, what: what, size: size, codecName: codec, replicas: replicas, client: client}
				if err := row.measure(ctx, r.programs, fleets); err != nil {
					return fmt.Errorf("%s: %w", &row, err)
				}
			}
		}
	}
	return nil
}

func (o *streamOptions) fleet(dir string, program *fleet.Program, replicas int) (*fleet.Fleet, error) {
	options := fleetOptions(dir, program, replicas, replicas)
	if o.tls {
		if err := secured(&options, "SSL"); err != nil {
			return nil, err
		}
	}
	if o.acls > 0 {
		options.BrokerProperties["authorizer.class.name"] = "kafka.security.authorizer.AclAuthorizer"
		options.BrokerProperties["allow.everyone.if.no.acl.found"] = "true"
	}
	return fleet.New(options)
}

// streamRow is one measurement of each program.
type streamRow struct {
	options    *streamOptions
	what       string
	size       int
	codecName  string
	replicas   int
	client     string             // the client that produces
	partitions int                // 0: streamPartitions
	configs    map[string]*string // of the topic
}

func (r *streamRow) String() string {
	name := fmt.Sprintf("%d B %s RF %d", r.size, r.codecName, r.replicas)
	if r.what == "produce" {
		name += " " + r.client
	}
	return name
}

// measure measures all programs in turn and prints a line for each.
func (r *streamRow) measure(ctx context.Context, programs []*fleet.Program, fleets []*fleet.Fleet) error {
	var streams []*topicStream
	defer func() {
		for _, s := range streams {
			s.close(ctx)
		}
	}()
	for i, program := range programs {
		name, _, _ := strings.Cut(program.Name, ",")
		streams = append(streams, &topicStream{streamRow: r, fleet: fleets[i], program: name, topic: fmt.Sprintf("%s-%d-%s-%s", r.what, r.size, r.codecName, r.client)})
		if r.options.fsync {
			plain := streams[len(streams)-1]
			streams = append(streams, &topicStream{streamRow: r, fleet: fleets[i], program: name + ", fsync", topic: plain.topic + "-fsync", unsynced: plain})
		}
	}
	for _, s := range streams {
		if err := s.open(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.program, err)
		}
	}
	for range r.options.repeat {
		for _, s := range streams {
			if err := s.measure(ctx); err != nil {
				return fmt.Errorf("%s: %w", s.program, err)
			}
		}
	}
	for _, s := range streams {
		fmt.Printf("%-50s %s%s\n", r.String()+" "+s.program, &s.figures, s.acknowledged)
		if s.unsynced != nil {
			fmt.Printf("%-50s %20s %10.2f\n", "  rate with fsync over rate without", "", s.rate()/s.unsynced.rate())
		}
	}
	return nil
}

// figures are the repeated measurements of one line.
type figures struct{ costs, rates []float64 }

func (f *figures) add(cost, rate float64) {
	f.costs, f.rates = append(f.costs, cost), append(f.rates, rate)
}

func (f *figures) rate() float64 { return middle(f.rates) }

// String returns the median cost, with the lowest and the highest, and the median rate.
func (f *figures) String() string {
	costs := slices.Sorted(slices.Values(f.costs))
	return fmt.Sprintf("%20s %10.0f", fmt.Sprintf("%.2f (%.2f-%.2f)", costs[len(costs)/2], costs[0], costs[len(costs)-1]), f.rate())
}

// topicStream is one program's part of a row: records into and out of a topic.
type topicStream struct {
	*streamRow
	fleet    *fleet.Fleet
	program  string
	topic    string
	unsynced *topicStream // the same without flush.messages=1; nil: this is the one without

	figures
	acknowledged string // column of the acknowledgement test

	admin   *kgo.Client
	leaders map[int32][]int32 // partitions by leader
	encoded *encodedRequests
	stored  int64 // bytes of values, for consume
}

// open makes the topic and warms up.
func (s *topicStream) open(ctx context.Context) error {
	if err := s.createTopic(ctx); err != nil {
		return err
	}
	if s.client == encodedClient {
		var err error
		if s.encoded, err = s.encode(); err != nil {
			return err
		}
	}
	first, err := s.produce(ctx, warmUp)
	if err != nil {
		return err
	}
	if s.what == "consume" {
		produced, err := s.produce(ctx, s.options.volume<<20)
		if err != nil {
			return err
		}
		s.stored = first.bytes + produced.bytes
		if _, err := s.consume(ctx); err != nil { // warms up
			return err
		}
	}
	if s.options.pace == 0 || s.client != s.options.clients[0] { // the same for all clients
		return nil
	}
	syncDisks() // data of earlier rows must not compete

	const settling = 3 * time.Second // not counted
	if _, err := paced(sendingBy(ctx, s.admin, s.size), s.options.pace, lasting(settling)); err != nil {
		return err
	}
	took, err := paced(sendingBy(ctx, s.admin, s.size), s.options.pace, lasting(s.options.during))
	if err != nil {
		return err
	}
	q := summarise(took)
	s.acknowledged = fmt.Sprintf(" %26s", ms2(q.median)+"  "+ms2(q.p99))
	return nil
}

func (s *topicStream) measure(ctx context.Context) error {
	if err := settleMachine(s.options.volume << 20 * int64(s.replicas)); err != nil {
		return err
	}
	var work sent
	cpu, _, err := costOf(s.fleet, func() (err error) {
		if s.what == "consume" {
			work, err = s.consume(ctx)
		} else {
			work, err = s.produce(ctx, s.options.volume<<20)
		}
		return err
	})
	if err != nil {
		return err
	}
	s.figures.add(perGiB(cpu, work.bytes), megabytesPerSecond(work.bytes, work.took))
	return nil
}

// close deletes the topic: gigabytes.
func (s *topicStream) close(ctx context.Context) {
	if s.admin != nil {
		_, _ = kadm.NewClient(s.admin).DeleteTopic(ctx, s.topic) // an error does not matter: the whole directory is deleted at the end
		s.admin.Close()
	}
}

func ms2(d time.Duration) string { return fmt.Sprintf("%.2f", float64(d)/float64(time.Millisecond)) }

// createTopic makes the row's topic and learns its leaders.
func (s *topicStream) createTopic(ctx context.Context) error {
	var err error
	s.admin, err = kgo.NewClient(kgo.SeedBrokers(s.fleet.Bootstrap()...), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.DefaultProduceTopic(s.topic), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	admin := kadm.NewClient(s.admin)
	admin.SetTimeoutMillis(120_000) // Apache's brokers need long for many partitions
	configs := map[string]*string{}
	maps.Copy(configs, s.configs)
	if s.unsynced != nil {
		configs["flush.messages"] = kadm.StringPtr("1")
	}
	created, err := admin.CreateTopic(ctx, int32(cmp.Or(s.partitions, streamPartitions)), int16(s.replicas), configs, s.topic)
	if err = errors.Join(err, created.Err); err != nil {
		return err
	}
	bounded, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return s.awaitInSync(bounded, s.replicas)
}

// awaitInSync returns when each partition has so many replicas in sync, and learns the leaders.
func (s *topicStream) awaitInSync(ctx context.Context, replicas int) error {
	return persist(ctx, func() error {
		view, err := crowd{s.fleet}.metadata(ctx, []string{s.topic})
		if err != nil {
			return err
		}
		s.leaders = map[int32][]int32{}
		ready := 0
		for _, partition := range view.Topics[0].Partitions {
			if partition.ErrorCode == 0 && partition.Leader >= 0 && len(partition.ISR) == replicas {
				s.leaders[partition.Leader] = append(s.leaders[partition.Leader], partition.Partition)
				ready++
			}
		}
		if ready < cmp.Or(s.partitions, streamPartitions) {
			return fmt.Errorf("topic %s is not ready", s.topic)
		}
		// The controller has chosen the leaders, but they may not know it yet.
		ends, err := kadm.NewClient(s.admin).ListEndOffsets(ctx, s.topic)
		return errors.Join(err, ends.Error())
	})
}

// everyLeader runs f with connections to each broker that leads partitions, and waits for all.
func (s *topicStream) everyLeader(connections int, f func(conn net.Conn, leader int32) error) error {
	leaders := slices.Repeat(slices.Collect(maps.Keys(s.leaders)), connections)
	return inParallel(len(leaders), func(i int) error {
		node, ok := s.fleet.Broker(leaders[i])
		if !ok {
			return fmt.Errorf("broker %d leads partitions and is not of this fleet", leaders[i])
		}
		return s.connected(node, func(conn net.Conn) error { return f(conn, leaders[i]) })
	})
}

// connected runs f with a connection to a broker.
func (s *topicStream) connected(node *fleet.Node, f func(net.Conn) error) error {
	dial, addr := dialTCP, node.Addr
	if s.options.tls {
		dial, addr = dialTLS, node.Second
	}
	conn, err := dial(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	return f(conn)
}

// consume reads all records of the topic.
func (s *topicStream) consume(ctx context.Context) (sent, error) {
	ends, err := kadm.NewClient(s.admin).ListEndOffsets(ctx, s.topic)
	if err != nil {
		return sent{}, err
	}
	began := time.Now()
	err = s.everyLeader(1, func(conn net.Conn, leader int32) error {
		c := consuming{topic: s.topic, partitionMax: 1 << 20, partitions: s.leaders[leader]}
		for _, partition := range c.partitions {
			end, ok := ends.Lookup(s.topic, partition)
			if !ok || end.Err != nil {
				return fmt.Errorf("end of %s-%d: %w", s.topic, partition, end.Err)
			}
			c.next, c.end = append(c.next, 0), append(c.end, end.Offset)
		}
		return c.run(ctx, conn)
	})
	return sent{s.stored, time.Since(began)}, err
}

// sender sends a record, and calls done when it is acknowledged or has failed.
type sender func(done func(error))

// sendingBy returns a sender that uses franz-go. The client's linger should be 0.
func sendingBy(ctx context.Context, client *kgo.Client, size int) sender {
	value := make([]byte, size)
	return func(done func(error)) {
		client.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) { done(err) })
	}
}

// paced sends records at an even pace while something runs, and returns how long each took to be
// acknowledged.
func paced(send sender, pace int, something func() error) ([]time.Duration, error) {
	done := make(chan error, 1)
	go func() { done <- something() }()
	var unanswered sync.WaitGroup
	var mu sync.Mutex
	var took []time.Duration
	var failed error
	began := time.Now()
	interval := time.Second / time.Duration(pace)
	for i := 0; len(done) == 0; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * interval)))
		sent := time.Now()
		unanswered.Add(1)
		send(func(err error) {
			elapsed := time.Since(sent)
			defer unanswered.Done()
			mu.Lock()
			defer mu.Unlock()
			took, failed = append(took, elapsed), cmp.Or(failed, err)
		})
	}
	unanswered.Wait()
	return took, errors.Join(<-done, failed)
}

// lasting returns a function that waits.
func lasting(duration time.Duration) func() error {
	return func() error { <-time.After(duration); return nil }
}
