/** Tests a queue in a Durable Object: its alarms, its handlers, and its state after the object was ended. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { resolve } from "node:path";
import type { EddyEvent } from "../../../src/mod.ts";
import { sized } from "../../support/sized.ts";
import { Workerd } from "../../support/workerd.ts";
import type { Noted } from "./object_worker.ts";

const TOKEN = "test-token";
const HEADERS = { authorization: `Bearer ${TOKEN}` };

let workerd: Workerd;
let noted: Noted[] = [];

beforeAll(async () => {
  workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "object_worker.ts"),
    bindings: { EDDY_TOKEN: TOKEN },
    objects: { EDDY_QUEUE: "EddyQueue" },
  });
});
afterAll(async () => {
  await workerd?.stop();
});

async function enqueue(
  queue: string,
  body: unknown,
  options: { readonly id?: string; readonly delayMs?: number } = {},
): Promise<string> {
  const headers: Record<string, string> = { ...HEADERS };
  if (options.id !== undefined) headers["eddy-id"] = options.id;
  if (options.delayMs !== undefined) headers["eddy-delay-ms"] = String(options.delayMs);
  const { id } = await workerd.json<{ id: string }>(`/v1/queues/${queue}/jobs`, {
    method: "POST",
    headers,
    body: JSON.stringify(body),
  });
  return id;
}

/**
 * Waits until the handlers have recorded something. These requests do not touch the object, which must
 * continue on its own.
 */
async function until(what: string, found: (all: readonly Noted[]) => boolean, ms = 90_000): Promise<void> {
  const deadline = performance.now() + ms;
  for (;;) {
    noted.push(...(await workerd.json<Noted[]>("/test/noted")));
    if (found(noted)) return;
    if (performance.now() > deadline) throw new Error(`Waited in vain until ${what}`);
    await Bun.sleep(20);
  }
}

/** A read fails if the object ends during it, or is busy for a fifth of the queue's short lease. */
async function sizes(queue: string): Promise<Record<string, number>> {
  for (const deadline = performance.now() + 30_000; ; await Bun.sleep(20)) {
    const answer = await (await workerd.fetch("/v1/queues", { headers: HEADERS })).json();
    const report = answer.queues?.find((one) => one.queue === queue);
    if (report?.sizes) return report.sizes;
    if (performance.now() > deadline)
      throw new Error(`Queue ${queue} was not read: ${JSON.stringify(answer)}`);
  }
}

async function untilEmpty(queue: string): Promise<void> {
  const deadline = performance.now() + 90_000;
  for (;;) {
    const { ready, delayed, held } = await sizes(queue);
    if (ready! + delayed! + held! === 0) return;
    if (performance.now() > deadline) throw new Error(`Queue ${queue} was not emptied`);
    await Bun.sleep(20);
  }
}

/** Adds jobs during a pause, so that none can end the object before all are there. */
async function runBatch(bodies: readonly unknown[]): Promise<string[]> {
  await workerd.json("/v1/queues/one/pause", { method: "POST", headers: HEADERS });
  const ids = [];
  for (const body of bodies) ids.push(await enqueue("one", body));
  await (await workerd.fetch("/v1/queues/one/resume", { method: "POST", headers: HEADERS })).text();
  return ids;
}

const runsOf = (id: string) => noted.filter((one) => one.id === id);

