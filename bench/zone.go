package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"understudy/internal/tools/fleet"
	"understudy/internal/tools/trial"
)

const zoneNames = "abc"

// zones spreads brokers over three zones, each of which has a coordinator. The zero value is a cluster without zones.
type zones struct {
	layout  string // the zone of each broker, by id
	noRacks bool   // the brokers do not know their zones
}

func (z zones) check() error {
	missing := strings.ContainsFunc(zoneNames, func(zone rune) bool { return !strings.ContainsRune(z.layout, zone) })
	if missing || strings.Trim(z.layout, zoneNames) != "" {
		return fmt.Errorf("--zones %s: use each of the letters %s, and no other", z.layout, zoneNames)
	}
	return nil
}

func (z zones) setRacks(brokers fleet.Nodes) error {
	if z.layout == "" || z.noRacks {
		return nil
	}
	return brokers.Each(func(node *fleet.Node) error { return node.Set("broker.rack", z.layout[node.ID-1:node.ID]) })
}

func (t *testbed) brokersIn(zone int) (brokers fleet.Nodes) {
	for i, node := range t.Brokers {
		if t.zones.layout[i] == zoneNames[zone] {
			brokers = append(brokers, node)
		}
	}
	return brokers
}

// spreadTopics creates the topics with a replica in each zone, which brokers without racks would not do.
func (t *testbed) spreadTopics(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryBound)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(t.Bootstrap()...), kgo.MetadataMinAge(clientsEvery))
	if err != nil {
		return err
	}
	defer client.Close()
	replicas := make([][]int32, failoverPartitions)
	for partition := range replicas {
		for i := range len(zoneNames) {
			brokers := t.brokersIn((partition + i) % len(zoneNames))
			replicas[partition] = append(replicas[partition], int32(brokers[(partition/len(zoneNames)+i)%len(brokers)].ID))
		}
	}
	configs := map[string]string{"min.insync.replicas": "2"}
	return errors.Join(trial.CreateTopic(ctx, client, failoverTopic, replicas, configs), trial.CreateTopic(ctx, client, probeTopic, replicas, configs))
}

// nextZone returns the servers of each zone in turn.
func (t *testbed) nextZone() fleet.Nodes {
	zone := t.zonesLost % len(zoneNames)
	t.zonesLost++
	return append(t.brokersIn(zone), t.Members[zone])
}
