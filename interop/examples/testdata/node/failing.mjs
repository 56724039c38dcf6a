// The first test passes. The report of the second has the servers' log.
import assert from "node:assert/strict";
import { test } from "node:test";
import { start } from "understudy";

for (const expected of [1, 2]) {
  test(`kills broker ${expected}`, async (t) => {
    const kafka = await start({ brokers: 2, test: t });
    assert.equal((await kafka.provoke("kill", { broker: 1 })).broker, expected);
  });
}
