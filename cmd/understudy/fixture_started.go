package main

import (
	"strings"

	"understudy"
)

// fixtureStarted is the result of the request start.
type fixtureStarted struct {
	Kafka     string            `json:"kafka"` // only the first listener, because a client speaks one protocol
	ZooKeeper string            `json:"zookeeper"`
	Endpoints []fixtureEndpoint `json:"endpoints"`

	SchemaRegistry *fixtureRegistryAccess `json:"schemaRegistry,omitempty"`
}

// fixtureRegistryAccess adds the settings of Java's serializers.
type fixtureRegistryAccess struct {
	understudy.SchemaRegistry
	Java map[string]string `json:"java"`
}

// fixtureEndpoint adds the settings of the clients that exist in several languages.
type fixtureEndpoint struct {
	understudy.Endpoint
	Librdkafka map[string]string `json:"librdkafka"`
	Java       map[string]string `json:"java"`
}

func startedOf(cluster *understudy.Cluster) *fixtureStarted {
	started := &fixtureStarted{ZooKeeper: cluster.ZooKeeper()}
	for _, one := range cluster.Endpoints() {
		started.Endpoints = append(started.Endpoints, fixtureEndpoint{one, one.Librdkafka(), one.Java()})
	}
	started.Kafka = strings.Join(started.Endpoints[0].Brokers, ",")
	if registry := cluster.SchemaRegistry(); registry.URL != "" {
		started.SchemaRegistry = &fixtureRegistryAccess{registry, registry.Java()}
	}
	return started
}
