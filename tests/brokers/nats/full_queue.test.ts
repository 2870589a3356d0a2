/** A queue whose streams are full can be run and cleared. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { sized } from "../../support/sized.ts";
import { appOn, untilEmpty } from "./keys/apps.ts";

const maxBytes = 20_000;
const KINDS = {
  keys: (n) => ({ key: `key-${n % 3}` }),
  "one key": () => ({ key: "key" }),
  unique: (n) => ({ id: `job-${n}`, unique: "latest", delay: 1 }),
  reminders: (n) => ({ id: `job-${n}`, delay: 1 }),
  delays: () => ({ delay: 1 }),
};
const CASES = Object.keys(KINDS).flatMap((kind) => [0, 2_000].map((size) => [kind, size]));

/** Enqueues until a job is refused. Returns the numbers of the others. */
async function fill(app, name, kind, size, from = 0) {
  const accepted = [];
  for (let n = from; ; n += 1) {
    try {
      await app.enqueue(queue(name), { n, text: "x".repeat(size) }, KINDS[kind](n));
      accepted.push(n);
    } catch (error) {
      expect(error.message).toContain("It is full");
      return accepted;
    }
  }
}

describe("the newest server", () => {
  const nats = natsForFile(undefined, { version: "newest" });
  const infoOf = (stream) => nats.operator.api(`STREAM.INFO.${stream}`);

  test.each(
    sized(
      CASES.filter((_, at) => at % 3 === 0),
      CASES,
    ),
  )("drains empty a full queue with %s and bodies of %d bytes", async (kind, size) => {
    const [name, ran] = [nats.name(), []];
    const handler = queue(name).handle(({ body }) => void ran.push(body.n));
    const app = appOn(nats.connect({ maxBytes }), handler);
    const accepted = await fill(app, name, kind, size);
    await eventually(
      () => app.drain().then(() => app.counts(handler)),
      ({ ready, delayed, running }) => ready + delayed + running === 0,
    );
    expect(accepted.length).toBeGreaterThan(4);
    expect(ran.filter((n) => n < accepted.length).sort((a, b) => a - b)).toEqual(accepted);
  });

  test.each([
    ["a key each", (n) => ({ key: `k${n}` })],
    ["debouncing", (n) => ({ id: `k${n}`, key: `k${n}`, unique: "latest", delay: 1 })],
  ])("a first drain empties what enqueueMany has overfilled with %s", async (_, optionsOf) => {
    const ran = [];
    const limits = { perKey: { ordered: true } };
    const handler = queue(nats.name()).handle(({ body }) => void ran.push(body), { concurrency: 16, limits });
    const app = appOn(nats.connect({ maxBytes }), handler);
    const jobs = Array.from({ length: 200 }, (_, body) => ({ body, ...optionsOf(body) }));
    await expect(app.enqueueMany(handler, jobs)).rejects.toThrow("It is full");
    await eventually(
      () => app.drain().then(() => app.counts(handler)),
      ({ ready, delayed, running }) => ready + delayed + running === 0,
    );
    expect(ran.length).toBeGreaterThan(20);
    // The records of these jobs still fill the state stream, so the next job is not stored.
    await expect(appOn(nats.connect()).enqueue(handler, -1, optionsOf(-1))).rejects.toThrow("It is full");
    expect(await app.counts(handler)).toMatchObject({ ready: 0, delayed: 0 });
  });

  test("a redrive that fits in part leaves no job both ready and failed", async () => {
    const name = nats.name();
    const handler = queue(name).handle((job) => job.deadLetter("No such customer"));
    const app = appOn(nats.connect({ maxBytes }), handler);
    const bodies = Array(6).fill({ body: "x".repeat(2_000) });
    await app.enqueueMany(handler, bodies);
    await eventually(
      () => app.drain().then(() => app.counts(handler)),
      ({ failed }) => failed === 6,
    );
    await app.enqueueMany(handler, bodies);
    await expect(app.redrive(handler)).rejects.toThrow("It is full");
    const { ready, failed } = await app.counts(handler);
    expect([ready + failed, ready > 6]).toEqual([12, true]);
  });

  test("a producer cannot take the room that a worker needs", async () => {
    const [name, ran, gate] = [nats.name(), [], Promise.withResolvers()];
    const handler = queue(name).handle(({ body }) => ran.push(body.n) === 2 && gate.promise, {
      limits: { perKey: { ordered: true } },
    });
    const warnings = [];
    const producer = appOn(nats.connect({ maxBytes }));
    const worker = appOn(nats.connect({ onWarning: (text) => warnings.push(text) }), handler);
    const accepted = await fill(producer, name, "one key", 2_000);
    await worker.start();
    await eventually(
      () => ran.length,
      (count) => count === 2,
    );
    accepted.push(...(await fill(producer, name, "one key", 2_000, 100)));
    const { config, state } = await infoOf(`EDDY_JOBS_${name}`);
    expect(config.max_bytes).toBe(2 * maxBytes - 1);
    expect(warnings.join()).toContain("has raised its max_bytes");
    expect(warnings.join()).not.toContain("drops jobs");
    expect(state.bytes).toBeWithin(maxBytes - 2_500, maxBytes + 500);
    gate.resolve();
    await untilEmpty(worker, name);
    await worker.close();
    expect(ran).toEqual(accepted);

    await nats.operator.api(`STREAM.UPDATE.${config.name}`, { ...config, max_bytes: 3 * maxBytes });
    await producer.enqueue(queue(name), "x".repeat(2 * maxBytes));
  });

  test.each(["keys", "unique", "reminders"])("clear makes room in a full queue with %s", async (kind) => {
    const name = nats.name();
    const app = appOn(nats.connect({ maxBytes }));
    const { length } = await fill(app, name, kind, 0);
    for (const state of ["delayed", "ready"]) await app.clear(queue(name), { state });
    expect(await app.counts(queue(name))).toMatchObject({ ready: 0, delayed: 0 });
    expect((await infoOf(`EDDY_STATE_${name}`)).config.max_bytes).toBe(maxBytes);
    expect((await fill(app, name, kind, 0)).length).toBeGreaterThan(length / 4);
  });

  test.each(["cancel", "delete"])("%s removes a job although the state stream is full", async (method) => {
    const handler = queue(nats.name()).handle(() => {});
    const app = appOn(nats.connect(), handler);
    await app.enqueue(handler, "old", { id: "reminder", delay: "1h" });
    const { config, state } = await infoOf(`EDDY_STATE_${handler.name}`);
    await nats.operator.api(`STREAM.UPDATE.${config.name}`, { ...config, max_bytes: state.bytes + 1 });
    await app[method](handler, "reminder");
    expect(await app.counts(handler)).toMatchObject({ ready: 0, delayed: 0 });
  });
});

