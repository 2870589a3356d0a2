// needs: nats, history
/** Refs of the jobs that the last release stored with an id, but without a record. */
import { afterAll, afterEach, describe, expect, test } from "bun:test";
import { DEAD, ids, job, put, settle, take } from "../../adapters/conformance/steps.ts";
import { LONG } from "../support/nats_fixture.ts";
import { interrupted } from "../support/nats_races.ts";
import { natsWorkers } from "../support/nats_workers.ts";
import { unpack } from "./stored/releases.ts";

const release = unpack("8689419b");
afterAll(() => release[Symbol.dispose]());
const { NatsBroker: OldBroker } = await import(`${release.root}/adapters/nats/mod.ts`);

const oldBrokers = [];
afterEach(() => Promise.all(oldBrokers.splice(0).map((broker) => broker.close())));
const nats = natsWorkers({});

/** Lets the last release leave the job "a" in this state, and lists it with today's code. */
async function listed(state) {
  const broker = new OldBroker({ url: nats.url() });
  oldBrokers.push(broker);
  const before = broker.queue(`old-${crypto.randomUUID()}`, LONG);
  await before.open();
  await put(before, job("a", { dedupe: true, delayMs: state === "delayed" ? 600_000 : 0 }));
  if (state === "held") await take(before);
  if (state === "dead") await settle(before, await take(before), DEAD);
  const queue = await nats.open(before.name);
  return { before, queue, refs: (await queue.peek(state, 9)).map(({ ref }) => ref) };
}

test.each(["ready", "delayed", "held", "dead"])(
  "a %s job is found and deleted, and frees its id",
  async (state) => {
    const { queue, refs } = await listed(state);
    expect(await queue.findRefs(refs, false)).toMatchObject([{ id: "a", state }]);
    expect(await queue.changeRefs("delete", refs)).toEqual(refs);
    expect(await queue.find("a")).toBeUndefined();
    expect(await take(queue)).toEqual([]);
    expect((await put(queue, job("a", { dedupe: true })))[0].duplicate).toBe(false);
  },
);

describe.each(["delayed", "dead"])("a %s job", (state) => {
  test("that is run by its ref reaches an old worker", async () => {
    const { before, queue, refs } = await listed(state);
    expect(await queue.changeRefs("run", refs)).toEqual(refs);
    expect((await queue.find("a"))?.state).toBe("ready");
    expect(ids(await take(before))).toEqual(["a"]);
  });

  test("is spared once an old program has made it ready", async () => {
    const { before, queue, refs } = await listed(state);
    expect(await queue.findRefs(refs, false)).toHaveLength(1);
    await before.runNow("a");
    expect(await queue.changeRefs("delete", refs)).toEqual([]);
    expect(ids(await take(queue))).toEqual(["a"]);
  });

  test.each([
    ["delete", "run"],
    ["run", "delete"],
    ["run", "run"],
  ])("is changed by only one call if a %s meets a %s at any moment", async (mine, theirs) => {
    for (let moment = 0, second = []; second !== undefined; moment += 1) {
      const { queue, refs } = await listed(state);
      second = undefined;
      const change = (own) => own.changeRefs(mine, refs);
      const { result } = await interrupted(nats, queue.name, change, async (request) => {
        if (request === moment) second = await queue.changeRefs(theirs, refs);
      });
      expect([...result, ...(second ?? [])]).toEqual(refs);
      expect(ids(await take(queue))).toEqual((result.length > 0 ? mine : theirs) === "run" ? ["a"] : []);
    }
  });
});
