package understudy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/coordination/jute"
	"understudy/internal/coordination/zkclient"
	"understudy/internal/streaming/broker"
	"understudy/internal/streaming/cluster"
	"understudy/internal/streaming/metadata"
)

// partitionOf returns the partition that a fault names, or the one whose leader is the coordinator that it names.
func (c *Cluster) partitionOf(fault *Fault) (cluster.TopicPartition, error) {
	running := c.running()
	switch {
	case fault.subjects() != 1:
		return cluster.TopicPartition{}, errors.New("give one of these: a topic and partition, a group, a transactionalId")
	case fault.Topic != "":
		return cluster.TopicPartition{Topic: fault.Topic, Partition: int32(fault.Partition)}, nil
	case len(running) == 0:
		return cluster.TopicPartition{}, errors.New("no broker runs")
	}
	var tp cluster.TopicPartition
	for _, one := range running { // one that has just started may not know it yet
		if tp = one.CoordinatorPartition(fault.Group, fault.TransactionalID); tp.Partition >= 0 {
			break
		}
	}
	return tp, nil
}

// subjects returns how many things with a leader or a coordinator a fault names.
func (f *Fault) subjects() int {
	return len(slices.DeleteFunc([]string{f.Topic, f.Group, f.TransactionalID}, func(name string) bool { return name == "" }))
}

// role names the broker that leads a fault's partition.
func (f *Fault) role(tp cluster.TopicPartition) string {
	if f.Topic != "" {
		return "the leader of " + tp.String()
	}
	return fmt.Sprintf("the coordinator of %q", f.Group+f.TransactionalID)
}

// partition returns a fault's partition, its latest known state, and a broker that knows it.
func (c *Cluster) partition(fault *Fault) (tp cluster.TopicPartition, latest metadata.Partition, by *broker.Broker, err error) {
	if tp, err = c.partitionOf(fault); err != nil {
		return tp, latest, nil, err
	}
	for _, one := range c.running() {
		if state, found := one.Partition(tp); found && (by == nil || state.LeaderEpoch > latest.LeaderEpoch) {
			latest, by = state, one
		}
	}
	switch {
	case by == nil && fault.Topic == "":
		err = fmt.Errorf("no broker is %s yet: let a client use it first", fault.role(tp))
	case by == nil:
		err = fmt.Errorf("no running broker knows a partition %s", tp)
	}
	return tp, latest, by, err
}

// target fills in the broker that a fault is for, and returns its name for the account.
func (c *Cluster) target(fault *Fault) (string, error) {
	const others = "a topic and partition for their leader, or a group or transactionalId for its coordinator"
	switch {
	case fault.subjects() == 0 && !fault.selectsBroker():
		return "", c.missingBroker("give a broker, " + others)
	case fault.subjects() == 0:
		return fmt.Sprintf("broker %d", fault.Broker), c.exists(fault.Broker)
	case fault.selectsBroker():
		return "", errors.New("give either a broker, or " + others)
	}
	tp, state, _, err := c.partition(fault)
	if err != nil {
		return "", err
	}
	if state.Leader < 0 {
		return "", fmt.Errorf("%s has no leader at the moment", tp)
	}
	fault.selectBroker(int(state.Leader))
	return fmt.Sprintf("broker %d, %s", fault.Broker, fault.role(tp)), nil
}

// missingBroker is the error for a fault without a broker. In Go, Broker: 0 looks like that.
func (c *Cluster) missingBroker(remedy string) error {
	if c.firstID == 0 {
		remedy += " (in Go, broker 0 needs OnlyBroker)"
	}
	return errors.New(remedy)
}

func (c *Cluster) provokeKill(_ context.Context, fault *Fault) (string, error) {
	name, err := c.target(fault)
	if err != nil {
		return "", err
	}
	if c.KillBroker(fault.Broker) != nil {
		return "", fmt.Errorf("broker %d does not run", fault.Broker)
	}
	return "killed " + name, nil
}

