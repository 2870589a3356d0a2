/** Tests several processes on one file. Some of them are killed. */

import { Database } from "bun:sqlite";
import { afterEach, beforeEach, expect, test } from "bun:test";
import { join } from "node:path";
import { drain, ids, idsOf, job, put, take } from "../../../adapters/conformance/steps.ts";
import { Scratch } from "../../support/sqlite_scratch.ts";

const CHILD = join(import.meta.dir, "../../support/sqlite_child.ts");

/** A child process and its lines of output. */
class Child {
  readonly lines: string[] = [];
  readonly #process: Bun.Subprocess<"ignore", "pipe", "inherit">;
  readonly #reading: Promise<void>;
  #wake: () => void = () => {};

  constructor(...args: string[]) {
    this.#process = Bun.spawn([process.execPath, CHILD, ...args], {
      stdin: "ignore",
      stdout: "pipe",
      stderr: "inherit",
    });
    this.#reading = this.#read();
  }

  /** Resolves when the condition on its lines is true. Rejects if it ends before that. */
  async until(condition: (lines: readonly string[]) => boolean): Promise<void> {
    let isOver = false;
    void this.#reading.then(() => {
      isOver = true;
      this.#wake();
    });
    while (!condition(this.lines)) {
      if (isOver) throw new Error(`The child ended after ${this.lines.length} lines`);
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  /** Waits until the process ends. */
  async ended(): Promise<void> {
    expect(await this.#process.exited).toBe(0);
    await this.#reading;
  }

  /** Kills the process with SIGKILL and reads the rest of its output. */
  async kill(): Promise<void> {
    this.#process.kill(9);
    await this.#process.exited;
    await this.#reading;
  }

  async #read(): Promise<void> {
    const decoder = new TextDecoder();
    let rest = "";
    for await (const chunk of this.#process.stdout) {
      const parts = (rest + decoder.decode(chunk, { stream: true })).split("\n");
      rest = parts.pop() ?? "";
      this.lines.push(...parts);
      this.#wake();
    }
  }
}

let scratch: Scratch;
let children: Child[];

function start(...args: string[]): Child {
  const child = new Child(...args);
  children.push(child);
  return child;
}

beforeEach(() => {
  scratch = new Scratch();
  children = [];
});
afterEach(async () => {
  for (const child of children) await child.kill();
  await scratch.remove();
});

function integrity(): unknown {
  const db = new Database(scratch.file);
  const row = db.query("PRAGMA integrity_check").get();
  db.close();
  return row;
}

test("several processes create a new file together, and run each job once", async () => {
  const consumers = [1, 2, 3].map(() => start("consume", scratch.file));
  const producers = ["a", "b", "c"].map((prefix) => start("produce", scratch.file, prefix, "150"));
  for (const producer of producers) await producer.ended();
  const wanted = producers.flatMap((producer) => producer.lines).sort();
  expect(wanted).toEqual([...idsOf("a", 150), ...idsOf("b", 150), ...idsOf("c", 150)].sort());
  const acked = () => consumers.flatMap((consumer) => consumer.lines.filter((line) => line !== "ready"));
  await Promise.race(consumers.map((consumer) => consumer.until(() => acked().length >= wanted.length)));
  expect(acked().sort()).toEqual(wanted);
  const queue = await scratch.queue();
  expect(await queue.sizes!()).toEqual({ ready: 0, delayed: 0, held: 0, dead: 0, paused: false });
});

test("a process that is killed during a transaction leaves the file unchanged", async () => {
  const queue = await scratch.queue();
  await put(queue, ...idsOf("kept-", 20));
  const child = start("stall", scratch.file);
  await child.until((lines) => lines.includes("stalled"));
  expect(await queue.sizes!()).toMatchObject({ ready: 20 });
  await child.kill();
  await put(queue, "after");
  expect(ids(await drain(queue))).toEqual([...idsOf("kept-", 20), "after"]);
  expect(integrity()).toEqual({ integrity_check: "ok" });
});

