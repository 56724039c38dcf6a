// What the package promises, next to the example.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Kafka } from "kafkajs";
import { start } from "understudy";

test("topics are replicated", async (t) => {
  const topics = ["orders", { name: "prices", partitions: 4, replicas: 2 }];
  const kafka = await start({ brokers: 3, topics, settings: { "num.partitions": 2 }, test: t });
  const admin = new Kafka({ brokers: kafka.brokers }).admin();
  t.after(() => admin.disconnect());
  const replicas = async (/** @type {string} */ topic) =>
    (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0].partitions.map(({ isr }) => isr.length);
  assert.deepEqual(await replicas("orders"), [3, 3]);
  assert.deepEqual(await replicas("prices"), [2, 2, 2, 2]);
});

test("faults last until heal", async (t) => {
  const kafka = await start({ brokers: 3, test: t });
  assert.equal((await kafka.provoke("kill", { broker: 2 })).broker, 2);
  await kafka.provoke("delay", { request: "Produce", delayMs: 5, count: 2 });
  const happened = (await kafka.faults()).map(({ fault, done }) => `${fault} ${done}`);
  assert.deepEqual(happened, ["kill 1", "delay 0"]);
  await kafka.heal();
  assert.deepEqual(await kafka.faults(), []);
});

test("mistakes are named", async () => {
  await assert.rejects(start({ settings: { "num.partition": 2 } }), /did you mean num.partitions/);
  // @ts-expect-error The types know the options, too.
  await assert.rejects(start({ broker: 3 }), /unknown field "broker"/);
  const kafka = await start();
  await assert.rejects(kafka.provoke("explode"), /explode/);
  await kafka.stop();
  await assert.rejects(kafka.heal(), /stopped/);
});

test("parallel clusters have their own ports", async (t) => {
  const clusters = await Promise.all([1, 2, 3, 4].map(() => start({ test: t })));
  assert.equal(new Set(clusters.flatMap((kafka) => [kafka.bootstrapServers, kafka.zookeeper])).size, 8);
});

test("a forgotten cluster lets Node.js exit", async () => {
  assert.equal((await start()).brokers.length, 1);
});
