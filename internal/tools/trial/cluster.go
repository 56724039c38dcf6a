package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/fleet"
)

// Cluster is a fleet under load. The caller starts and kills the servers, and starts the load when
// the brokers run.
type Cluster struct {
	*fleet.Fleet
	Load   *Load // nil before StartLoad
	events events
}

// NewCluster is fleet.New. The cluster reads the servers' logs itself, so it replaces options.OnLog.
func NewCluster(options fleet.Options) (c *Cluster, err error) {
	c = &Cluster{}
	options.OnLog = c.events.add
	if c.Fleet, err = fleet.New(options); err != nil {
		return nil, err
	}
	return c, nil
}

// Strike is Load.Strike for a fault of a broker. The outcome has the phases that the servers logged.
func (c *Cluster) Strike(ctx context.Context, name string, broker *fleet.Node, partitions []int32, fault Fault) (Outcome, error) {
	outcome, err := c.Load.Strike(ctx, name, partitions, fault)
	if err == nil {
		c.Explain(&outcome, c.Load.config.Topic, broker)
	}
	return outcome, err
}

// Unsettled returns why the cluster is not whole, or nil. In a whole cluster, every member of the ensemble serves,
// the brokers know each other and a controller, and all replicas are in sync. The absent servers have no role in it.
func (c *Cluster) Unsettled(ctx context.Context, absent ...*fleet.Node) error {
	isAbsent := func(node *fleet.Node) bool { return slices.Contains(absent, node) }
	for _, node := range slices.DeleteFunc(slices.Clone(c.Members), isAbsent) {
		text, err := fleet.FourLetterWord(node.Addr, "srvr")
		if err != nil || !strings.Contains(text, "Mode: ") {
			return errors.Join(fmt.Errorf("%s does not serve", node.Name), err)
		}
	}
	present := func(ids ...int32) (count int) {
		for _, id := range ids {
			if node, _ := c.Broker(id); id >= 0 && !isAbsent(node) {
				count++
			}
		}
		return count
	}
	brokers := slices.DeleteFunc(slices.Clone(c.Brokers), isAbsent)
	for _, node := range brokers { // one that was cut off still knows the cluster as it was
		view, err := View(ctx, node)
		if err != nil {
			return err
		}
		if len(view.Brokers) != len(brokers) || present(view.ControllerID) == 0 {
			return fmt.Errorf("%s knows %d brokers, and the controller %d", node.Name, len(view.Brokers), view.ControllerID)
		}
		for _, topic := range view.Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode != 0 || present(p.Leader) == 0 || present(p.ISR...) != present(p.Replicas...) {
					return fmt.Errorf("%s-%d has leader %d, in sync %v of %v, error %d",
						*topic.Topic, p.Partition, p.Leader, p.ISR, p.Replicas, p.ErrorCode)
				}
			}
		}
	}
	return nil
}

// View asks one broker what it knows of the cluster. It uses a new connection, which no earlier fault holds up.
func View(ctx context.Context, broker *fleet.Node) (*kmsg.MetadataResponse, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr), kgo.DisableClientMetrics())
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	view, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return nil, fmt.Errorf("no metadata from %s: %w", broker.Name, err)
	}
	return view, nil
}

// GroupCoordinator asks which broker coordinates a group. It uses a new client, which has nothing
// cached.
func (c *Cluster) GroupCoordinator(ctx context.Context, group string) (int32, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		return -1, err
	}
	defer client.Close()
	return findCoordinator(ctx, client, group)
}

// GroupsAt returns names of groups that a broker coordinates: the prefix with a number.
func (c *Cluster) GroupsAt(ctx context.Context, broker int32, prefix string, count int) ([]string, error) {
	var groups []string
	for number := 0; len(groups) < count; {
		group := fmt.Sprintf("%s-%d", prefix, number)
		coordinator, err := c.GroupCoordinator(ctx, group)
		if err != nil {
			if fleet.Sleep(ctx, 2*retryEvery) != nil { // the offsets topic is being created
				return nil, fmt.Errorf("no group coordinator: %w", errors.Join(err, ctx.Err()))
			}
			continue
		}
		if coordinator == broker {
			groups = append(groups, group)
		}
		if number++; number > 1000 {
			return nil, fmt.Errorf("broker %d coordinates no group", broker)
		}
	}
	return groups, nil
}
