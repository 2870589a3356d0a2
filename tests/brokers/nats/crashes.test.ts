/** A client may die after any of its writes. Others finish what it had committed, once. */
import { expect, test } from "bun:test";
import { counted, group } from "../../../adapters/conformance/group_steps.ts";
import { invoke, ref, waitFor } from "../../../adapters/conformance/signal_steps.ts";
import { ACK, counts, DEAD, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Commit, Delivery, FollowUp, Verdict } from "../../../src/broker.ts";
import { tiesOf } from "../../../src/job/groups/headers.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { DyingClient, kindsIn, sweep } from "../../support/nats_state.ts";

const nats = natsForFile();
const EMPTY = { ready: 0, delayed: 0, held: 0, dead: 0, paused: false };
const keep = { forMs: 600_000, most: 1_000, result: "7" };

const next = (queue: BrokerQueue) =>
  eventually(
    () => take(queue, 1),
    (got) => got.length > 0,
  );
const untilEmpty = (queue: BrokerQueue) =>
  eventually(
    () => counts(queue),
    (now) => Bun.deepEquals(now, EMPTY),
  );

interface Story {
  prepare(queue: BrokerQueue): Promise<unknown>;
  act(dying: BrokerQueue): Promise<unknown>;
  recover(queue: BrokerQueue, writes: number): Promise<void>;
}

/** Runs the story with a death after 0, 1, 2, … writes. Returns how many it has. */
async function dieAtEachWrite({ prepare, act, recover }: Story) {
  for (let writes = 0; ; writes += 1) {
    const client = new DyingClient();
    const queue = await nats.open(nats.name());
    const dying = await nats.open(queue.name, { openWebSocket: client.openWebSocket });
    await prepare(queue);
    client.writesLeft = writes;
    if (await client.survives(act(dying))) return writes;
    await client.expireLease(nats);
    await recover(queue, writes);
    await nats.closeAll();
  }
}

test("a parent, its child and its group come to the same end", async () => {
  let runs: string[] = [];
  const verdictOf = (queue: BrokerQueue, { id, saved, signals, headers }: Delivery): Verdict => {
    const parent = ref(queue, "p");
    runs.push([id, saved, signals, JSON.stringify(tiesOf(headers).group)].filter(Boolean).join(" "));
    if (id === "c") return { kind: "ack", messages: [{ ...parent, kind: "answer", value: "1" }] };
    if (id !== "p") return id === "after-g" ? ACK : { kind: "ack", member: "done" };
    if (saved === undefined) return { ...invoke(parent, ref(queue, "c")), saved: "waited" };
    const enqueue = group(queue, "g", 2).map((job) => ({ queue: queue.name, job, dedupeWindowMs: 60_000 }));
    return { kind: "ack", keep, enqueue };
  };
  const work = async (queue: BrokerQueue) => {
    for (let id = ""; id !== "after-g";) {
      const [delivery] = (await next(queue)) as [Delivery];
      await settle(queue, [delivery], verdictOf(queue, delivery));
      id = delivery.id;
    }
  };
  const expected = [
    "p",
    "c",
    "p waited c,1",
    "g1",
    "g2",
    `after-g ${JSON.stringify(counted({ size: 2, done: 2 }))}`,
  ];
  let repeated = 0;
  const writes = await dieAtEachWrite({
    prepare(queue) {
      runs = [];
      return put(queue, "p");
    },
    act: work,
    async recover(queue) {
      await work(queue);
      await eventually(
        () => counts(queue),
        ({ held }) => held === 0,
      );
      expect([...new Set(runs)].sort()).toEqual(expected.toSorted());
      repeated += runs.length - expected.length;
      expect((await queue.find!("p"))?.result).toBe("7");
      await sweep(nats, queue.name);
      await untilEmpty(queue);
      expect(await kindsIn(nats, queue.name)).toEqual(["done", "ended"]);
    },
  });
  expect(writes).toBeGreaterThan(30);
  // Each run is repeated only by the death just before its commit.
  expect(repeated).toBe(expected.length);
}, 180_000);

test("a save replaces, deletes and enqueues if and only if its text is stored", async () => {
  const write = (name: string, value?: string) => ({ name, version: "1", value });
  const save = (queue: BrokerQueue, delivery: Delivery, saved: string, more: Commit<FollowUp>) =>
    queue.settle([{ delivery, verdict: { kind: "save", saved, ...more } }]);
  const texts = new Set<string | undefined>();
  await dieAtEachWrite({
    async prepare(queue) {
      await put(queue, "a");
      const writes = [write("replaced", "old"), write("deleted", "old")];
      await settle(queue, await next(queue), { kind: "release", saved: "1", writes });
    },
    async act(queue) {
      const [delivery] = (await next(queue)) as [Delivery];
      const enqueue = [
        { queue: queue.name, job: job("child", { dedupe: true, delayMs: 600_000 }), dedupeWindowMs: 60_000 },
      ];
      await save(queue, delivery, "2", { writes: [write("replaced", "new"), write("deleted")], enqueue });
    },
    async recover(queue) {
      const [{ saved }] = (await next(queue)) as [Delivery];
      const { records } = await queue.readRecords!({ kind: "named", names: ["replaced", "deleted"] });
      const { delayed } = await queue.sizes!();
      expect([records.map(({ value }) => value), delayed]).toEqual(
        saved === "1" ? [["old", "old"], 0] : [["new"], 1],
      );
      texts.add(saved);
    },
  });
  expect([...texts]).toEqual(["1", "2"]);
}, 60_000);