describe.each(["2.10", "newest"])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  test("a key goes on after its full queue was cleared", async () => {
    const [name, ran] = [nats.name(), []];
    const handler = queue(name).handle(({ body }) => void ran.push(body));
    const app = appOn(nats.connect(), handler);
    await app.enqueueMany(handler, Array(20).fill({ body: "old", key: "key" }));
    const { config, state } = await nats.operator.api(`STREAM.INFO.EDDY_STATE_${name}`);
    await nats.operator.api(`STREAM.UPDATE.${config.name}`, { ...config, max_bytes: state.bytes + 1 });
    expect(await app.clear(handler, { state: "ready" })).toBe(20);
    await app.enqueue(handler, "new", { key: "key" });
    await app.drain();
    expect(ran).toEqual(["new"]);
  });
});

describe("a user who may not change streams", () => {
  const config = `no_auth_user: app
    authorization { users: [{ user: app, password: app, permissions: { publish: { deny: "$JS.API.STREAM.UPDATE.>" } } }] }`;
  const nats = natsForFile(undefined, { version: "newest", config });

  test("can clear a full queue, and its worker goes on", async () => {
    const [name, ran, logged] = [nats.name(), [], []];
    const handler = queue(name).handle(({ body }) => void ran.push(body));
    const app = createJobs({
      queues: [handler],
      broker: () => nats.connect({ maxBytes }),
      log: (...line) => logged.push(line),
    });
    await app.enqueueMany(handler, Array(60).fill({ body: "old", key: "key" })).catch(() => {});
    await fill(app, name, "keys", 0);
    await app.start();
    await app.clear(handler, { state: "ready" });
    await app.enqueue(handler, "new", { key: "other" });
    await eventually(
      () => ran,
      () => ran.includes("new"),
    );
    await app.close();
    expect(JSON.stringify(logged)).not.toContain("STREAM.UPDATE");
  });
});
