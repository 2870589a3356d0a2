/** A deploy adds a field with a default to the schema of a run that has begun. */
import { expect, test } from "bun:test";
import { z } from "zod";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";

class Money {}
const random = () => z.string().default(() => crypto.randomUUID());

test.each([
  ["data", () => new Date(0)],
  ["an instance", () => new Money()],
])("a body with %s gets each new default, and keeps it", async (_, make) => {
  const broker = new MemoryBroker({ now: Date.now, wallNow: Date.now });
  const seen = [];
  const deploy = async (added, signal?: string) => {
    const body = z.object({
      id: random(),
      made: z.null().transform(make),
      items: z.array(z.object({ name: z.string(), ...added })),
      ...added,
    });
    const orders = queue("orders", { body }).workflow(async (run) => {
      seen.push(run.body);
      await run.waitFor("first");
      await run.waitFor("second");
    });
    const jobs = createJobs({ broker: () => broker.connect(), queues: [orders] });
    if (signal) await jobs.signal(orders, "o", signal);
    else await jobs.enqueue(orders, { made: null, items: [{ name: "pen" }] }, { id: "o" });
    await jobs.drain();
    const { run } = await jobs.find(orders, "o");
    await jobs.close();
    return run.status;
  };
  const added = { currency: z.string().default("EUR"), reference: random() };
  await deploy({});
  await deploy(added, "first");
  expect(await deploy(added, "second")).toBe("done");

  const [before, first, second] = seen;
  const fields = { currency: "EUR", reference: expect.any(String) };
  expect(first).toEqual({ ...before, ...fields, items: [{ name: "pen", ...fields }] });
  expect(second).toEqual(first);
  expect(second.made).toBeInstanceOf(make().constructor);
});
