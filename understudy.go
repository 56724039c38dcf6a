// Package understudy runs a whole cluster inside a Go program, for a test, a tool or a laptop: a
// ZooKeeper server and brokers that speak the protocols of Apache ZooKeeper and Apache Kafka.
//
//	cluster, err := understudy.Start(ctx, understudy.Config{Data: t.TempDir()})
//
// Any Kafka client can then connect to the brokers at cluster.Kafka(). The servers are those of the
// command line; nothing is simulated.
package understudy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"understudy/internal/coordination/member"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/platform/port"
	"understudy/internal/platform/vfs"
	"understudy/internal/process/config"
	"understudy/internal/process/datadir"
	"understudy/internal/process/faults"
	"understudy/internal/schemas/service"
	"understudy/internal/streaming/broker"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/standby/plan"
)

// Config describes a cluster. Only Data is required. By default, the cluster has one broker and
// uses free loopback ports.
type Config struct {
	// Kafka is the address of the first broker, "localhost:0" if empty. The other brokers use the
	// next ports, or free ones if the port is 0. With the host "localhost", a server listens on both
	// 127.0.0.1 and ::1, and names the first as its address.
	Kafka string
	// Listeners are those of each broker, one with PLAINTEXT if there is none. The first has the port of Kafka, unless
	// it has its own. Each start generates new credentials for them.
	Listeners []Listener
	// Users has passwords by name, for the listeners with SASL. The user admin always exists.
	Users map[string]string
	// ZooKeeper is the client address of the ZooKeeper server, "localhost:0" if empty.
	ZooKeeper string
	// SchemaRegistry is the address of a schema registry with Confluent's interface, such as "localhost:0". If it is
	// empty, there is none. Cluster.SchemaRegistry has its URL.
	SchemaRegistry string
	// Data is the directory for all data. Start creates it if it is missing. A cluster that starts
	// with the directory of an earlier one has its data. Start returns an error if another
	// value of Brokers, Tier or log.dirs would put records out of reach.
	Data string
	// Brokers is the number of brokers. If it is zero, a new directory gets 1, and a used one keeps its own.
	Brokers int
	// Tier is a directory for the old segments of topics with remote.storage.enable=true. Start creates
	// it if it is missing. Without it, only Properties turn tiered storage on.
	Tier string
	// Properties are added to every broker's configuration, with Kafka's keys. Those that keep records longer
	// than the default, such as log.retention.ms=-1, stay with the data directory until a start gives another value.
	// broker.id is the id of the first broker, and the others count on from it. advertised.listeners needs only
	// the listeners whose address it changes; port 0 in it is the port that each broker has bound.
	Properties map[string]string
	// Faults makes Provoke possible. The brokers are a little slower with it.
	Faults bool
	// Logger receives the servers' log. If it is nil, the log is dropped.
	Logger *slog.Logger
}

// Cluster is a running cluster.
type Cluster struct {
	config      Config
	firstID     int // of brokers[0]
	listening   listening
	credentials credentials
	settings    *config.Broker                // of the first broker
	lock        io.Closer                     // of the data directory
	member      atomic.Pointer[member.Server] // of its latest start
	outage      atomic.Bool                   // a fault has stopped the member

	registryPort net.Listener     // nil without Config.SchemaRegistry
	registry     *service.Service // nil until it runs

	mu      sync.Mutex // held while a broker is killed or started
	brokers []*broker.Broker
	killed  map[int]bool
	faults  provoked

	done     chan struct{} // closed when a server ended by itself
	fail     sync.Once
	failure  error // why; set before done is closed
	stop     chan struct{}
	stopping sync.Once
	stopped  error // set by stopping
	watching sync.WaitGroup
}

const (
	// tickTime is short, so that sessions end soon after their timeout.
	tickTime          = 500 * time.Millisecond
	minSessionTimeout = time.Second
	maxSessionTimeout = time.Minute
	internalReplicas  = 3
	memberDirName     = "coordinator"
)

