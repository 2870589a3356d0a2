/** Refs of the jobs that only NATS has: those without a record, and those that move between two requests. */
import { describe, expect, test } from "bun:test";
import { ACK, DEAD, ids, idsOf, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import { atEveryMoment, interrupted } from "../../support/nats_races.ts";
import { gated } from "../../support/nats_tap.ts";
import { natsWorkers } from "../../support/nats_workers.ts";
import { until } from "../../support/until.ts";

const nats = natsWorkers({});
const LATER = { delayMs: 600_000 };
const TRACKED = { dedupe: true };

const refsIn = async (queue, state) => (await queue.peek(state, 1_000)).map(({ ref }) => ref);

async function putIn(queue, state, ...jobs) {
  await put(queue, ...jobs.map((one) => (state === "delayed" ? { ...one, ...LATER } : one)));
  for (let left = jobs.length; state === "dead" && left > 0;) {
    const held = await take(queue);
    await settle(queue, held, DEAD);
    left -= held.length;
  }
  return refsIn(queue, state);
}

test("an unfinished plain job is found and run by its ref, but not deleted", async () => {
  const queue = await nats.open("plain");
  const [delayed] = await putIn(queue, "delayed", job("late"));
  const [ready] = await putIn(queue, "ready", job("first"));
  expect(await queue.findRefs([ready, delayed], false)).toMatchObject([
    { id: "first", ref: ready, cannotCancel: true, body: "" },
    { id: "late", ref: delayed, cannotCancel: true, body: "" },
  ]);
  expect(await queue.changeRefs("delete", [ready, delayed])).toEqual([]);
  expect(await queue.changeRefs("run", [ready, delayed])).toEqual([delayed]);
  expect(ids(await take(queue))).toEqual(["first", "late"]);
  expect(await queue.findRefs([ready, delayed], false)).toEqual([]);
  expect(ids(await queue.findRefs(await refsIn(queue, "held"), false))).toEqual(["first", "late"]);
});

test("dead letters with and without records run in the order of their refs", async () => {
  const queue = await nats.open("mixed");
  const jobs = [..."abcdef"].map((id, at) => job(id, at % 2 ? TRACKED : {}));
  await putIn(queue, "dead", ...jobs);
  const listed = (await queue.peek("dead", 9)).sort((a, b) => (a.id < b.id ? 1 : -1));
  const refs = listed.map(({ ref }) => ref);
  expect(await queue.changeRefs("run", refs)).toEqual(refs);
  expect(ids(await take(queue))).toEqual([..."fedcba"]);
  expect(await queue.sizes()).toMatchObject({ dead: 0, ready: 0 });
});

test("a ref does not name the job that has its sequence in a stream that was made again", async () => {
  const before = await putIn(await nats.open("remade"), "dead", job("a"));
  for (const kind of ["JOBS", "DEAD"]) await nats.operator().api(`STREAM.DELETE.EDDY_${kind}_remade`);
  const queue = await nats.open("remade");
  await putIn(queue, "dead", job("a"));
  expect(await queue.changeRefs("delete", before)).toEqual([]);
  expect((await queue.sizes()).dead).toBe(1);
});

describe.each([
  ["a plain dead letter", "dead", {}],
  ["a dead letter with a record", "dead", TRACKED],
  ["a delayed job", "delayed", TRACKED],
  ["a delayed job with a key", "delayed", { ...TRACKED, key: "acme" }],
])("%s is changed by only one call", (_, state, options) => {
  test.each([
    ["delete", "delete"],
    ["delete", "run"],
    ["run", "delete"],
    ["run", "run"],
  ])("if a %s meets a %s at any moment", (mine, theirs) =>
    atEveryMoment(nats, async (queue) => {
      const refs = await putIn(queue, state, job("a", options));
      return {
        first: (own) => own.changeRefs(mine, refs),
        second: (own) => own.changeRefs(theirs, refs),
        async check(first, second) {
          expect([...first, ...second]).toEqual(refs);
          const ready = (first.length > 0 ? mine : theirs) === "run" ? 1 : 0;
          expect(await queue.sizes()).toMatchObject({ ready, delayed: 0, dead: 0 });
        },
      };
    }),
  );
});

test.each([
  ["plain", {}],
  ["tracked", TRACKED],
])("only one runNow reports a %s job, whenever the second comes", (_, options) =>
  atEveryMoment(nats, async (queue) => {
    await putIn(queue, "delayed", job("a", options));
    return {
      first: (own) => own.runNow("a"),
      second: (own) => own.runNow("a"),
      check: async (first, second) => expect([first, second].sort()).toEqual(["delayed", "ready"]),
    };
  }),
);

const runByRef = async (queue, refs) => {
  const found = await queue.findRefs(refs, false);
  return queue.changeRefs(
    "run",
    found.map(({ ref }) => ref),
  );
};

describe.each([
  ["by its ref", runByRef],
  ["by its id", (queue) => queue.runNow("a")],
])("a call that runs a job %s, and is cut off at any moment", (_, run) => {
  test.each(["delayed", "dead"])("can be repeated for a %s job", async (state) => {
    for (let moment = 0, isCut = true; isCut; moment += 1) {
      const queue = await nats.open(`cut-${crypto.randomUUID()}`);
      const refs = await putIn(queue, state, job("a", TRACKED));
      const cut = Promise.withResolvers();
      // The connection sends nothing more.
      const hang = (request) => (request === moment ? new Promise(() => cut.resolve(true)) : undefined);
      const ended = interrupted(nats, queue.name, (own) => run(own, refs), hang).then(
        () => false,
        () => true,
      );
      isCut = await Promise.race([cut.promise, ended]);
      await run(queue, refs);
      expect([moment, ids(await take(queue))]).toEqual([moment, ["a"]]);
    }
  });
});

test("a lookup finds a finished job that is restarted at any moment", () =>
  atEveryMoment(nats, async (queue) => {
    const first = job("a", { dedupe: true, saved: "1" });
    await put(queue, first);
    await settle(queue, await take(queue), { kind: "ack", keep: { forMs: 600_000, most: 10 } });
    return {
      first: (own) => own.find("a"),
      second: (own) => put(own, { ...first, replacesDone: { doneAt: Number.MAX_SAFE_INTEGER } }),
      check: async (found) => expect(found?.state).toBeOneOf(["done", "ready"]),
    };
  }));

test("deleting a result spares that of a job that ends at any moment after its lookup", async () => {
  const keep = { kind: "ack", keep: { forMs: 600_000, most: 10 } };
  for (let moment = 1, isInTime = true; isInTime; moment += 1) {
    const queue = await nats.open(`forget-${crypto.randomUUID()}`, { dedupeWindowMs: 0 });
    const finish = async (key) => {
      await put(queue, job("a", { ...TRACKED, key }));
      await settle(queue, await take(queue), keep);
    };
    await finish("north");
    const meanwhile = async (request) => request === moment && finish("south");
    const { requests } = await interrupted(nats, queue.name, (own) => own.forget("a"), meanwhile);
    isInTime = requests > moment;
    expect([moment, (await queue.find("a"))?.key]).toEqual([moment, isInTime ? "south" : undefined]);
  }
});

test("a delete of a ready job spares it if a worker starts it at any moment", () =>
  atEveryMoment(nats, async (queue) => {
    const refs = await putIn(queue, "ready", job("a", TRACKED));
    return {
      first: (own) => own.changeRefs("delete", refs),
      second: (own) => take(own),
      check: async (deleted, started) => expect(deleted.length + started.length).toBe(1),
    };
  }));

test("a delete takes the jobs in a key's line, and the next one gets its turn", async () => {
  const queue = await nats.open("line", { rules: { perKey: { ordered: true } } });
  const refs = await putIn(queue, "ready", ...[..."abcd"].map((id) => job(id, { ...TRACKED, key: "acme" })));
  expect(ids(await queue.findRefs(refs, false))).toEqual([..."abcd"]);
  expect(await queue.changeRefs("delete", refs.slice(0, 3))).toEqual(refs.slice(0, 3));
  expect(ids(await take(queue))).toEqual(["d"]);
});

test("the jobs of a page take each step together", async () => {
  const queue = await nats.open("page");
  const refs = await putIn(queue, "delayed", ...idsOf("job-", 300).map((id) => job(id, TRACKED)));
  const change = (action, some) =>
    interrupted(
      nats,
      "page",
      (own) => own.changeRefs(action, some),
      async () => {},
    );
  for (const [action, some] of [
    ["delete", refs.slice(0, 150)],
    ["run", refs.slice(150)],
  ]) {
    const { result, requests } = await change(action, some);
    expect(result).toEqual(some);
    expect(requests).toBeLessThan(50);
  }
});

test("a page of large jobs is found and run", async () => {
  const queue = await nats.open("large");
  const body = "x".repeat(900_000);
  for (const id of idsOf("job-", 70)) await put(queue, job(id, { ...LATER, body }));
  const refs = (await queue.peek("delayed", 99, { withBodies: false })).map(({ ref }) => ref);
  expect(await queue.findRefs(refs, false)).toHaveLength(70);
  expect(await queue.changeRefs("run", refs)).toEqual(refs);
});

test.each(["waits", "has just ended"])(
  "the lookup after a debounced job that %s reads no other job",
  async (fate) => {
    const queue = await nats.open(`debounced-${fate.length}`);
    await put(queue, job("sync", { ...TRACKED, unique: "latest" }));
    if (fate !== "waits") await settle(queue, await take(queue), ACK);
    await putIn(queue, "delayed", ...idsOf("other-", 50).map((id) => job(id)));
    let sent = "";
    const find = (own) => own.find("sync", ["delayed", "dead", "done"], { newestFirst: true });
    const { result } = await interrupted(nats, queue.name, find, async (_, text) => (sent += text));
    expect(result).toBeUndefined();
    expect(sent).not.toContain("EDDY_DEAD");
    expect(sent.split("MSG.GET.EDDY_JOBS").length).toBeLessThan(5);
  },
);

test("a source's job has a ref until its ack, although its message stays", async () => {
  const operator = nats.operator();
  await operator.api("STREAM.CREATE.EVENTS", { name: "EVENTS", subjects: ["events.>"] });
  const config = { durable_name: "eddy", ack_policy: "explicit" };
  await operator.api("CONSUMER.DURABLE.CREATE.EVENTS.eddy", { stream_name: "EVENTS", config });
  await operator.nc.request("events.paid", "1");
  const queue = await nats.open(
    "events",
    {},
    { sources: { events: { stream: "EVENTS", consumer: "eddy" } } },
  );
  const ready = await refsIn(queue, "ready");
  expect(await queue.findRefs(ready, true)).toMatchObject([{ state: "ready", body: "1" }]);
  const deliveries = await take(queue);
  const held = await refsIn(queue, "held");
  expect(await queue.findRefs([...ready, ...held], true)).toMatchObject([{ state: "held" }]);
  expect(await queue.changeRefs("delete", held)).toEqual([]);
  await settle(queue, deliveries, ACK);
  await until("the ref is stale", async () => (await queue.findRefs(held, false)).length === 0);
});

test("a delete ends the ack of a stalled worker, so that a repeated lookup gets further", async () => {
  const [stalled, goOn] = [Promise.withResolvers(), Promise.withResolvers()];
  const openWebSocket = gated(async (text) => {
    if (!/PUB \S+\.(done|ended)\./.test(text)) return;
    stalled.resolve();
    await goOn.promise;
  });
  const [queue, worker] = [await nats.open("stalled"), await nats.open("stalled", {}, { openWebSocket })];
  await put(queue, job("a", TRACKED));
  const acking = settle(worker, await take(worker), { kind: "ack", keep: { forMs: 60_000, most: 9 } });
  await stalled.promise;
  const { state, ref } = await queue.find("a");
  const deleted = await queue.changeRefs("delete", [ref]);
  const after = await queue.find("a");
  goOn.resolve();
  await acking;
  expect(state).toBe("held");
  expect(deleted).toEqual([]);
  expect(after?.state).toBe("done");
});
