package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"time"

	"understudy/internal/platform/port"
	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

// Servers remember clients that have left for days, and keep a long log in memory. With these settings,
// all that reaches its full size during the warm-up. Whatever grows later is a leak.
var (
	memberSettings = map[string]string{"snapCount": "1000"}
	brokerSettings = map[string]string{
		"min.insync.replicas":                      "2",
		"log.segment.delete.delay.ms":              "1000",
		"offsets.retention.minutes":                "5",
		"offsets.retention.check.interval.ms":      "30000",
		"offsets.topic.segment.bytes":              "16384",
		"producer.id.expiration.ms":                "300000",
		"producer.id.expiration.check.interval.ms": "30000",
		"transactional.id.expiration.ms":           "300000",
		"log.cleaner.delete.retention.ms":          "60000",

		"max.incremental.fetch.session.cache.slots":                  "50",
		"transaction.remove.expired.transaction.cleanup.interval.ms": "30000",
	}
)

const longestFault = 5 * time.Second // some faults outlast a broker's session

// cluster is the servers under a steady load. A restart would hide a leak, so two servers of each kind
// are survivors: they are only paused, which also moves the leading roles between them.
type cluster struct {
	*trial.Cluster
	survivors []*survivor
	mortals   fleet.Nodes
}

func newCluster(program, dir string) (*cluster, error) {
	servers, err := trial.NewCluster(fleet.Options{
		Binary: program, Dir: dir, StartTimeout: stepBound, MemberProperties: memberSettings, BrokerProperties: brokerSettings,
	})
	if err != nil {
		return nil, err
	}
	c := &cluster{Cluster: servers, mortals: fleet.Nodes{servers.Members[2], servers.Brokers[2]}}
	for _, node := range slices.Concat(c.Members[:2], c.Brokers[:2]) {
		ports, err := port.Spare(1)
		if err != nil {
			return nil, err
		}
		s := &survivor{name: node.Name, address: fmt.Sprintf("127.0.0.1:%d", ports[0])}
		if err := node.Set("understudy.http.address", s.address); err != nil {
			return nil, err
		}
		c.survivors = append(c.survivors, s)
	}
	return c, nil
}

func (c *cluster) start(ctx context.Context) error {
	if err := c.Start(ctx); err != nil {
		return err
	}
	return c.StartLoad(ctx, trial.LoadConfig{Topic: "steady", Partitions: 3, Replicas: 3, MinInsync: 2, Every: 250 * time.Millisecond})
}

// strike causes a random fault, and ends it.
func (c *cluster) strike(ctx context.Context) error {
	length := rand.N(longestFault).Round(time.Millisecond)
	mortal := c.mortals[rand.N(len(c.mortals))]
	switch rand.N(4) {
	case 0:
		log.Println("kill", mortal.Name, "for", length)
		mortal.Kill()
		return errors.Join(fleet.Sleep(ctx, length), mortal.Start(ctx))
	case 1:
		log.Println("stop", mortal.Name, "for", length)
		return errors.Join(mortal.Stop(ctx), fleet.Sleep(ctx, length), mortal.Start(ctx))
	default:
		node := c.Nodes()[rand.N(len(c.Nodes()))]
		log.Println("pause", node.Name, "for", length)
		return errors.Join(node.Process().Pause(), fleet.Sleep(ctx, length), node.Process().Resume())
	}
}

// measure waits until the cluster is whole, and takes a sample of each survivor.
func (c *cluster) measure(ctx context.Context) error {
	if err := retry(ctx, func() error { return c.Unsettled(ctx) }); err != nil {
		return err
	}
	for _, s := range c.survivors {
		if err := retry(ctx, func() error { return s.measure(ctx) }); err != nil {
			return fmt.Errorf("metrics of %s: %w", s.name, err)
		}
	}
	return nil
}

// checkRecords ends the steady load. It checks the records that its consumer saw, and those that the logs
// have now.
func (c *cluster) checkRecords(ctx context.Context) error {
	seen, err := c.Load.Finish(ctx)
	if err != nil {
		return err
	}
	c.Load.Ledger().Forget()
	if _, err := c.Load.ReadBack(ctx); err != nil {
		return err
	}
	if stored := c.Load.Ledger().Account(); !seen.Clean() || !stored.Clean() {
		return fmt.Errorf("the consumer saw %+v, and the logs have %+v", seen, stored)
	}
	fmt.Println(seen.Acknowledged, "records were acknowledged; each was read once, in order")
	return nil
}

func retry(ctx context.Context, attempt func() error) error {
	return fleet.Poll(ctx, 500*time.Millisecond, attempt)
}