// Start starts a cluster, and returns when clients can use it.
func Start(ctx context.Context, config Config) (*Cluster, error) {
	if config.Data == "" {
		return nil, errors.New("understudy: no data directory is given")
	}
	if config.Kafka == "" {
		config.Kafka = port.Local(0)
	}
	if config.ZooKeeper == "" {
		config.ZooKeeper = port.Local(0)
	}
	if config.Brokers < 0 {
		return nil, fmt.Errorf("understudy: %d brokers requested: give 1 or more", config.Brokers)
	}
	if config.Brokers == 0 {
		config.Brokers = max(datadir.Brokers(config.Data), 1)
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	c := &Cluster{config: config, killed: map[int]bool{}, done: make(chan struct{}), stop: make(chan struct{})}
	c.firstID, _ = config.firstID()
	if config.Faults {
		c.faults.waiting = faults.NewList(config.Logger)
	}
	if err := c.start(ctx); err != nil {
		stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		_ = c.Stop(stopping) // the failure to start is what matters
		return nil, err
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context) error {
	if err := cmp.Or(config.CheckSystem(runtime.GOOS), config.CheckClusterFolders(c.config.Data, c.config.Tier)); err != nil {
		return err
	}
	if err := c.lockData(); err != nil {
		return err
	}
	_, missing := os.Stat(filepath.Join(c.config.Data, memberDirName))
	var err error
	if c.listening, err = newListening(&c.config); err != nil {
		return err
	}
	if c.credentials, err = newCredentials(&c.config, &c.listening); err != nil {
		return err
	}
	if err := c.listenForRegistry(); err != nil {
		return err
	}
	if err := c.startMember(ctx, c.config.ZooKeeper); err != nil {
		return err
	}
	present := datadir.Start{
		Data: c.config.Data, Brokers: c.config.Brokers, LastID: slices.Max(c.BrokerIDs()),
		Properties: c.config.Properties, Logger: c.config.Logger,
	}
	present.KeepRetention()
	c.config.Properties = present.Properties
	settings, warnings, err := c.brokerSettings(c.firstID)
	if err != nil {
		return err
	}
	c.settings = settings
	if err := c.checkRegistry(); err != nil {
		return err
	}
	config.Warn(c.config.Logger, warnings) // all brokers have the same
	if missing == nil {
		if err := present.Check(ctx, settings, zkclient.Config{Servers: c.ZooKeeper(), Dial: c.member.Load().Dial}); err != nil {
			return err
		}
	}
	if c.config.Tier != "" {
		if err := os.MkdirAll(c.config.Tier, 0o755); err != nil {
			return fmt.Errorf("cannot create the directory of tiered storage: %w", err)
		}
	}
	if err := c.startBrokers(ctx); err != nil {
		return err
	}
	if err := present.Remember(settings); err != nil {
		c.config.Logger.Warn("the next start cannot compare its flags with these", "error", err)
	}
	for _, one := range c.brokers {
		c.watchBroker(one)
	}
	return c.startRegistry()
}

// startMember starts the ZooKeeper server, and waits until it serves.
func (c *Cluster) startMember(ctx context.Context, address string) error {
	started, err := member.Start(ctx, member.Config{
		DataDir: filepath.Join(c.config.Data, memberDirName), ClientAddr: address,
		TickTime: tickTime, MinSessionTimeout: minSessionTimeout, MaxSessionTimeout: maxSessionTimeout,
		FourLetterWhitelist: []string{"*"}, Logger: c.config.Logger,
	})
	if err != nil {
		return err
	}
	c.member.Store(started)
	c.outage.Store(false)
	c.watching.Go(func() {
		select {
		case <-started.Done():
			if !c.outage.Load() && c.member.Load() == started { // otherwise a fault has stopped it
				c.ended(fmt.Errorf("the coordinator failed: %w", started.Err()))
			}
		case <-c.stop:
		}
	})
	return started.AwaitServing(ctx)
}

// lockData keeps a second cluster out of the data directory. It runs before any server uses the
// directory.
func (c *Cluster) lockData() error {
	if err := os.MkdirAll(c.config.Data, 0o755); err != nil {
		return fmt.Errorf("cannot create the data directory %s: %w", c.config.Data, err)
	}
	lock, err := vfs.OS().Lock(filepath.Join(c.config.Data, ".lock"))
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("the data directory %s is in use by another understudy; stop it or choose another directory", c.config.Data)
	}
	if err != nil {
		return fmt.Errorf("cannot lock the data directory %s: %w", c.config.Data, err)
	}
	c.lock = lock
	return nil
}

// startBrokers starts the first broker alone, so that it becomes the controller. It then starts the
// others at the same time, and they find a controller.
func (c *Cluster) startBrokers(ctx context.Context) error {
	configs := make([]broker.Config, c.config.Brokers)
	for i, id := range c.BrokerIDs() {
		var err error
		if configs[i], err = c.brokerConfig(id); err != nil {
			return err
		}
	}
	configs[0].InitialUsers = c.credentials.passwords // not at a restart, which would undo a test's change of a SCRAM user
	errs := make([]error, len(configs))
	var starting sync.WaitGroup
	for i, brokerConfig := range configs {
		one := broker.New(brokerConfig)
		c.brokers = append(c.brokers, one)
		if i == 0 {
			if err := one.Start(ctx); err != nil {
				c.brokers = nil
				return err
			}
			continue
		}
		starting.Go(func() { errs[i] = one.Start(ctx) })
	}
	starting.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	if err := c.awaitMetadata(ctx); err != nil {
		return err
	}
	c.awaitUsable(ctx)
	return nil
}

// awaitUsable asks each broker twice, because one can be content with leaders from before the restart, and learn of
// the elections later. A broker that gives up has logged why.
func (c *Cluster) awaitUsable(ctx context.Context) {
	for _, one := range slices.Concat(c.brokers, c.brokers) {
		if !one.AwaitUsable(ctx) {
			return
		}
	}
}

// metadataWait limits how long Start waits for the brokers to learn of each other.
const metadataWait = 5 * time.Second

// awaitMetadata waits until every broker knows all brokers. When Start returns, a client can then
// ask any of them for a topic with a replica on each.
func (c *Cluster) awaitMetadata(ctx context.Context) error {
	ids := make([]cluster.BrokerID, len(c.brokers))
	for i, one := range c.brokers {
		ids[i] = one.ID()
	}
	waiting, cancel := context.WithTimeout(ctx, metadataWait)
	defer cancel()
	for _, one := range c.brokers {
		if err := one.AwaitBrokers(waiting, ids); err != nil {
			return fmt.Errorf("broker %d has not learned of all brokers: %w", one.ID(), err)
		}
	}
	return nil
}

func (c *Cluster) brokerSettings(id int) (*config.Broker, []config.Warning, error) {
	replicas := fmt.Sprint(min(internalReplicas, c.config.Brokers))
	values := map[string]string{
		"zookeeper.connect":                        c.ZooKeeper(),
		"offsets.topic.replication.factor":         replicas,
		"transaction.state.log.replication.factor": replicas,
		"transaction.state.log.min.isr":            fmt.Sprint(min(2, c.config.Brokers)),
		"group.initial.rebalance.delay.ms":         "0",
	}
	var generated map[string]string
	if c.config.Properties["listeners"] == "" {
		generated = c.listening.properties(id - c.firstID)
	}
	maps.Copy(values, generated)
	key, dir := config.LogInto(datadir.LogDir(c.config.Data, id-c.firstID+1))
	values[key] = dir
	if c.config.Tier != "" {
		maps.Copy(values, config.TierInto(c.config.Tier))
	}
	c.announceRegistry(values)
	maps.Copy(values, c.config.Properties)
	if len(c.listening.advertised) > 0 { // the property can leave listeners out
		values["advertised.listeners"] = generated["advertised.listeners"]
	}
	c.credentials.addTo(values, c.listening.listeners)
	if _, counted := c.config.firstID(); counted {
		values["broker.id"] = strconv.Itoa(id)
	}
	const metadataReplicas = "rlmm.config.remote.log.metadata.topic.replication.factor"
	if values["remote.log.storage.system.enable"] != "" && values[metadataReplicas] == "" {
		values[metadataReplicas] = replicas
	}
	return config.ParseBroker(values, false)
}

func (c *Cluster) brokerConfig(id int) (broker.Config, error) {
	settings, _, err := c.brokerSettings(id)
	if err != nil {
		return broker.Config{}, err
	}
	dir := datadir.BrokerDir(c.config.Data, id-c.firstID+1)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return broker.Config{}, err
	}
	made := broker.Config{
		Broker: settings, SessionFile: filepath.Join(dir, "zookeeper-session"),
		DialZooKeeper: c.member.Load().Dial, Logger: c.config.Logger,
	}
	if c.config.Faults {
		c.addFaults(id, &made)
	}
	return made, nil
}

