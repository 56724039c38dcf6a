package trial

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"understudy/internal/tools/fleet"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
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

// Unsettled returns why the cluster is not whole, or nil. In a whole cluster, every member of the
// ensemble serves, every broker is registered, and all replicas of all topics are in sync.
func (c *Cluster) Unsettled(ctx context.Context) error {
	for _, node := range c.Members {
		text, err := fleet.FourLetterWord(node.Addr, "srvr")
		if err != nil || !strings.Contains(text, "Mode: ") {
			return errors.Join(fmt.Errorf("%s does not serve", node.Name), err)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, node := range c.Brokers { // one that was cut off still knows the cluster as it was
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.Load.producer.Broker(node.ID))
		if err != nil {
			c.Load.producer.ForceMetadataRefresh()
			return fmt.Errorf("no metadata from %s: %w", node.Name, err)
		}
		if len(metadata.Brokers) != len(c.Brokers) {
			return fmt.Errorf("%s knows %d brokers", node.Name, len(metadata.Brokers))
		}
		for _, topic := range metadata.Topics {
			for _, p := range topic.Partitions {
				if p.ErrorCode != 0 || p.Leader < 0 || len(p.ISR) != len(p.Replicas) {
					return fmt.Errorf("%s-%d has leader %d, in sync %v of %v, error %d", *topic.Topic, p.Partition, p.Leader, p.ISR, p.Replicas, p.ErrorCode)
				}
			}
		}
	}
	return nil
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