for (const helper of ["a repeated call", "the sweeper"]) {
  const helped = (act: Story["act"], queue: BrokerQueue, writes: number) =>
    helper === "the sweeper" && writes > 0 ? sweep(nats, queue.name) : act(queue);
  const wakes: Record<string, [Verdict, Story["act"]]> = {
    signal: [waitFor(["x"]), (queue) => queue.signal!("a", "x", "1")],
    redrive: [DEAD, (queue) => queue.redrive!({ limit: 9 })],
  };
  for (const [name, [verdict, act]] of Object.entries(wakes)) {
    test(`${helper} finishes a ${name}`, async () => {
      const writes = await dieAtEachWrite({
        async prepare(queue) {
          await put(queue, "a");
          await settle(queue, await next(queue), { ...verdict, saved: "steps" });
        },
        act,
        async recover(queue, writes) {
          await helped(act, queue, writes);
          const woken = await next(queue);
          expect(woken).toMatchObject([{ id: "a", saved: "steps", attempt: 1 }]);
          await settle(queue, woken, ACK);
          await sweep(nats, queue.name);
          await untilEmpty(queue);
        },
      });
      expect(writes).toBe(4);
    });
  }

  test(`${helper} finishes the cancel of a parent`, async () => {
    const act = (queue: BrokerQueue) => queue.cancel!("p");
    const writes = await dieAtEachWrite({
      async prepare(queue) {
        await put(queue, "p");
        await settle(queue, await next(queue), invoke(ref(queue, "p"), ref(queue, "c")));
      },
      act,
      async recover(queue, writes) {
        await helped(act, queue, writes);
        await untilEmpty(queue);
      },
    });
    expect(writes).toBe(6);
  });
}

test("a job that waits often leaves no message that could begin it again", async () => {
  const writes = await dieAtEachWrite({
    async prepare(queue) {
      await put(queue, "a");
      await settle(queue, await next(queue), waitFor(["0"]));
    },
    act: (dying) => dying.signal!("a", "0", "true"),
    async recover(queue) {
      await queue.signal!("a", "0", "true");
      for (const seen of [1, 2, 3]) {
        await settle(queue, await next(queue), waitFor([String(seen)], { seen }));
        await queue.signal!("a", String(seen), "true");
      }
      await settle(queue, await next(queue), ACK);
      await sweep(nats, queue.name);
      expect(await counts(queue)).toMatchObject({ delayed: 0 });
    },
  });
  expect(writes).toBe(4);
}, 60_000);

test.each(["release", "retry"] as const)(
  "a job survives its first wait after a %s whose delivery the server has forgotten",
  async (kind) => {
    const client = new DyingClient();
    const dying = await nats.open(nats.name(), { openWebSocket: client.openWebSocket });
    await put(dying, "a");
    const taken = await next(dying);
    // The copy is stored, but the original gets no ack.
    client.writesLeft = 1;
    expect(await client.survives(settle(dying, taken, { kind, delayMs: 0 }))).toBe(false);
    // A new consumer counts deliveries from 1, like a server that was killed before it stored them.
    await nats.operator.api(`CONSUMER.DELETE.EDDY_JOBS_${dying.name}.eddy_normal`, {});
    const queue = await nats.open(dying.name);
    const twins = [...(await next(queue)), ...(await next(queue))];
    // The original goes first. A released copy is delivered before it.
    for (const delivery of kind === "release" ? twins.reverse() : twins)
      await settle(queue, [delivery], waitFor(["go"]));
    expect((await queue.find!("a"))?.state).toBe("delayed");
    await queue.signal!("a", "go", "true");
    expect(await next(queue)).toMatchObject([{ id: "a", signals: [["go", "true"]] }]);
  },
);

test("a worker saves nothing after a takeover, although its own clock says that the lease holds", async () => {
  const client = new DyingClient();
  const slow = await nats.open(nats.name(), { openWebSocket: client.openWebSocket });
  const queue = await nats.open(slow.name);
  await put(queue, "a");
  const [delivery] = (await next(slow)) as [Delivery];
  const save = (saved: string) => slow.settle([{ delivery, verdict: { kind: "save", saved } }]);
  expect(await save("1")).toEqual(["done"]);
  await client.expireLease(nats);
  expect(await next(queue)).toMatchObject([{ saved: "1" }]);
  expect([await save("2"), await settle(slow, [delivery], ACK)]).toEqual([["lost"], ["lost"]]);
  expect(await queue.find!("a")).toMatchObject({ state: "held", saved: "1" });
});
