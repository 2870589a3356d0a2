/** A job that outgrows its row in a Durable Object gets the error itself, and other jobs notice nothing. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { resolve } from "node:path";
import { waitFor } from "../../../adapters/conformance/signal_steps.ts";
import { job } from "../../../adapters/conformance/steps.ts";
import {
  type ClaimReply,
  type Delivery,
  type ExchangeReply,
  PARENT_HEADER,
  type PeekedJob,
} from "../../../src/broker.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

const BODY = "x".repeat(1_100_000);
const SMALL = ["a", "b", "c", "d", "e"];
const SIZE = String.raw`2\d{6} bytes, and this broker allows 2196000`;

let workerd: Workerd;
let output = "";
beforeAll(async () => {
  workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "large_jobs_worker.ts"),
    objects: { EDDY_QUEUE: "Queues" },
    output: (text) => {
      output += text;
    },
  });
});
afterAll(() => workerd?.stop());

const call = <T = unknown>(path: string, ...args: unknown[]) =>
  workerd.json<T>(path, { method: "POST", body: JSON.stringify(args) });
const logged = (start: string) => output.split("\n").filter((line) => line.includes(`LOG ${start}`));

/** Runs the large job of this name beside the small ones. Returns its result, or the error of that. */
async function runBesideSmall(name: string): Promise<unknown> {
  const jobs = [...SMALL.map((id) => ({ id, body: "" })), { id: name, body: BODY }];
  await call("/jobs/enqueueMany", name, jobs);
  const results = await Promise.all(jobs.map(({ id }) => call("/jobs/result", name, id)));
  expect(results.slice(0, -1)).toEqual(SMALL);
  await until("the log has arrived", () => SMALL.every((id) => logged(`${name} ${id}: ran`).length > 0));
  expect(SMALL.map((id) => logged(`${name} ${id}: ran`).length)).toEqual([1, 1, 1, 1, 1]);
  return results.at(-1);
}

describe("a handler", () => {
  test("whose progress does not fit runs once, and leaves a dead letter that names the size", async () => {
    expect(await runBesideSmall("progress")).toEqual({
      threw: expect.stringMatching(RegExp(`TooLargeError: Cannot save the progress .* ${SIZE}`)),
    });
    expect(logged("progress progress: ran")).toHaveLength(1);
  });

  test("whose result does not fit loses only that, with a line in the log", async () => {
    expect(await runBesideSmall("result")).toEqual({
      threw: expect.stringMatching(RegExp(`^ResultLostError: .* ${SIZE}`)),
    });
    await until("the loss is logged", () => logged("result result: The result was not kept").length === 1);
  });

  test("can catch the error of text and progress that do not fit", async () => {
    expect(await runBesideSmall("caught")).toEqual([
      expect.stringMatching(RegExp(`^TooLargeError: Cannot save more text .* ${SIZE}`)),
      expect.stringMatching(RegExp(`^TooLargeError: Cannot save the progress .* ${SIZE}`)),
    ]);
  });

  test("may fill its row", async () => {
    expect(await runBesideSmall("fits")).toBe("fits");
    expect(logged("fits fits: ran")).toHaveLength(1);
  });
});

describe("a job with more appended text than its row takes", () => {
  const FITTING = `first\n${"語".repeat(200_000)}`;

  /** Returns a queue whose lease holds such a job and a small one. The large one has a parent, and a key. */
  async function overfill(name: string, leaseMs: number) {
    const port = <T = unknown>(method: string, ...args: unknown[]) =>
      call<T>(`/queue/${method}`, name, leaseMs, ...args);
    const claim = async (leaseId: string) => {
      const reply = await port<ClaimReply>("claim", { leaseId, max: 9, waitMs: 0 });
      expect(reply).not.toHaveProperty("threw");
      return reply.deliveries;
    };
    const headers = { [PARENT_HEADER]: `${name}|parent` };
    await port("enqueue", "request", [
      job("parent", { delayMs: 600_000 }),
      job("large", { body: BODY, saved: "first", headers, key: "k" }),
      job("small"),
    ]);
    const [large, small] = (await claim("first")).map((one) => ({ ...one, body: "" })) as Delivery[];
    for (const character of "語本") {
      const verdict = { kind: "save", saved: `\n${character.repeat(200_000)}`, isAppended: true };
      expect(await port<string[]>("settle", [{ delivery: large, verdict }])).toEqual(["done"]);
    }
    const expectDeadLetter = async () => {
      const { state, error, saved } = await port<PeekedJob>("find", "large");
      expect({ state, error }).toEqual({ state: "dead", error: expect.stringMatching(RegExp(SIZE)) });
      expect(saved === FITTING).toBe(true);
      const { signals } = await port<PeekedJob>("find", "parent");
      expect(signals).toEqual([["large", expect.stringContaining("TooLargeError")]]);
    };
    return { port, claim, large, small, expectDeadLetter };
  }

  test("becomes a dead letter when its lease expires", async () => {
    const { claim, expectDeadLetter } = await overfill("expired", 1);
    expect((await claim("second")).map(({ id }) => id)).toEqual(["small"]);
    await expectDeadLetter();
  });

  test("becomes a dead letter when its lease is abandoned", async () => {
    const { port, claim, expectDeadLetter } = await overfill("abandoned", 600_000);
    expect(await port("abandon", ["first"])).toBeNull();
    expect((await claim("second")).map(({ id }) => id)).toEqual(["small"]);
    await expectDeadLetter();
  });

  test("becomes a dead letter instead of waiting, and enqueues nothing", async () => {
    const { port, large, small, expectDeadLetter } = await overfill("waits", 600_000);
    const enqueue = [{ queue: "waits", job: job("child"), dedupeWindowMs: 0 }];
    const settle = [
      { delivery: small, verdict: { kind: "ack", keep: { forMs: 600_000, most: 9, result: "1" } } },
      { delivery: large, verdict: { ...waitFor(["child"]), enqueue, saved: "\nwait", isAppended: true } },
    ];
    expect(await port<ExchangeReply>("exchange", { settle, renew: [] })).toMatchObject({
      settled: ["done", "done"],
      warnings: [{ jobId: "large", message: expect.stringMatching(RegExp(SIZE)) }],
    });
    await expectDeadLetter();
    expect(await port("find", "small")).toMatchObject({ result: "1" });
    expect(await port("find", "child")).toBeNull();
  });

  test("keeps its result if it ends", async () => {
    const { port, large } = await overfill("ends", 600_000);
    const verdict = { kind: "ack", keep: { forMs: 600_000, most: 9, result: "1" } };
    expect(await port<string[]>("settle", [{ delivery: large, verdict }])).toEqual(["done"]);
    expect(await port("find", "large")).toMatchObject({ state: "done", result: "1" });
  });
});