func (c *Cluster) provokePause(_ context.Context, fault *Fault) (string, error) {
	name, err := c.target(fault)
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.killed[fault.Broker] {
		return "", fmt.Errorf("broker %d does not run", fault.Broker)
	}
	if !c.faults.brokers[fault.Broker].Pause() {
		return "", fmt.Errorf("broker %d is paused already", fault.Broker)
	}
	if !c.isStopping() && c.config.Properties["zookeeper.session.timeout.ms"] == "" {
		one, resumed := c.brokerLocked(fault.Broker), c.faults.brokers[fault.Broker].Resumed()
		c.watching.Go(func() { c.expireUnlessWitnessed(one, resumed) })
	}
	return "paused " + name, nil
}

// unwitnessedPause spares a test with two brokers the wait for a whole session.
const unwitnessedPause = 3 * time.Second

// expireUnlessWitnessed ends the session of a broker that stays paused, if just one other runs. That one cannot replace it.
func (c *Cluster) expireUnlessWitnessed(paused *broker.Broker, resumed <-chan struct{}) {
	select {
	case <-resumed:
	case <-c.stop:
	case <-time.After(unwitnessedPause):
		ctx, cancel := context.WithTimeout(context.Background(), unwitnessedPause)
		defer cancel()
		if len(c.running()) == 1 {
			_ = c.endSession(ctx, paused.Session().ID) // otherwise its timeout ends it
		}
	}
}

func (c *Cluster) provokeResume(_ context.Context, fault *Fault) (string, error) {
	if !fault.selectsBroker() {
		return "", c.missingBroker("give a broker")
	}
	name, err := c.target(fault)
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.faults.brokers[fault.Broker].Resume() {
		return "", fmt.Errorf("broker %d is not paused", fault.Broker)
	}
	return "resumed " + name, nil
}

func (c *Cluster) provokeRestart(ctx context.Context, fault *Fault) (string, error) {
	name, err := c.target(fault)
	if err = cmp.Or(err, c.needEnsemble()); err != nil {
		return "", err
	}
	if err := c.stopBroker(ctx, fault.Broker); err != nil {
		return "", err
	}
	return "restarted " + name, c.StartBroker(ctx, fault.Broker)
}

// stopBroker stops a broker cleanly, unless it has been killed.
func (c *Cluster) stopBroker(ctx context.Context, id int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.killed[id] {
		return nil
	}
	c.faults.brokers[id].Resume()
	c.killed[id] = true
	return c.brokerLocked(id).Shutdown(ctx)
}

func (c *Cluster) provokeMove(ctx context.Context, fault *Fault) (string, error) {
	tp, state, by, err := c.partition(fault)
	if err = cmp.Or(err, c.needEnsemble()); err != nil {
		return "", err
	}
	works := func(id int) bool {
		return slices.ContainsFunc(c.running(), func(one *broker.Broker) bool { return int(one.ID()) == id })
	}
	inSync := fault.selectsBroker() && slices.Contains(state.ISR, cluster.BrokerID(fault.Broker))
	if inSync && !works(fault.Broker) { // the ISR does not show that yet
		return "", fmt.Errorf("broker %d is paused or does not run", fault.Broker)
	}
	for _, id := range state.ISR {
		if !fault.selectsBroker() && id != state.Leader && works(int(id)) {
			fault.selectBroker(int(id))
		}
	}
	if !fault.selectsBroker() {
		return "", fmt.Errorf("%s has no other in-sync replica", tp)
	}
	c.faults.mu.Lock()
	if c.faults.orders == nil {
		c.faults.orders = map[cluster.TopicPartition][]cluster.BrokerID{}
	}
	if c.faults.orders[tp] == nil {
		c.faults.orders[tp] = state.Replicas
	}
	c.faults.mu.Unlock()
	if err := by.MoveLeader(ctx, tp, cluster.BrokerID(fault.Broker)); err != nil {
		return "", err
	}
	return fmt.Sprintf("moved %s from broker %d to %d", fault.role(tp), state.Leader, fault.Broker), nil
}

