/** `clear` and `cancel` while other clients move the same jobs, on a real nats-server. */
import { describe, expect, test } from "bun:test";
import { invoke, ref, signalsOf, stateOf, waitFor } from "../../../adapters/conformance/signal_steps.ts";
import { ACK, counts, DEAD, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Verdict } from "../../../src/broker.ts";
import { NotSupportedError } from "../../../src/errors.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { atEveryMoment } from "../../support/nats_races.ts";
import { kindsIn, sweep } from "../../support/nats_state.ts";
import { natsWorkers } from "../../support/nats_workers.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { sized } from "../../support/sized.ts";

type Queue = Required<BrokerQueue>;

const next = (queue: Queue) =>
  eventually(
    () => take(queue, 1),
    (got) => got.length > 0,
  );
const finishNext = async (queue: Queue, verdict: Verdict) => settle(queue, await next(queue), verdict);

/** What a child does before the clear and during it, and the state that is cleared. */
const MOVES = {
  "falls asleep": [undefined, "delayed", (queue: Queue) => finishNext(queue, waitFor(["go"]))],
  dies: [undefined, "dead", (queue: Queue) => finishNext(queue, DEAD)],
  "is woken from its sleep": [waitFor(["go"]), "delayed", (queue: Queue) => queue.signal("child", "go", "1")],
  "gets another signal": [waitFor(["go"]), "delayed", (queue: Queue) => queue.signal("child", "no", "1")],
  "becomes ready": [waitFor(["go"]), "ready", (queue: Queue) => queue.signal("child", "go", "1")],
  "is redriven": [DEAD, "dead", (queue: Queue) => queue.runNow("child")],
} as const;

describe.each(sized(["newest"], ["2.10", "newest"]))("on nats-server %s", (version) => {
  const nats = natsWorkers({ version });

  describe.each(["the clear", "the move"])("with %s interrupted", (interrupted) => {
    const test = sharedTest(interrupted, ["the clear", "the move"]);
    test.each(Object.entries(MOVES))(
      "a child that %s stays, or its parent is told",
      (_, [before, state, move]) =>
        atEveryMoment<unknown, unknown>(nats, async (children) => {
          const parents = await nats.open(`${children.name}-parents`);
          await put(parents, "parent");
          await finishNext(parents, invoke(ref(parents, "parent"), ref(children, "child")));
          if (before !== undefined) await finishNext(children, before);
          const clear = (queue: Queue) => queue.clear([state]);
          return {
            first: interrupted === "the clear" ? clear : move,
            second: interrupted === "the clear" ? move : clear,
            async check() {
              const stays = (await stateOf(children, "child")) !== "absent";
              expect(stays || (await signalsOf(parents, "parent")).length === 1).toBe(true);
            },
          };
        }),
    );
  });

  describe.each(["the cancel", "the other"])("with %s interrupted", (interrupted) => {
    test.each(["redrive", "runNow"])("a plain dead letter is cancelled or gets its %s, not both", (verb) =>
      atEveryMoment<unknown, unknown>(nats, async (queue) => {
        await put(queue, "a");
        await finishNext(queue, DEAD);
        let answer: unknown;
        const cancel = async (one: Queue) => {
          answer = await one.cancel("a").catch((error) => error);
        };
        const other = (one: Queue) => (verb === "redrive" ? one.redrive({ limit: 1 }) : one.runNow("a"));
        return {
          first: interrupted === "the cancel" ? cancel : other,
          second: interrupted === "the cancel" ? other : cancel,
          async check() {
            if (answer !== "dead") expect(answer).toBeInstanceOf(NotSupportedError);
            expect(await stateOf(queue, "a")).toBe(answer === "dead" ? "absent" : "ready");
            expect(await counts(queue)).toMatchObject({ dead: 0 });
          },
        };
      }),
    );
  });

  test("a dead letter is cancelled although the stream of the jobs is full", async () => {
    const queue = await nats.open("full");
    await put(queue, "a", "b");
    await finishNext(queue, DEAD);
    const { config } = await nats.operator().api<{ config: object }>("STREAM.INFO.EDDY_JOBS_full");
    await nats.operator().api("STREAM.UPDATE.EDDY_JOBS_full", { ...config, max_msgs: 1 });
    expect(await queue.cancel("a")).toBe("dead");
    expect(await stateOf(queue, "a")).toBe("absent");
  });

  test("a cancel that comes second does not free the id of the next job", () =>
    atEveryMoment(nats, async (queue) => {
      const isDuplicate = async () => (await put(queue, job("a", { dedupe: true })))[0]?.duplicate;
      await isDuplicate();
      await finishNext(queue, waitFor(["go"]));
      return {
        first: (one) => one.cancel("a"),
        async second(one) {
          await one.cancel("a");
          return isDuplicate();
        },
        async check(cancelledState, wasDuplicate) {
          // The first cancel may not have freed the id yet.
          if (wasDuplicate) await isDuplicate();
          // A cancel that begins late takes the next job, which is the only ready one.
          expect(await isDuplicate()).toBe(cancelledState !== "ready");
        },
      };
    }));

  test("a signal says `ended` for a plain job that finished with a signal, but not for a removed one", async () => {
    const queue = await nats.open("ended");
    await put(queue, "finished", "cancelled", job("cleared", { delayMs: 600_000 }));
    const held = await next(queue);
    const signalAll = () =>
      Promise.all(["finished", "cancelled", "cleared"].map((id) => queue.signal(id, "go", "1")));
    await finishNext(queue, DEAD);
    expect(await signalAll()).toEqual(["delivered", "delivered", "delivered"]);
    await queue.cancel("cancelled");
    await queue.clear(["delayed"]);
    await settle(queue, held, ACK);
    expect(await signalAll()).toEqual(["ended", "unknown", "unknown"]);
  });
});

describe("the sweeper", () => {
  const nats = natsForFile();

  test("keeps the note that a plain job finished with a signal", async () => {
    const queue = (await nats.open(nats.name())) as Queue;
    await put(queue, "a");
    const held = await next(queue);
    await queue.signal("a", "go", "1");
    await settle(queue, held, ACK);
    await sweep(nats, queue.name);
    expect(await kindsIn(nats, queue.name)).not.toContain("job");
    expect(await queue.signal("a", "go", "1")).toBe("ended");
  });
});
