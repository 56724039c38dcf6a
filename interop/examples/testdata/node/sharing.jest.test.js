// The tests share a cluster. Each report has only its own part of the log.
const { start } = require("understudy");

let kafka;
beforeAll(async () => (kafka = await start({ brokers: 2 })));
test("passes", async () => expect((await kafka.provoke("pause", { broker: 2 })).done).toBe(1));
test("fails", async () => expect((await kafka.provoke("kill", { broker: 2 })).done).toBe(0));
describe("a failed preparation", () => {
  beforeAll(async () => expect((await kafka.provoke("stop-ensemble")).done).toBe(0));
  test("shows its part", () => expect(kafka.stopped).toBe(false));
});