func (c *Cluster) provokeSessionEnd(ctx context.Context, fault *Fault) (string, error) {
	name, id := "a client", jute.SessionID(0)
	if fault.Session != "" {
		number, err := strconv.ParseInt(fault.Session, 0, 64)
		if unsigned, err2 := strconv.ParseUint(fault.Session, 0, 64); err != nil && err2 == nil {
			number, err = int64(unsigned), nil
		}
		if err != nil || fault.selectsBroker() || fault.subjects() > 0 {
			return "", fmt.Errorf("give either a broker, or a session as a number, such as 0x100000000000001; not %q", fault.Session)
		}
		id = jute.SessionID(number)
	} else {
		var err error
		if name, err = c.target(fault); err != nil {
			return "", err
		}
		c.mu.Lock()
		killed := c.killed[fault.Broker]
		if !killed {
			id = c.brokerLocked(fault.Broker).Session().ID
		}
		c.mu.Unlock()
		if killed {
			return "", fmt.Errorf("broker %d does not run", fault.Broker)
		}
	}
	return fmt.Sprintf("expired the session 0x%x of %s", uint64(id), name), c.endSession(ctx, id)
}

func (c *Cluster) endSession(ctx context.Context, id jute.SessionID) error {
	if err := c.needEnsemble(); err != nil {
		return err
	}
	member := c.member.Load()
	password, found := member.Password(id)
	if !found {
		return fmt.Errorf("there is no session 0x%x", uint64(id))
	}
	// A client that closes the session of another one leaves it in the same state as an expiry.
	return zkclient.CloseSession(ctx, zkclient.Config{Servers: member.Addr(), Dial: member.Dial}, zkclient.Session{ID: id, Password: password})
}

func (c *Cluster) provokeOutage(ctx context.Context, _ *Fault) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outage.Swap(true) {
		return "", errors.New("the ensemble does not run")
	}
	return "stopped the ensemble", c.member.Load().Stop(ctx)
}

func (c *Cluster) provokeReturn(ctx context.Context, _ *Fault) (string, error) {
	started, err := c.startEnsemble(ctx)
	if err == nil && !started {
		err = errors.New("the ensemble runs already")
	}
	return "started the ensemble", err
}

// startEnsemble ends an outage of the ensemble, and reports whether there was one.
func (c *Cluster) startEnsemble(ctx context.Context) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isStopping() {
		return false, errors.New("the cluster is stopping")
	}
	if !c.outage.Load() {
		return false, nil
	}
	return true, c.startMember(ctx, withPortOf(c.config.ZooKeeper, c.ZooKeeper()))
}

// needEnsemble returns an error for what would wait in vain during an outage of the ensemble.
func (c *Cluster) needEnsemble() error {
	if c.outage.Load() {
		return errors.New("the ensemble does not run: start it first")
	}
	return nil
}

// coordinatorRetry is the pause before a coordinator that is busy is asked again.
const coordinatorRetry = 10 * time.Millisecond

func (c *Cluster) provokeTransactionEnd(ctx context.Context, fault *Fault) (string, error) {
	for {
		busy := false
		for _, one := range c.running() {
			switch err := one.TimeOutTransaction(ctx, fault.TransactionalID); {
			case err == nil:
				return fmt.Sprintf("aborted the transaction of %q and fenced its producer", fault.TransactionalID), nil
			case errors.Is(err, kerr.CoordinatorLoadInProgress), errors.Is(err, kerr.ConcurrentTransactions):
				busy = true
			}
		}
		if !busy {
			return "", fmt.Errorf("%q has no open transaction", fault.TransactionalID)
		}
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case <-time.After(coordinatorRetry):
		}
	}
}
