package main

var b1, b2, b3, z1 = broker(1), broker(2), broker(3), member(1)

// named are the mishaps in which understudy has been worse than Apache's servers.
var named = []*schedule{
	{
		name: "one-does-not-boot", brokers: 3, members: 1, replicas: 3, minInsync: 2, rights: noAuthorizer,
		clients: []*client{librdkafkaDefaults},
		steps: []step{
			do(flush, 8000, b1, b2, b3), do(powerOff, 1000, b1, b2, b3, z1), do(heal, 0, b1, b2, b3, z1),
			do(separate, 0, b3), do(start, 1000, z1), do(start, 0, b1, b2), do(settle, 0),
		},
	},
	{
		name: "restart-with-few-rights", brokers: 3, members: 1, replicas: 3, minInsync: 2, rights: clusterAction,
		clients: []*client{franzDefaults},
		steps: []step{
			do(stop, 1000, b1), do(stop, 0, b2), do(stop, 0, b3), do(start, 3000, b1), do(start, 0, b2, b3), do(settle, 0),
		},
	},
	{
		name: "snapshot", brokers: 3, members: 1, replicas: 1, minInsync: 1, rights: noAuthorizer,
		clients: []*client{librdkafkaDefaults, librdkafkaAcks0},
		steps:   []step{do(hang, 2000, b2), do(heal, 0, b2), do(settle, 0)},
	},
	{
		name: "uplink", brokers: 3, members: 1, replicas: 3, minInsync: 1, rights: noAuthorizer,
		clients: []*client{librdkafkaAcks1},
		steps:   []step{do(separate, 1500, b2), do(heal, 0, b2), do(settle, 0)},
	},
	{
		name: "ensemble-cut-off", brokers: 2, members: 1, replicas: 2, minInsync: 1, rights: noAuthorizer,
		clients: []*client{librdkafkaAcks1, librdkafkaAcks0},
		steps:   []step{do(separate, 8000, z1), do(heal, 0, z1), do(settle, 0)},
	},
	{
		name: "backlog", brokers: 3, members: 1, replicas: 1, minInsync: 1, rights: noAuthorizer,
		clients: []*client{librdkafkaDefaults},
		steps:   []step{do(kill, 0, b3), do(cut, 5000, b2), do(heal, 0, b2), do(start, 0, b3), do(settle, 0)},
	},
	{
		name: "late-ensemble", brokers: 1, members: 1, replicas: 1, minInsync: 1, rights: noAuthorizer,
		clients: []*client{franzDefaults},
		steps:   []step{do(stop, 0, b1), do(stop, 0, z1), do(start, 8000, b1), do(start, 0, z1), do(settle, 0)},
	},
}