describe("a queue in an object", () => {
  test("runs new jobs soon, without another trigger", async () => {
    const took = await workerd.json<number[]>("/test/latency?count=300");
    noted = [];
    took.sort((a, b) => a - b);
    expect(took).toHaveLength(300);
    console.log(
      `object: enqueue to handler start, 300 jobs one after the other: median ${took[150]} ms, p99 ${took[296]} ms`,
    );
    await untilEmpty("one");
  });

  test("runs thousands of jobs, each once", async () => {
    const count = sized(3_000, 10_000);
    const lines = Array.from({ length: 1_000 }, () => "{}").join("\n");
    const startedAt = performance.now();
    const ids = new Set<string>();
    for (let part = 0; part < count / 1_000; part += 1) {
      const { accepted } = await workerd.json<{ accepted: { id: string }[] }>("/v1/queues/many/jobs", {
        method: "POST",
        headers: { ...HEADERS, "content-type": "application/x-ndjson" },
        body: lines,
      });
      for (const { id } of accepted) ids.add(id);
    }
    const enqueuedMs = performance.now() - startedAt;
    noted = [];
    const ran = new Map<string, number>();
    await until("all ran", (all) => all.filter((one) => ids.has(one.id)).length >= count, 60_000).catch(
      () => {},
    );
    // Some jobs ran before the last enqueue returned.
    for (const one of noted) ran.set(one.id, (ran.get(one.id) ?? 0) + 1);
    const totalMs = performance.now() - startedAt;
    console.log(
      `object: ${count} jobs enqueued in ${Math.round(enqueuedMs)} ms, all run after ${Math.round(totalMs)} ms`,
    );
    expect(ids.size).toBe(count);
    expect([...ids].filter((id) => ran.get(id) !== 1)).toEqual([]);
    await untilEmpty("many");
  });

  test("starts delayed jobs when they are due", async () => {
    noted = [];
    const due = new Map<string, number>();
    for (let n = 0; n < 40; n += 1) {
      const delayMs = 300 + ((n * 37) % 40) * 25;
      due.set(await enqueue("later", {}, { delayMs }), delayMs);
    }
    await until("all ran", (all) => all.length >= 40);
    const late = noted.map((one) => one.at - one.enqueuedAt - due.get(one.id)!).sort((a, b) => a - b);
    console.log(
      `object: 40 delayed jobs: first ${late[0]} ms, median ${late[20]} ms, last ${late[39]} ms after they were due`,
    );
    expect(late[0]).toBeGreaterThanOrEqual(0);
    await untilEmpty("later");
  });

  test("wakes up for a retry", async () => {
    noted = [];
    const id = await enqueue("one", { fails: 1 });
    await until("it ran twice", () => runsOf(id).length === 2);
    expect(runsOf(id).map((one) => one.attempt)).toEqual([1, 2]);
    await untilEmpty("one");
  });

  test("takes back jobs that another client claimed and forgot", async () => {
    noted = [];
    await workerd.json("/v1/queues/one/pause", { method: "POST", headers: HEADERS });
    const id = await enqueue("one", {});
    // Claims of a paused queue return nothing, so neither the object's own run nor ours can be first.
    expect(await workerd.json<string[]>("/test/claim")).toEqual([]);
    await workerd.json("/v1/queues/one/resume", { method: "POST", headers: HEADERS });
    await until("it ran", () => runsOf(id).length === 1);
    const held = await enqueue("one", { holds: true });
    await until("the object is busy", () => runsOf(held).length === 1);
    const behind = await enqueue("one", {});
    const claimed = await workerd.json<string[]>("/test/claim");
    await workerd.json("/test/release");
    expect(claimed).toEqual([behind]);
    await until("the lease ran out", () => runsOf(behind).length === 1);
    expect(runsOf(behind)[0]).toMatchObject({ attempt: 2, suspect: true });
    await untilEmpty("one");
  });

  test("continues after the object was ended in the middle", async () => {
    noted = [];
    const slow = await enqueue("one", { holds: true });
    await until("the first runs", () => runsOf(slow).length === 1);
    const rest = [await enqueue("one", {}), await enqueue("one", {})];
    await workerd.json("/test/end", { method: "POST" });
    await until("all ran", () => rest.every((id) => runsOf(id).length === 1) && runsOf(slow).length === 2);
    expect(runsOf(slow)[1]).toMatchObject({ attempt: 2, suspect: true });
    await untilEmpty("one");
  });

  test("continues without a call after it was ended while short runs shared an alarm", async () => {
    noted = [];
    for (let round = 0; round < 3; round++) {
      await enqueue("one", {});
      await untilEmpty("one");
    }
    const slow = await enqueue("one", { holds: true });
    await until("it runs", () => runsOf(slow).length === 1);
    await workerd.json("/test/end", { method: "POST" });
    await until("it ran again", () => runsOf(slow).length === 2);
    await untilEmpty("one");
  });

  test("answers the enqueue of a job that ends a busy object at once, and counts that attempt", async () => {
    noted = [];
    for (let round = 0; round < 3; round++) {
      await enqueue("one", {});
      await untilEmpty("one");
    }
    const killer = await workerd.json<string>("/test/killer", { method: "POST" });
    await until("it ran again", () => runsOf(killer).length === 2);
    expect(runsOf(killer).map(({ attempt }) => attempt)).toEqual([1, 2]);
    await untilEmpty("one");
  });

  test("makes a dead letter of a job that ends its object each time, and of no other job", async () => {
    noted = [];
    // Claims grow with these jobs, so that the next four share one.
    await runBatch(Array(64).fill({}));
    await untilEmpty("one");
    const [killer, ...rest] = await runBatch([{ kills: true }, {}, {}, {}]);
    await until("the neighbours ran", () => rest.every((id) => runsOf(id).length >= 1));
    const deadline = performance.now() + 90_000;
    while ((await sizes("one")).dead !== 1) {
      if (performance.now() > deadline) throw new Error("It did not become a dead letter");
      await Bun.sleep(50);
    }
    const { jobs } = await workerd.json<{ jobs: { id: string }[] }>("/v1/queues/one/dead", {
      headers: HEADERS,
    });
    expect(jobs.map((one) => one.id)).toEqual([killer!]);
    await untilEmpty("one");
    await workerd.json("/v1/queues/one/clear", {
      method: "POST",
      headers: HEADERS,
      body: JSON.stringify({ states: ["dead"] }),
    });
  });

  test("takes back its own jobs after a restart before their lease ends, and nobody else's", async () => {
    noted = [];
    const own = await enqueue("patient", { holds: true });
    await until("it runs", () => runsOf(own).length === 1);
    const other = await enqueue("patient", {});
    expect(await workerd.json<string[]>("/test/claim?queue=patient")).toEqual([other]);
    await workerd.json("/test/end?queue=patient", { method: "POST" });
    await until("it ran again", () => runsOf(own).length === 2);
    const last = await enqueue("patient", {});
    await until("a later job ran", () => runsOf(last).length === 1);
    expect(runsOf(other)).toEqual([]);
  });

  test("saves the longest text with the largest body, and holds up no other job", async () => {
    noted = [];
    const large = await workerd.json<string>("/test/largest");
    const others = await Promise.all(Array.from({ length: 5 }, () => enqueue("many", {})));
    await untilEmpty("many");
    await until("all ran", (all) => all.length >= 7);
    expect(runsOf(large).map(({ attempt }) => attempt)).toEqual([1, 2]);
    for (const id of others) expect(runsOf(id)).toHaveLength(1);
  });

  test("continues on its own after a restart of the whole runtime", async () => {
    noted = [];
    const id = await enqueue("later", {}, { delayMs: 1_500 });
    await workerd.restart();
    // From now on only this request is sent, and it does not touch the object.
    await until("it ran", () => runsOf(id).length === 1);
    expect(runsOf(id)[0]!.at - runsOf(id)[0]!.enqueuedAt).toBeGreaterThanOrEqual(1_500);
  });

  test("accepts new jobs while it works", async () => {
    noted = [];
    await workerd.json("/test/events");
    const lines = Array.from({ length: 1_000 }, () => "{}").join("\n");
    const bulk = await workerd.json<{ accepted: { id: string }[] }>("/v1/queues/one/jobs", {
      method: "POST",
      headers: { ...HEADERS, "content-type": "application/x-ndjson" },
      body: lines,
    });
    const last = await enqueue("one", {});
    await until("all ran", () => noted.length >= 1_001 && runsOf(last).length === 1);
    expect(new Set(noted.map((one) => one.id)).size).toBe(1_001);
    expect(bulk.accepted).toHaveLength(1_000);
    const events = await workerd.json<EddyEvent[]>("/test/events");
    expect(events.filter((event) => event.type === "brokerError" || event.type === "lost")).toEqual([]);
    await untilEmpty("one");
  });
});

