// The tests share a cluster. Each report has only its own part of the log.
import { start } from "understudy";
import { beforeEach, expect, test } from "vitest";

const kafka = await start({ brokers: 2 });
beforeEach((t) => kafka.logOnFailure(t));
test("passes", () => expect(kafka.provoke("pause", { broker: 2 })).resolves.toHaveProperty("done", 1));
test("fails", () => expect(kafka.provoke("kill", { broker: 2 })).resolves.toHaveProperty("done", 0));
test("fails, too", () => expect(kafka.provoke("stop-ensemble")).resolves.toHaveProperty("done", 0));