test("a process that is killed during a transaction does not affect the next one", async () => {
  const before = await scratch.queue();
  await put(before, ...idsOf("kept-", 20));
  const child = start("stall", scratch.file);
  await child.until((lines) => lines.includes("stalled"));
  await child.kill();
  const queue = await scratch.queue();
  expect(ids(await drain(queue))).toEqual(idsOf("kept-", 20));
  expect(integrity()).toEqual({ integrity_check: "ok" });
});

test("all jobs that a producer saw confirmed are in the queue, whenever it is killed", async () => {
  const told: string[] = [];
  for (const prefix of ["a", "b", "c", "d"]) {
    const child = start("produce", scratch.file, prefix, "100000");
    await child.until((lines) => lines.length >= 20);
    await child.kill();
    told.push(...child.lines);
  }
  expect(integrity()).toEqual({ integrity_check: "ok" });
  const there = new Set(ids(await drain(await scratch.queue())));
  expect(told.filter((id) => !there.has(id))).toEqual([]);
});

test("after a consumer is killed, its held jobs return as suspects, and its acked ones do not", async () => {
  let nowMs = Date.now();
  const queue = await scratch.queue(undefined, () => nowMs);
  const wanted = idsOf("a", 600);
  await put(queue, ...wanted);
  const acked = new Set<string>();
  for (let round = 0; round < 3; round += 1) {
    const child = start("consume", scratch.file);
    await child.until((lines) => lines.length > 60);
    await child.kill();
    for (const line of child.lines) acked.add(line);
  }
  expect(integrity()).toEqual({ integrity_check: "ok" });
  nowMs = Date.now() + 60_000;
  const rest = await drain(queue);
  for (const delivery of rest.filter((one) => one.suspect)) expect(delivery.attempt).toBeGreaterThan(1);
  // The process may have been killed after the commit of an ack and before its line of output. Then the job
  // is in neither.
  const untold = wanted.filter((id) => !acked.has(id) && !ids(rest).includes(id));
  expect(untold.length).toBeLessThanOrEqual(3 * 7);
  expect(ids(rest).filter((id) => acked.has(id))).toEqual([]);
  expect(rest.filter((one) => one.suspect).length).toBeLessThanOrEqual(3 * 7);
});

test("consumers that are killed leave no key stuck and no key out of order", async () => {
  let nowMs = Date.now();
  const queue = await scratch.queue(undefined, () => nowMs, { rules: { perKey: { ordered: true } } });
  const keys = idsOf("key", 40);
  await put(queue, ...keys.flatMap((key) => idsOf(`${key}-`, 10).map((id) => job(id, { key }))));
  const ran: string[] = [];
  for (let round = 0; round < 3; round += 1) {
    const child = start("consume", scratch.file);
    await child.until((lines) => lines.length > 60);
    await child.kill();
    ran.push(...child.lines.filter((line) => line !== "ready"));
  }
  nowMs = Date.now() + 60_000;
  ran.push(...ids(await drain(queue)));
  for (const key of keys) {
    const numbers = ran.filter((id) => id.startsWith(`${key}-`)).map((id) => Number(id.split("-")[1]));
    expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b));
  }
  // As above, a job may have been acked without a line of output.
  expect(ran.length).toBeGreaterThanOrEqual(400 - 3 * 7);
  expect(await queue.sizes!()).toMatchObject({ ready: 0, held: 0 });
});

test("a watcher is notified of another process's enqueue", async () => {
  const queue = await scratch.queue();
  const woken = Promise.withResolvers<void>();
  const watch = await queue.watch!(woken.resolve, woken.reject);
  const child = start("produce", scratch.file, "a", "1");
  await woken.promise;
  expect(ids(await take(queue))).toEqual(["a1"]);
  await watch.close();
  await child.ended();
});
