/** Tests what long commands show on a terminal. */
import { expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { ids, put, take } from "../../../adapters/conformance/steps.ts";
import { MemoryBroker } from "../../../adapters/memory.ts";
import type { Io } from "../../../runtimes/cli/output/io.ts";
import { bar, progressBar, showingProgress, steadyProgress } from "../../../runtimes/cli/output/progress.ts";
import { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import { eddy, IMPORT_EDDY, scratch, startOnTerminal } from "./process.ts";

const ROOT = resolve(import.meta.dir, "../../..");

/** Returns the streams of a command on a terminal, and what they show. */
function terminal(showsProgress = true) {
  const texts: string[] = [];
  const io: Pick<Io, "progress" | "showsProgress"> = { showsProgress, progress: (text) => texts.push(text) };
  return { io: io as Io, texts };
}

test("bars are as long as their share", () => {
  expect(progressBar(0, 0)).toBe(`${"─".repeat(24)} 0 of 0 jobs`);
  expect(progressBar(1_000, 4_000, "photos")).toBe(`${"━".repeat(6)}${"─".repeat(18)} 1,000 of 4,000 photos`);
  expect(bar(7)).toBe("━".repeat(24));
});

test("frequent changes are shown ten times a second", async () => {
  const platform = new SimulatedPlatform();
  const { io, texts } = terminal();
  const show = steadyProgress(io, platform);
  for (let n = 0; n < 10; n += 1) {
    show(() => String(n));
    await platform.pass(50);
  }
  expect(texts).toEqual(["0", "2", "4", "6", "8"]);
});

test("long work on a queue is shown by counting its jobs, only on a terminal", async () => {
  for (const isTerminal of [true, false]) {
    const platform = new SimulatedPlatform();
    const broker = new MemoryBroker({ now: () => platform.now() });
    const queue = broker.queue("q", { leaseMs: 60_000, requestTimeoutMs: 1_000, dedupeWindowMs: 1_000 });
    await queue.open();
    await put(queue, "a", "b", "c", "d");
    const { io, texts } = terminal(isTerminal);
    const { promise, resolve: end } = Promise.withResolvers<string>();
    const work = showingProgress(() => promise, {
      io,
      platform,
      queue: { counts: () => queue.sizes() },
      left: ({ ready }) => ready,
      limit: 3,
    });
    await platform.pass(1);
    expect(ids(await take(queue, 1))).toEqual(["a"]);
    await platform.pass(500);
    expect(ids(await take(queue, 1))).toEqual(["b"]);
    await platform.pass(500);
    end("done");
    expect(await work).toBe("done");
    expect(texts).toEqual(isTerminal ? [progressBar(1, 3), progressBar(2, 3)] : []);
    expect(platform.timers).toBe(0);
    await broker.close();
  }
});

test("drain shows how many of the ready jobs are done", async () => {
  await using folder = await scratch();
  await Bun.write(
    folder.file("worker.ts"),
    `${IMPORT_EDDY}
     export const jobs = createJobs({ queues: [queue("q").handle(() => {})] });`,
  );
  await eddy(["enqueue", "q", "1", "2", "3"], { cwd: folder.path });
  const call = `'${process.execPath}' '${join(ROOT, "runtimes/bun/main.ts")}' drain`;
  await using command = startOnTerminal(call, { cwd: folder.path });
  const { code, out } = await command.exited();
  expect(code).toBe(0);
  expect(out).toContain(`\r\x1b[K${progressBar(1, 3)}`);
});
