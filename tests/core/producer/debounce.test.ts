/** The recipe for debouncing in docs/reference/limits.md: a retry must not save old text over new text. */
import { expect, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import { defineWorker, Producer, queue, startWorker } from "../../../src/mod.ts";

const saves = queue<string>("saves");
const id = "document:7";

test("a debounced job that fails while a newer one waits does not run after it", async () => {
  const platform = new SimulatedPlatform();
  const broker = new MemoryBroker({ now: () => platform.now() });
  const producer = new Producer({ broker, platform });
  const type = (text: string) =>
    producer.enqueue(saves, text, { id, key: id, unique: "latest", delayMs: 2_000 });
  const saved: string[] = [];
  const worker = defineWorker({
    queues: [
      saves.handle(
        async ({ body, attempt }) => {
          await platform.sleep(1_000);
          if (body === "Hello" && attempt === 1) throw new Error("The database is busy");
          saved.push(body);
        },
        { limits: { perKey: { ordered: true } }, backoff: () => 10_000 },
      ),
    ],
    log: () => {},
  });
  const running = await platform.run(startWorker(worker, { broker, platform }));
  await platform.run(type("Hello"));
  // It runs when the next text is typed, and fails soon after.
  await platform.pass(2_500);
  await platform.run(type("Hello world"));
  await platform.pass(60_000);
  expect(saved.at(-1)).toBe("Hello world");
  await platform.run(running.stop());
});
