package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"understudy/internal/tools/fleet"
)

// Outcome is the effect of a fault on the producer.
type Outcome struct {
	Fault      string        `json:"fault"`
	Struck     time.Time     `json:"struck"`
	Partitions []int32       `json:"partitions"` // the measured partitions
	Gap        time.Duration `json:"gap_ns"`     // the longest time that one of them went without an acknowledgement
	// The phases come from the servers' own time stamps. A phase that no server reported is absent.
	Detection   *time.Duration `json:"detection_ns,omitempty"`   // from the fault to the controller's decision
	Election    *time.Duration `json:"election_ns,omitempty"`    // from there until the new leaders are stored in the ensemble
	Propagation *time.Duration `json:"propagation_ns,omitempty"` // from there until the last new leader has taken over
}

// Fault causes a fault. It returns when the fault struck, and the time from which on a partition
// counts as recovered once it acknowledges a record that was sent later. The two can be the same,
// for example if a broker stays paused.
type Fault func() (struck, over time.Time, err error)

// Sudden returns a fault that is over when do returns.
func Sudden(do func() error) Fault {
	return func() (time.Time, time.Time, error) {
		struck := time.Now()
		err := do()
		return struck, time.Now(), err
	}
}

// Kill returns kill -9 of servers, all at the same moment.
func Kill(nodes ...*fleet.Node) Fault {
	return Sudden(func() error { fleet.Nodes(nodes).Kill(); return nil })
}

// Pause returns SIGSTOP of servers. The caller lets them continue.
func Pause(nodes ...*fleet.Node) Fault {
	return func() (struck, over time.Time, err error) {
		struck = time.Now()
		for _, node := range nodes {
			err = errors.Join(err, node.Process().Pause())
		}
		return struck, struck, err
	}
}

// Strike applies a fault and waits until each of the partitions acknowledges again.
func (l *Load) Strike(ctx context.Context, name string, partitions []int32, fault Fault) (Outcome, error) {
	return Strike(ctx, l.gaps, name, partitions, fault)
}

// Strike is Load.Strike for any producer that reports to gaps, which has an element for each partition.
func Strike(ctx context.Context, gaps []Gap, name string, partitions []int32, fault Fault) (Outcome, error) {
	outcome := Outcome{Fault: name, Partitions: partitions}
	// A gap lies between two acknowledgements, so there must be one before the fault.
	if err := awaitAcknowledgements(ctx, gaps, partitions, time.Now()); err != nil {
		return outcome, fmt.Errorf("before %s: %w", name, err)
	}
	for _, partition := range partitions {
		gaps[partition].Begin()
	}
	struck, over, err := fault()
	if err != nil {
		return outcome, fmt.Errorf("%s: %w", name, err)
	}
	outcome.Struck = struck
	if err := awaitAcknowledgements(ctx, gaps, partitions, over); err != nil {
		return outcome, fmt.Errorf("after %s: %w", name, err)
	}
	for _, partition := range partitions {
		outcome.Gap = max(outcome.Gap, gaps[partition].Longest())
	}
	return outcome, nil
}

// awaitAcknowledgements waits until each partition has acknowledged a record that was sent after
// the given time.
func awaitAcknowledgements(ctx context.Context, gaps []Gap, partitions []int32, after time.Time) error {
	for slices.ContainsFunc(partitions, func(partition int32) bool { return !gaps[partition].Since(after) }) {
		if fleet.Sleep(ctx, time.Millisecond) != nil {
			return fmt.Errorf("not every partition acknowledges: %w", ctx.Err())
		}
	}
	return nil
}

// LedBy returns the partitions of the load's topic that a broker leads now.
func (l *Load) LedBy(ctx context.Context, broker int32) ([]int32, error) {
	leaders, err := l.Leaders(ctx)
	if err != nil {
		return nil, err
	}
	var partitions []int32
	for partition, leader := range leaders {
		if leader == broker {
			partitions = append(partitions, partition)
		}
	}
	slices.Sort(partitions)
	return partitions, nil
}

// AwaitLedBy waits until a broker leads some partitions, and returns them. After an election, the
// broker that answers may not know the new leaders yet.
func (l *Load) AwaitLedBy(ctx context.Context, broker int32) ([]int32, error) {
	return awaitLedBy(ctx, l.admin, l.config.Topic, broker)
}

// Leaders returns each partition's leader.
func (l *Load) Leaders(ctx context.Context) (map[int32]int32, error) {
	metadata, err := l.admin.Metadata(ctx, l.config.Topic)
	if err != nil {
		return nil, err
	}
	leaders := map[int32]int32{}
	for _, partition := range metadata.Topics[l.config.Topic].Partitions {
		leaders[partition.Partition] = partition.Leader
	}
	return leaders, nil
}

