// The tests share a cluster. Each report has only its own part of the log.
import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { start } from "understudy";

const kafka = await start({ brokers: 2 });
beforeEach((t) => kafka.logOnFailure(t));
test("passes", async () => assert.equal((await kafka.provoke("pause", { broker: 2 })).done, 1));
test("fails", async () => assert.equal((await kafka.provoke("kill", { broker: 2 })).done, 0));
test("fails after the stop", async () => {
  await kafka.provoke("stop-ensemble");
  await kafka.stop();
  assert.equal(kafka.stopped, false);
});