// watchBroker closes Done when a broker ends by itself.
func (c *Cluster) watchBroker(one *broker.Broker) {
	c.watching.Go(func() {
		select {
		case err := <-one.Fatal():
			if c.config.Faults {
				c.bury(one)
				return
			}
			c.ended(fmt.Errorf("broker %d cannot continue: %w", one.ID(), err))
		case <-c.stop:
		}
	})
}

func (c *Cluster) ended(cause error) {
	if c.isStopping() {
		return
	}
	c.fail.Do(func() {
		c.failure = cause
		close(c.done)
	})
}

// KillBroker ends a broker as kill -9 does: its connections break, and other brokers take over its
// partitions. BrokerIDs has the ids.
func (c *Cluster) KillBroker(id int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	id = c.named(id)
	if c.exists(id) != nil || c.killed[id] {
		return fmt.Errorf("understudy: there is no running broker %d", id)
	}
	c.killLocked(id)
	return nil
}

func (c *Cluster) killLocked(id int) {
	if c.config.Faults {
		c.faults.brokers[id].Cut()
	}
	c.brokerLocked(id).Kill()
	c.killed[id] = true
}

// StartBroker restarts a broker that KillBroker has ended, with the same addresses and data.
func (c *Cluster) StartBroker(ctx context.Context, id int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	id = c.named(id)
	if !c.killed[id] {
		return fmt.Errorf("understudy: broker %d has not been killed", id)
	}
	if c.isStopping() {
		return errors.New("understudy: the cluster is stopping")
	}
	if err := c.needEnsemble(); err != nil {
		return fmt.Errorf("understudy: %w", err)
	}
	config, err := c.brokerConfig(id)
	if err != nil {
		return err
	}
	for i, number := range c.brokerLocked(id).Ports() { // with port 0, each listener would choose again
		config.Listeners[i].Port = number
	}
	again := broker.New(config)
	if err := again.Start(ctx); err != nil {
		return err
	}
	c.brokers[id-c.firstID] = again
	delete(c.killed, id)
	c.watchBroker(again)
	again.AwaitUsable(ctx)
	return nil
}