// Controller returns the active controller's broker id, -1 if none is known.
func (l *Load) Controller(ctx context.Context) (int32, error) {
	metadata, err := l.admin.BrokerMetadata(ctx)
	return metadata.Controller, err
}

// AwaitInSync waits until every partition has a leader and its full in-sync set, and, if
// preferred is set, is led by its preferred replica.
func (l *Load) AwaitInSync(ctx context.Context, preferred bool) error {
	if err := fleet.Poll(ctx, 20*time.Millisecond, func() error { return l.checkInSync(ctx, preferred) }); err != nil {
		return fmt.Errorf("not all replicas are in sync: %w", err)
	}
	return nil
}

// Settle waits until every replica is in sync and every partition is led by its preferred replica.
// It requests the election of preferred leaders repeatedly, because a replica that has just
// returned may be in the ISR of some partitions only.
func (l *Load) Settle(ctx context.Context) error {
	for {
		if err := l.AwaitInSync(ctx, false); err != nil {
			return err
		}
		results, err := l.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil) // of every topic
		if err != nil {
			return fmt.Errorf("elect the preferred leaders: %w", err)
		}
		var refused error
		for _, partitions := range results {
			for _, result := range partitions {
				if result.Err != nil && !errors.Is(result.Err, kerr.ElectionNotNeeded) {
					refused = fmt.Errorf("elect the preferred leader of %s-%d: %w %s", result.Topic, result.Partition, result.Err, result.ErrMessage)
				}
			}
		}
		if refused == nil {
			// A controller that wakes from a pause finds no election needed, by what it knew before.
			soon, cancel := context.WithTimeout(ctx, 2*time.Second)
			refused = l.AwaitInSync(soon, true)
			if cancel(); refused == nil {
				return nil
			}
		}
		if fleet.Sleep(ctx, retryEvery) != nil {
			return errors.Join(refused, ctx.Err())
		}
	}
}

func (l *Load) checkInSync(ctx context.Context, preferred bool) error {
	metadata, err := l.admin.Metadata(ctx, l.config.Topic)
	if err != nil {
		return err
	}
	partitions := metadata.Topics[l.config.Topic].Partitions
	if len(partitions) != int(l.config.Partitions) {
		return fmt.Errorf("%d of %d partitions are known", len(partitions), l.config.Partitions)
	}
	for _, p := range partitions {
		switch {
		case p.Err != nil || p.Leader < 0 || len(p.ISR) != len(p.Replicas):
			return errors.Join(fmt.Errorf("partition %d has leader %d, in-sync %v of %v", p.Partition, p.Leader, p.ISR, p.Replicas), p.Err)
		case preferred && p.Leader != p.Replicas[0]:
			return fmt.Errorf("partition %d is led by %d, not by its preferred replica %d", p.Partition, p.Leader, p.Replicas[0])
		}
	}
	return nil
}

// events collects the log lines that show when the phases of a failover ended.
type events struct {
	mu    sync.Mutex
	lines []fleet.LogLine
}

// The messages that events keeps.
const (
	brokerLost     = "broker lost"
	elected        = "partitions elected"
	becameLeader   = "became leader"
	sessionExpired = "session expired"
)

// add keeps a line if it has one of these messages.
func (e *events) add(line fleet.LogLine) {
	switch line.Message {
	case brokerLost, elected, becameLeader, sessionExpired:
		e.mu.Lock()
		e.lines = append(e.lines, line)
		e.mu.Unlock()
	}
}

// Explain fills in the phases of an outcome from the servers' log lines about the lost broker.
func (c *Cluster) Explain(outcome *Outcome, topic string, broker *fleet.Node) {
	e := &c.events
	e.mu.Lock()
	defer e.mu.Unlock()
	victim := fmt.Sprint(broker.ID)
	var lost, done, led time.Time
	for _, line := range e.lines {
		if line.Time.Before(outcome.Struck) {
			continue
		}
		switch {
		case line.Message == brokerLost && line.Text("broker") == victim && lost.IsZero():
			lost = line.Time
		case line.Message == elected && line.Text("broker") == victim && done.IsZero():
			done = line.Time
		case line.Message == becameLeader && line.Text("topic") == topic && measured(outcome, line.Text("partition")) && line.Time.After(led):
			led = line.Time
		}
	}
	outcome.Detection = between(outcome.Struck, lost)
	outcome.Election = between(lost, done)
	outcome.Propagation = between(done, led)
}

func measured(outcome *Outcome, partition string) bool {
	return slices.ContainsFunc(outcome.Partitions, func(number int32) bool { return fmt.Sprint(number) == partition })
}

func between(from, to time.Time) *time.Duration {
	if from.IsZero() || to.IsZero() {
		return nil
	}
	length := to.Sub(from)
	return &length
}
