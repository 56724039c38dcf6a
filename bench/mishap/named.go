package main

import (
	"slices"

	"understudy/bench/rig"
)

var b1, b2, b3, z1 = rig.Broker(1), rig.Broker(2), rig.Broker(3), rig.Member(1)

// six has the servers of a larger cluster.
var six = append(numbered(rig.Broker, 6), z1)

// several returns copies of a client, each with a topic of its own.
func several(c *client, suffixes ...string) (clients []*client) {
	for _, suffix := range suffixes {
		clone := *c
		clone.name += suffix
		clients = append(clients, &clone)
	}
	return clients
}

// named are the mishaps in which understudy has been worse than Apache's servers, and one that shows that the
// traits of generated schedules work.
var named = []*schedule{
	{
		name: "one-does-not-boot", brokers: 3, members: 1, replicas: 3, minInsync: 2, rights: noAuthorizer,
		clients: []*client{librdkafkaDefaults},
		steps: []rig.Step{
			do(rig.Flush, 8000, b1, b2, b3), do(rig.PowerOff, 1000, b1, b2, b3, z1),
			do(rig.Heal, 0, b1, b2, b3, z1),
			do(rig.Separate, 0, b3), do(rig.Start, 1000, z1), do(rig.Start, 0, b1, b2), do(rig.Settle, 0),
		},
	},
	{
		name: "restart-with-few-rights", brokers: 3, members: 1, replicas: 3, minInsync: 2, rights: clusterAction,
		clients: []*client{franzDefaults},
		steps: []rig.Step{
			do(rig.Stop, 1000, b1), do(rig.Stop, 0, b2), do(rig.Stop, 0, b3),
			do(rig.Start, 3000, b1), do(rig.Start, 0, b2, b3), do(rig.Settle, 0),
		},
	},
	{
		name: "snapshot", brokers: 3, members: 1, replicas: 1, minInsync: 1, rights: noAuthorizer,
		clients: []*client{librdkafkaDefaults, librdkafkaAcks0},
		steps:   []rig.Step{do(rig.Hang, 2000, b2), do(rig.Heal, 0, b2), do(rig.Settle, 0)},
	},
	{
		name: "uplink", brokers: 3, members: 1, replicas: 3, minInsync: 1, rights: noAuthorizer,
		clients: []*client{librdkafkaAcks1, librdkafkaAcks0},
		steps:   []rig.Step{do(rig.Separate, 1500, b2), do(rig.Heal, 0, b2), do(rig.Settle, 0)},
	},
	{
		name: "ensemble-cut-off", brokers: 2, members: 1, replicas: 2, minInsync: 1, rights: noAuthorizer,
		clients: []*client{librdkafkaAcks1, librdkafkaAcks0},
		steps:   []rig.Step{do(rig.Separate, 8000, z1), do(rig.Heal, 0, z1), do(rig.Settle, 0)},
	},
	{
		name: "backlog", brokers: 3, members: 1, replicas: 1, minInsync: 1, rights: noAuthorizer,
		clients: []*client{librdkafkaDefaults},
		steps: []rig.Step{
			do(rig.Kill, 0, b3), do(rig.Cut, 5000, b2), do(rig.Heal, 0, b2), do(rig.Start, 0, b3), do(rig.Settle, 0),
		},
	},
	{
		name: "late-ensemble", brokers: 1, members: 1, replicas: 1, minInsync: 1, rights: noAuthorizer,
		clients: []*client{franzDefaults},
		steps: []rig.Step{
			do(rig.Stop, 0, b1), do(rig.Stop, 0, z1), do(rig.Start, 8000, b1), do(rig.Start, 0, z1), do(rig.Settle, 0),
		},
	},
	{
		name: "batteries-run-out", brokers: 3, members: 1, replicas: 3, minInsync: 2, rights: noAuthorizer,
		clients: []*client{librdkafkaDefaults},
		steps: []rig.Step{
			do(rig.PowerOff, 6000, b3), do(rig.PowerOff, 6000, b2), do(rig.PowerOff, 1000, b1, z1), do(rig.Heal, 0, b1, b2, b3, z1),
			do(rig.Separate, 0, b1), do(rig.Start, 1000, z1), do(rig.Start, 0, b2, b3), do(rig.Settle, 0),
		},
	},
	{
		name: "two-pauses-unclean", brokers: 3, members: 1, replicas: 2, minInsync: 1, rights: noAuthorizer, unclean: true,
		clients: []*client{librdkafkaDefaults},
		steps: []rig.Step{
			do(rig.Freeze, 3000, b3), do(rig.Freeze, 0, b2), do(rig.Heal, 8000, b3), do(rig.Heal, 0, b2), do(rig.Settle, 0),
		},
	},
	{
		name: "proxy-restarts", brokers: 3, members: 1, replicas: 3, minInsync: 2, rights: noAuthorizer,
		clients: []*client{librdkafkaDefaults, librdkafkaAcks1},
		steps:   []rig.Step{do(restartProxy, 2000), do(rig.Settle, 0)},
	},
	{
		name: "freeze-after-burst", brokers: 3, members: 1, replicas: 3, minInsync: 2, rights: noAuthorizer,
		clients: []*client{librdkafkaAcks1},
		steps: []rig.Step{
			do(narrow, 0, b2), do(burst, 3500, b2), do(rig.Freeze, 2000, b2), do(rig.Heal, 0, b2), do(rig.Settle, 0),
		},
	},
	{
		name: "power-cut-in-transactions", brokers: 6, members: 1, replicas: 3, minInsync: 2, rights: noAuthorizer,
		clients: slices.Concat(several(franzTransactions, "-a", "-b", "-c"), []*client{javaTransactions}), group: franzGroup,
		steps: []rig.Step{
			do(rig.Flush, unflushedMs, six...), do(rig.PowerOff, 0, six...), do(replaceApplications, 1000), do(rig.Heal, 0, six...),
			do(rig.Start, 1000, z1), do(rig.Start, 0, six[:6]...), do(rig.Settle, 0),
		},
	},
	{
		name: "handover", brokers: 3, members: 1, replicas: 3, minInsync: 2, rights: noAuthorizer,
		clients: []*client{librdkafkaAcks1, javaAcks1, librdkafkaDefaults},
		steps: []rig.Step{
			do(narrow, 0, b2), do(burst, 1000, b2), do(handOver, 2000), do(rig.Settle, 0),
			do(narrow, 0, b3), do(burst, 1000, b2), do(rig.Stop, 0, b3), do(rig.Start, 0, b3), do(rig.Settle, 0),
		},
	},
	{
		name: "a-bit-of-everything", brokers: 3, members: 1, replicas: 3, minInsync: 2, rights: clusterAction,
		secured: true, limited: true, throttled: true, compacted: true,
		clients: []*client{librdkafkaIdempotent, franzTransactions, saramaDefaults}, group: javaGroup,
		steps: []rig.Step{do(burst, 1000, b2), do(rig.Kill, 1000, b2), do(rig.Start, 0, b2), do(rig.Settle, 0)},
	},
	// These seeds have no further traits.
	generateMishap(771068), generateMishap(320724419), generateMishap(320724461), generateMishap(768929824),
}
