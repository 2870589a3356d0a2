/** Two keys that meet at one id, with a plain URL. The conformance cases have the rules of all brokers. */
import { afterEach, describe, expect, test } from "bun:test";
import { drain, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { interrupted } from "../../support/nats_races.ts";
import { DyingClient, forgetMessageIds, sweep } from "../../support/nats_state.ts";

const nats = natsForFile();
const apps = [];
const closeApps = () => Promise.all(apps.splice(0).map((app) => app.close()));
afterEach(closeApps);

function app(queues, more = {}) {
  apps.push(createJobs({ broker: nats.server.url, queues, log() {}, ...more }));
  return apps.at(-1);
}

const of = (key, more) => job("x", { dedupe: true, key, body: "1", ...more });
const ADDED = { id: "x", duplicate: false };
const REFUSED = { id: "x", duplicate: true, isHeldByOtherKey: true };
const keysOf = (jobs) => jobs.map(({ key }) => key);

describe.each([
  ["a window", {}, {}],
  ["a window of 0", {}, { dedupeWindowMs: 0 }],
  ["untilStarted", { unique: "untilStarted" }, {}],
  ["latest", { unique: "latest" }, {}],
])("with %s", (_, more, settings) => {
  const open = (name, options) => nats.open(name, options, settings);

  /** Runs `meanwhile` before one request of south's enqueue, or after the last. North's answer is its result. */
  async function enqueueSouth(name, moment, meanwhile) {
    const answers = [];
    const { result, requests } = await interrupted(
      { open: (_name, _settings, options) => open(name, options) },
      name,
      (own) => own.enqueue("south", [of("south", more), of("south", more)]),
      async (request) => request === moment && answers.push(...(await meanwhile())),
    );
    const isLast = requests <= moment;
    const [north] = isLast ? await meanwhile() : answers;
    return { south: result, north, isLast };
  }

  test("of two keys that enqueue at once, one is refused, also when it asks again", async () => {
    const winners = new Set();
    for (let moment = 0, isOver = false; !isOver; moment += 1) {
      const other = await open(nats.name());
      const enqueueNorth = () => other.enqueue("north", [of("north", more)]);
      const { south, north, isLast } = await enqueueSouth(other.name, moment, enqueueNorth);
      isOver = isLast;
      const winner = north.duplicate ? "south" : "north";
      winners.add(winner);
      if (winner === "north") expect(south).toEqual([REFUSED, REFUSED]);
      else expect([south[0], north]).toEqual([ADDED, REFUSED]);
      expect(keysOf(await drain(other))).toEqual([winner]);

      // The id may be free by now. A repeat that is accepted must then run.
      const again = await (winner === "north"
        ? other.enqueue("south", [of("south", more), of("south", more)])
        : enqueueNorth());
      expect(await drain(other)).toHaveLength(
        again.every(({ isHeldByOtherKey }) => isHeldByOtherKey) ? 0 : 1,
      );
    }
    expect(winners.size).toBe(2);
  });

  test("a job that comes and ends during another key's enqueue makes no plain duplicate", async () => {
    for (let moment = 0, isOver = false; !isOver; moment += 1) {
      const other = await open(nats.name());
      const ran = [];
      const { south, north, isLast } = await enqueueSouth(other.name, moment, async () => {
        const answers = await put(other, of("north", more));
        ran.push(...(await drain(other)));
        return answers;
      });
      isOver = isLast;
      ran.push(...(await drain(other)));
      for (const [key, answer] of Object.entries({ north, south: south[0] }))
        expect(answer).toEqual(keysOf(ran).includes(key) ? ADDED : REFUSED);
    }
  });

  test("an enqueue that dies after any write and is repeated has a true answer", async () => {
    for (let writes = 0, hasSurvived = false; !hasSurvived; writes += 1) {
      const other = await open(nats.name());
      const client = new DyingClient();
      const dying = await open(other.name, { openWebSocket: client.openWebSocket });
      client.writesLeft = writes;
      hasSurvived = await client.survives(dying.enqueue("north", [of("north", more)]));
      const [south] = await put(other, of("south", more));
      const [north] = await other.enqueue("north", [of("north", more)]);
      const ran = keysOf(await drain(other));
      for (const [key, answer] of Object.entries({ north, south }))
        expect(answer, `${key} after ${writes} writes`).toEqual(ran.includes(key) ? ADDED : REFUSED);
    }
  });
});

test.each(["untilStarted", "latest"])(
  "with %s, no lookup shows a job that is then refused",
  async (unique) => {
    const other = await nats.open(nats.name());
    const shown = new Set();
    let hasNorth = false;
    const { result } = await interrupted(
      { open: (name, _settings, options) => nats.open(name, options) },
      other.name,
      (own) => put(own, of("south", { unique })),
      async (_, text) => {
        // South has seen a free id, and is about to store its job.
        if (!hasNorth && text.includes("HPUB eddy.jobs.")) {
          await put(other, of("north", { unique }));
          hasNorth = true;
        }
        if (hasNorth) shown.add((await other.find("x", undefined, { newestFirst: true }))?.key);
      },
    );
    expect(result).toEqual([REFUSED]);
    expect([...shown]).toEqual(["north"]);
  },
);

test.each(["untilStarted", "latest"])("with %s, a job that has begun is not refused", async (unique) => {
  const retry = { kind: "retry", delayMs: 60_000 };
  const answers = new Set();
  for (let moment = 0, isInTime = true; isInTime; moment += 1) {
    const other = await nats.open(nats.name());
    const begun = [];
    let since = -1;
    const { result } = await interrupted(
      { open: (name, _settings, options) => nats.open(name, options) },
      other.name,
      (own) => put(own, of("south", { unique })),
      async (_, text) => {
        if (since < 0 && !text.includes("HPUB eddy.jobs.")) return;
        since += 1;
        if (since === 0) await put(other, of("north", { unique, delayMs: 60_000 }));
        if (since !== moment) return;
        // Another job of the key gives the first one its turn.
        await put(other, job("y", { key: "south" }));
        begun.push(...(await take(other)).filter(({ id }) => id === "x"));
        await settle(other, begun, retry);
      },
    );
    isInTime = since >= moment;
    expect(result).toEqual([begun.length > 0 ? ADDED : REFUSED]);
    answers.add(result[0].duplicate);
  }
  expect(answers.size).toBe(2);
});

test("a slow first copy of an enqueue does not refuse the job that its repeat has accepted", async () => {
  const south = [of("south", { unique: "untilStarted" })];
  let accepted = 0;
  for (let moment = 0, isInTime = true; isInTime; moment += 1) {
    const other = await nats.open(nats.name());
    let [since, repeat] = [-1, undefined];
    await interrupted(
      { open: (name, _settings, options) => nats.open(name, options) },
      other.name,
      (own) => own.enqueue("south", south),
      async (_, text) => {
        if (since < 0 && !text.includes("HPUB eddy.jobs.")) return;
        since += 1;
        if (since === 0) await put(other, of("north", { unique: "untilStarted" }));
        if (since !== moment) return;
        // North's job frees the id when it begins.
        await take(other, 1);
        [repeat] = await other.enqueue("south", south);
      },
    );
    isInTime = since >= moment;
    if (repeat?.duplicate !== false) continue;
    accepted += 1;
    expect(keysOf(await drain(other)), `with a repeat before request ${moment}`).toEqual(["south"]);
  }
  expect(accepted).toBeGreaterThan(1);
});

test("ids and their keys outlast a restart and the sweep of their records, without a warning", async () => {
  const work = queue(nats.name()).handle(({ id }) => {
    if (id === "failed") throw new PermanentError("as planned");
  });
  const before = app([work]);
  for (const id of ["done", "failed"]) await before.enqueue(work, 1, { id, key: "north" });
  await before.drain();
  await before.enqueue(work, 1, { id: "waiting", key: "north" });
  await closeApps();
  await sweep(nats, work.name);
  await nats.server.shutDown();
  await nats.kill();

  const jobs = app([work]);
  for (const id of ["done", "failed", "waiting"]) {
    await expect(jobs.enqueue(work, 2, { id, key: "south" })).rejects.toMatchObject({ code: "id-taken" });
    expect(await jobs.enqueue(work, 2, { id, key: "north" })).toMatchObject({ duplicate: true });
  }
  expect(await jobs.drain()).toMatchObject({ jobs: 1 });
});

test("a worker that dies after any write leaves one stand-in for a follow-up", async () => {
  for (let writes = 0, hasSurvived = false; !hasSurvived; writes += 1) {
    const [parents, target] = [await nats.open(nats.name()), await nats.open(nats.name())];
    await put(target, of("north"));
    await put(parents, "parent");
    const ack = { kind: "ack", enqueue: [{ queue: target.name, job: of("south"), dedupeWindowMs: 60_000 }] };
    const client = new DyingClient();
    const dying = await nats.open(parents.name, { openWebSocket: client.openWebSocket });
    const held = await take(dying);
    client.writesLeft = writes;
    hasSurvived = await client.survives(settle(dying, held, ack));
    if (!hasSurvived) await client.expireLease(nats);
    await settle(parents, await take(parents), ack);
    const added = (await drain(target)).map(({ key, headers }) => [key, headers.eddy_taken]);
    expect(added.sort(), `after ${writes} writes`).toEqual([
      ["north", undefined],
      ["south", "x"],
    ]);
  }
});

test.each(["north", undefined])("a warning names a follow-up that is a duplicate (key: %s)", async (key) => {
  const warnings = [];
  const own = await nats.open(nats.name(), { onWarning: (text) => warnings.push(text) });
  await put(own, of(key), "parent");
  const enqueue = [of(key), of(key, { id: "y" })].map((job) => ({
    queue: own.name,
    job,
    dedupeWindowMs: 60_000,
  }));
  const parents = (await take(own, 2)).filter(({ id }) => id === "parent");
  await settle(own, parents, { kind: "ack", enqueue });
  expect(warnings).toEqual([expect.stringMatching(new RegExp(`queue ${own.name} .*taken: x$`))]);
});

test("a moved job whose id another key holds arrives once, without that id", async () => {
  const target = await nats.open(nats.name());
  await put(target, of("north"));
  const moved = (key) => ({ ...of(key), attempts: 0, enqueuedAt: 1 });
  const batch = { id: "batch", jobs: [moved("north"), moved("south")] };
  expect(await target.moveIn(batch)).toBe(1);
  await forgetMessageIds(nats, target.name);
  expect(await target.moveIn(batch)).toBe(1);
  expect((await drain(target)).map(({ key, headers }) => [key, headers.eddy_taken]).sort()).toEqual([
    ["north", undefined],
    ["south", "x"],
  ]);
});
