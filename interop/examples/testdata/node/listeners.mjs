// Fixed ports, SASL and TLS.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { Kafka } from "kafkajs";
import { start } from "understudy";

const ports = String(process.env.FREE_PORTS).split(" ").map(Number);

/** @param {import("kafkajs").KafkaConfig} options */
async function brokerIds(options) {
  const admin = new Kafka(options).admin();
  try {
    await admin.connect();
    return (await admin.describeCluster()).brokers.map(({ nodeId }) => nodeId).sort();
  } finally {
    await admin.disconnect();
  }
}

for (const mechanism of ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]) {
  test(`clients use every listener after heal, with ${mechanism}`, async (t) => {
    const listeners = ["SASL_SSL", "SASL_PLAINTEXT", "SSL", "PLAINTEXT"];
    const settings = { "sasl.enabled.mechanisms": mechanism, "ssl.client.auth": "required", "broker.id": 0 };
    const kafka = await start({ brokers: 2, listeners, settings, test: t });
    assert.equal(kafka.endpoint().mechanism, mechanism);
    assert.equal(kafka.endpoint().bootstrapServers, kafka.bootstrapServers);
    assert.equal((await kafka.provoke("kill", { broker: 0 })).broker, 0);
    await kafka.heal();
    for (const endpoint of listeners.map((name) => kafka.endpoint(name))) {
      assert.deepEqual(await brokerIds(endpoint.kafkajs()), [0, 1]);
      const flags = Object.entries(endpoint.librdkafka()).map(([key, value]) => `-X${key}=${value}`);
      assert.match(String(execFileSync("kcat", ["-L", "-m", "60", ...flags])), /2 brokers/);
    }
  });
}

test("own users log in", async (t) => {
  const kafka = await start({ listeners: ["SASL_PLAINTEXT"], users: { alice: "secret" }, test: t });
  const login = { username: "alice", password: "secret" };
  assert.deepEqual(await brokerIds({ brokers: kafka.brokers, sasl: { mechanism: "scram-sha-256", ...login } }), [1]);
  assert.throws(() => kafka.endpoint("SSL"), /no listener SSL: the cluster has SASL_PLAINTEXT/);
});

test("fixed ports", async (t) => {
  const listeners = ["PLAINTEXT", { protocol: "SSL", name: "outside", ports: [ports[2]] }];
  const kafka = await start({ ports: [ports[0]], zookeeperPort: ports[1], listeners, test: t });
  const addresses = [kafka.bootstrapServers, kafka.zookeeper, kafka.endpoint("outside").bootstrapServers];
  assert.deepEqual(addresses, ports.map((port) => `127.0.0.1:${port}`));
  await assert.rejects(start({ ports: [ports[0]] }), /already in use/);
});

test("a schema registry is off by default, and has the cluster's password", async (t) => {
  assert.throws((await start({ test: t })).schemaRegistry, /schemaRegistry: true/);
  const kafka = await start({ listeners: ["SASL_PLAINTEXT"], schemaRegistry: true, test: t });
  const { url, username, password } = kafka.schemaRegistry();
  const headers = { authorization: `Basic ${btoa(`${username}:${password}`)}` };
  assert.deepEqual(await (await fetch(`${url}/subjects`, { headers })).json(), []);
  assert.equal((await fetch(`${url}/subjects`)).status, 401);
});
