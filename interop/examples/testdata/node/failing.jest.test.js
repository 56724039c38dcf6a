// The first test passes. The report of the second has the servers' log.
const assert = require("node:assert/strict");
const { start } = require("understudy");

for (const expected of [1, 2]) {
  test(`kills broker ${expected}`, async () => {
    const kafka = await start({ brokers: 2 });
    assert.equal((await kafka.provoke("kill", { broker: 1 })).broker, expected);
  });
}
