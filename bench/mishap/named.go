package main

import "understudy/bench/rig"

var b1, b2, b3, z1 = rig.Broker(1), rig.Broker(2), rig.Broker(3), rig.Member(1)

// named are the mishaps in which understudy has been worse than Apache's servers.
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
}