describe("its HTTP app", () => {
  test("looks up, cancels and runs single jobs, and waits for their results", async () => {
    const ask = (id: string, path: string, method = "GET") =>
      workerd.json(`/v1/queues/later/jobs/${id}${path}`, { method, headers: HEADERS });
    const [wanted, other] = [
      await enqueue("later", {}, { delayMs: 1_000_000 }),
      await enqueue("later", {}, { delayMs: 1_000_000 }),
    ];
    expect(await ask(other, "/cancel", "POST")).toMatchObject({ was: "delayed" });
    expect((await workerd.fetch(`/v1/queues/later/jobs/${other}`, { headers: HEADERS })).status).toBe(404);
    expect(await ask(wanted, "/run-now", "POST")).toMatchObject({ was: "delayed" });
    expect(await ask(wanted, "/result")).toEqual({ queue: "later", id: wanted, result: null });
    expect(await ask(wanted, "")).toMatchObject({ state: "done", attempts: 1 });
  });

  test("requires the token, and explains what is wrong without one", async () => {
    expect((await workerd.fetch("/v1/queues")).status).toBe(401);
    expect((await workerd.fetch("/health")).status).toBe(200);
    expect(
      (await workerd.fetch("/v1/queues/unknown/jobs", { method: "POST", headers: HEADERS })).status,
    ).toBe(404);
  });
});
