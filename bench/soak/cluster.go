package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"slices"
	"time"

	"understudy/bench/rig"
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
		"log.initial.task.delay.ms":                "1000",
		"log.retention.check.interval.ms":          "1000",
		"log.cleaner.backoff.ms":                   "1000",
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
	*rig.Rig
	survivors []*survivor
	mortals   fleet.Nodes
}

func newCluster(ctx context.Context, binary, dir string) (*cluster, error) {
	program := func(int) *fleet.Program { return fleet.Understudy(binary, "") }
	servers, err := rig.Open(ctx, rig.Options{Bound: stepBound, Log: log.Println, Options: fleet.Options{
		Dir: dir, Members: 3, Brokers: 3, MemberProgram: program, BrokerProgram: program,
		StartTimeout: stepBound, MemberProperties: memberSettings, BrokerProperties: brokerSettings,
	}})
	if err != nil {
		return nil, err
	}
	c := &cluster{Rig: servers, mortals: fleet.Nodes{servers.Members[2], servers.Brokers[2]}}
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
	load := trial.LoadConfig{Topic: "steady", Partitions: 3, Replicas: 3, MinInsync: 2, Every: 250 * time.Millisecond}
	if err := c.StartLoad(ctx, load); err != nil {
		return err
	}
	return retry(ctx, func() error { return c.createUpkeepTopics(ctx) })
}

// randomFault returns the schedule of a fault and its end.
func (c *cluster) randomFault() []rig.Step {
	action, victims := rig.Freeze, c.Nodes()
	if rand.N(2) == 0 {
		action, victims = []rig.Action{rig.Kill, rig.Stop}[rand.N(2)], c.mortals
	}
	victim, length := victims[rand.N(len(victims))], rand.N(longestFault).Round(time.Millisecond)
	return []rig.Step{rig.On(action, victim).For(length), rig.On(rig.Repair, victim)}
}

// measure waits until the cluster is whole, and takes a sample of each survivor.
func (c *cluster) measure(ctx context.Context) error {
	if err := c.Play(ctx, rig.On(rig.Settle)); err != nil {
		return err
	}
	for _, s := range c.survivors {
		if err := retry(ctx, func() error { return s.measure(ctx) }); err != nil {
			return fmt.Errorf("metrics of %s: %w", s.name, err)
		}
	}
	return nil
}

func retry(ctx context.Context, attempt func() error) error {
	return fleet.Poll(ctx, 500*time.Millisecond, attempt)
}