// withPortOf returns the address for a server's restart: the configured host, and the port that the server had.
func withPortOf(configured, actual string) string {
	host, _, _ := net.SplitHostPort(configured) // the server has started with both
	_, number, _ := net.SplitHostPort(actual)
	return net.JoinHostPort(host, number)
}

// Kafka returns the addresses of all brokers, including killed ones. Of Config.Listeners, it has only the first.
func (c *Cluster) Kafka() []string {
	if len(c.config.Listeners) > 0 {
		return c.Endpoints()[0].Brokers
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var addrs []string
	for _, one := range c.brokers {
		for _, endpoint := range one.Endpoints() {
			addrs = append(addrs, endpoint.Address())
		}
	}
	return addrs
}

// Role returns "active" for a cluster that takes writes. The data directory of a standby has another role, such as
// "following", and that of a source that a standby has replaced has "fenced".
func (c *Cluster) Role() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, one := range c.brokers { // they learn of a new role at different times
		if role := one.Role(); !c.killed[c.firstID+i] && role != plan.Active {
			return string(role)
		}
	}
	return string(plan.Active)
}

// ZooKeeper returns the client address of the ZooKeeper server.
func (c *Cluster) ZooKeeper() string { return c.member.Load().Addr() }

// Done is closed when a server of the cluster has ended by itself. Err then returns the reason.
// Call Stop nevertheless: the other servers still run.
func (c *Cluster) Done() <-chan struct{} { return c.done }

// Err returns the reason after Done is closed.
func (c *Cluster) Err() error { return c.failure }

// Stop shuts the cluster down: first the schema registry, then the brokers, which transfer their leaderships,
// then the ZooKeeper server. ctx limits the time. Further calls do nothing and return the result of the first.
func (c *Cluster) Stop(ctx context.Context) error {
	c.stopping.Do(func() { c.stopped = c.shutDown(ctx) })
	return c.stopped
}

func (c *Cluster) isStopping() bool {
	select {
	case <-c.stop:
		return true
	default:
		return false
	}
}

func (c *Cluster) shutDown(ctx context.Context) error {
	close(c.stop)
	defer c.watching.Wait() // without the lock, which bury takes
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resumeAll()
	errs := []error{c.stopRegistry()}
	// One broker at a time, so that each can transfer its leaderships to those that still run. The
	// first broker stops last.
	for i := len(c.brokers) - 1; i >= 0; i-- {
		if c.outage.Load() && !c.killed[c.firstID+i] { // it would wait for the ensemble
			c.killLocked(c.firstID + i)
		}
		errs = append(errs, c.brokers[i].Shutdown(ctx))
	}
	if running := c.member.Load(); running != nil && !c.outage.Load() {
		errs = append(errs, running.Stop(ctx))
	}
	if c.lock != nil {
		errs = append(errs, c.lock.Close())
	}
	return errors.Join(errs...)
}
