package understudy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"understudy/internal/platform/vfs"
	"understudy/internal/process/faults"
	"understudy/internal/streaming/broker"
	"understudy/internal/streaming/cluster"
)

// ProvokedFault is a fault and what it has done so far.
type ProvokedFault struct {
	ID int `json:"id"`
	Fault
	Done int      `json:"done"` // how often it has happened, up to Count
	Did  []string `json:"did"`  // a line for each time; the last 100
}

// provoked has the faults of a cluster since its start, or since Heal.
type provoked struct {
	waiting *faults.List           // for requests and writes; nil without Config.Faults
	brokers map[int]*faults.Broker // of the latest start of each broker; guarded by Cluster.mu

	mu    sync.Mutex
	list  []provokedFault
	count int // the ID of the latest
	// orders has the replicas of partitions as they were before the first MoveLeader.
	orders map[cluster.TopicPartition][]cluster.BrokerID
}

type provokedFault struct {
	ProvokedFault
	waiting *faults.Fault // nil: it has happened
}

const (
	faultsMax     = 1000
	faultCountMax = 1_000_000
	faultDelayMax = time.Hour
	// provokeTimeout bounds how long Provoke waits, for example for an election.
	provokeTimeout = 30 * time.Second
)

// Provoke makes something fail. The cluster needs Config.Faults. A fault that is for requests or
// writes waits for them; Faults reports what it has done. For the others, Provoke returns when it has
// happened, and the result names the broker.
func (c *Cluster) Provoke(ctx context.Context, fault Fault) (ProvokedFault, error) {
	if c.faults.waiting == nil {
		return ProvokedFault{}, errors.New("understudy: set Config.Faults to provoke faults")
	}
	ctx, cancel := context.WithTimeout(ctx, provokeTimeout)
	defer cancel()
	made, err := c.provoke(ctx, fault)
	if err != nil {
		return ProvokedFault{}, fmt.Errorf("understudy: %w", err)
	}
	c.faults.mu.Lock()
	defer c.faults.mu.Unlock()
	c.faults.count++
	made.ID = c.faults.count
	c.faults.list = append(c.faults.list, made)
	return made.report(), nil
}

func (c *Cluster) provoke(ctx context.Context, fault Fault) (made provokedFault, err error) {
	how, err := fault.check()
	if err != nil {
		return made, err
	}
	c.faults.mu.Lock()
	full := len(c.faults.list) >= faultsMax
	c.faults.mu.Unlock()
	if full {
		return made, fmt.Errorf("there have been %d faults: heal the cluster first, which forgets them", faultsMax)
	}
	fault.Count = max(fault.Count, 1)
	if fault.selectsBroker() {
		fault.selectBroker(c.named(fault.Broker))
	}
	if how.do != nil {
		did, err := how.do(c, ctx, &fault)
		if err != nil {
			return made, fmt.Errorf("%s: %w", fault.Kind, err)
		}
		c.config.Logger.Info("provoked a fault", "fault", fault.Kind, "effect", did)
		return provokedFault{ProvokedFault: ProvokedFault{Fault: fault, Done: 1, Did: []string{did}}}, nil
	}
	rule := faults.Rule{
		Action: faults.Action(fault.Kind), Count: fault.Count,
		Client: fault.Client, Topic: fault.Topic, Group: fault.Group, TransactionalID: fault.TransactionalID, Delay: fault.Delay,
	}
	if fault.selectsPartition() {
		rule.Partition = new(int32(fault.Partition))
	}
	if rule.Request, err = c.faults.waiting.RequestKey(fault.Request); err != nil {
		return made, err
	}
	if err := rule.Check(); err != nil {
		return made, err
	}
	if fault.Kind == Refuse {
		if rule.Error, err = faults.ErrorCode(fault.Error); err != nil {
			return made, err
		}
	}
	if fault.selectsBroker() {
		if err := c.exists(fault.Broker); err != nil {
			return made, err
		}
		rule.Broker = new(fault.Broker)
	}
	return provokedFault{ProvokedFault{Fault: fault}, c.faults.waiting.Add(rule)}, nil
}

// Faults returns what has been provoked since the start or the last Heal, oldest first.
func (c *Cluster) Faults() []ProvokedFault {
	c.faults.mu.Lock()
	defer c.faults.mu.Unlock()
	reports := make([]ProvokedFault, len(c.faults.list))
	for i := range c.faults.list {
		reports[i] = c.faults.list[i].report()
	}
	return reports
}

func (f *provokedFault) report() ProvokedFault {
	report := f.ProvokedFault
	if f.waiting != nil {
		report.Done, report.Did = f.waiting.Account()
	}
	if report.Did == nil {
		report.Did = []string{} // an empty list in JSON, too
	}
	return report
}

// addFaults connects a broker that is about to start with the faults.
func (c *Cluster) addFaults(id int, config *broker.Config) {
	own := c.faults.waiting.Broker(id)
	if c.faults.brokers == nil {
		c.faults.brokers = map[int]*faults.Broker{}
	}
	c.faults.brokers[id] = own
	config.Faults, config.FS = own, own.Disk(vfs.OS())
	dial := own.Dial(func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.member.Load().Dial(ctx, address)
	})
	config.DialZooKeeper = func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "", address) }
}

// bury kills a broker that cannot continue, as its process would end.
func (c *Cluster) bury(one *broker.Broker) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.brokers, one); i >= 0 && !c.killed[c.firstID+i] && !c.isStopping() {
		c.killLocked(c.firstID + i)
	}
}

// resumeAll resumes all paused brokers. The caller holds Cluster.mu.
func (c *Cluster) resumeAll() {
	for _, one := range c.faults.brokers {
		one.Resume()
	}
}

// running returns the brokers that are neither killed nor paused.
func (c *Cluster) running() (running []*broker.Broker) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, one := range c.brokers {
		if paused := c.config.Faults && c.faults.brokers[c.firstID+i].Paused(); !c.killed[c.firstID+i] && !paused {
			running = append(running, one)
		}
	}
	return running
}
