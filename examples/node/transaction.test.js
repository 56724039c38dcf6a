// Kills a leader in the middle of a transaction. docs/testing.md says how to install understudy.
"use strict";

const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Kafka, Partitioners, logLevel } = require("kafkajs");
const { start } = require("understudy");

test("a transaction survives its leader", { timeout: 120_000 }, async (t) => {
  const topic = "payments";
  const kafka = await start({ brokers: 3, topics: [topic], test: t });
  const client = new Kafka({
    brokers: kafka.brokers,
    logLevel: logLevel.NOTHING,
    retry: { initialRetryTime: 50, retries: 10 },
  });
  const producer = client.producer({
    transactionalId: "transfer",
    idempotent: true,
    createPartitioner: Partitioners.DefaultPartitioner,
  });
  t.after(() => producer.disconnect());
  await producer.connect();
  const transaction = await producer.transaction();
  await transaction.send({ topic, messages: [{ value: "debit" }] });
  await kafka.provoke("kill", { topic });
  await transaction.send({ topic, messages: [{ value: "credit" }] });
  await transaction.commit();

  const consumer = client.consumer({ groupId: "audit", maxWaitTimeInMs: 100 });
  t.after(() => consumer.disconnect());
  await consumer.subscribe({ topic, fromBeginning: true });
  const read = [];
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message }) => {
      if (read.push(String(message.value)) === 2) resolve();
    };
    consumer.run({ eachMessage }).catch(reject);
  });
  assert.deepEqual(read, ["debit", "credit"]);
});
