/**
 * Cases for jobs that wait for signals. See `src/port/signals.ts`.
 *
 * @module
 */
import { MOST_SIGNALS_LENGTH } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import { counted, finish, group, outcomeOf } from "../group_steps.ts";
import { type ConformanceCase, LONG_MS } from "../run_cases.ts";
import { signalsOf, stateOf, waitFor } from "../signal_steps.ts";
import { ACK, DEAD, ids, job, put, RELEASE, RETRY, settle, take, takeDue } from "../steps.ts";

export const signalCases: readonly ConformanceCase[] = [
  {
    name: "signals: stay with a job in every state, in their order, and the first of a name counts",
    needs: ["full"],
    async run({ queue, other }) {
      const value = "=\"ü|\\n😀,'";
      const send = async (name: string) => same(await other.signal!("a", name, value), "delivered", name);
      await put(queue, job("a", { delayMs: LONG_MS }));
      await send("delayed");
      same(await stateOf(queue, "a"), "delayed", "a job that does not wait for it");
      await queue.runNow!("a");
      await send("ready");
      const held = await take(queue);
      await send("held");
      await settle(queue, held, RELEASE);
      await settle(queue, await take(queue), RETRY);
      await settle(queue, await take(queue), DEAD);
      await send("dead");
      same(await queue.signal!("a", "ready", "other"), "repeated", "a second one");
      const all = ["delayed", "ready", "held", "dead"].map((name) => [name, value] as const);
      same(await signalsOf(queue, "a"), all, "the dead letter's signals");
      for (const newestFirst of queue.peeksSignals ? [false, true] : []) {
        const [dead] = await queue.peek!("dead", 1, { withBodies: false, newestFirst });
        same(dead?.signals, all, "the signals in a peek");
      }
      await queue.redrive!({ limit: 1 });
      for (const which of ["the delivery", "the repeated claim"])
        same((await take(queue, 1, "repeated"))[0]?.signals, all, which);
    },
  },
  {
    name: "signals: only an awaited one makes the job ready, and wakes the watcher",
    needs: ["full", "wake"],
    async run({ queue, other, until }) {
      await put(queue, "a", "b");
      await settle(queue, await take(queue), { ...waitFor(["x", "y"]), saved: "text" });
      await other.signal!("a", "xy", "1");
      same(await take(queue), [], "after another signal");
      let wakes = 0;
      const watch = await queue.watch!(
        () => wakes++,
        () => {},
      );
      await other.signal!("a", "y", "2");
      await until(() => wakes > 0, "the watcher was woken");
      await other.signal!("a", "x", "3");
      const woken = (await take(queue)).map(({ id, attempt, saved }) => [id, attempt, saved]);
      same(woken, [["a", 1, "text"]], "the woken jobs");
      await watch.close();
    },
  },
  {
    name: "signals: only an awaited one ends a waiting claim",
    needs: ["full", "waits"],
    async run({ queue, other }) {
      await put(queue, "a");
      await settle(queue, await take(queue), { ...waitFor(["x", "y"]), saved: "text" });
      await other.signal!("a", "xy", "1");
      same(await take(queue), [], "after another signal");
      const claiming = queue.claim({ leaseId: "waiting", max: 9, waitMs: 10_000 });
      await other.signal!("a", "y", "2");
      const woken = (await claiming).deliveries.map(({ id, attempt, saved }) => [id, attempt, saved]);
      same(woken, [["a", 1, "text"]], "the woken jobs");
    },
  },
  {
    name: "signals: one that comes just before the wait ends it, unless the delivery had it",
    needs: ["full"],
    async run({ queue, other }) {
      await put(queue, "a");
      const first = await take(queue);
      await other.signal!("a", "x", "1");
      await settle(queue, first, waitFor(["x"]));
      const second = await take(queue);
      same(ids(second), ["a"], "after the first wait");
      await other.signal!("a", "y", "1");
      await settle(queue, second, waitFor(["x"], { seen: 1 }));
      await settle(other, first, waitFor(["x"]));
      same(await stateOf(queue, "a"), "delayed", "after the second wait and a late copy of the first");
    },
  },
  {
    name: "signals: one that comes just before the wait wakes the watcher",
    needs: ["full", "wake"],
    async run({ queue, other, until }) {
      await put(queue, "a");
      const held = await take(queue);
      await other.signal!("a", "x", "1");
      let wakes = 0;
      const watch = await queue.watch!(
        () => wakes++,
        () => {},
      );
      await settle(queue, held, waitFor(["x"]));
      await until(() => wakes > 0, "the watcher was woken");
      same(ids(await take(queue)), ["a"], "the woken job");
      await watch.close();
    },
  },
  {
    name: "signals: a wait ends with its delay, and does not shorten a later one",
    needs: ["full"],
    async run({ queue, shortMs, passShort }) {
      await put(queue, "a");
      await settle(queue, await take(queue), { ...waitFor(["x"]), delayMs: shortMs });
      await passShort();
      await settle(queue, await takeDue(queue, 1), { kind: "retry", delayMs: LONG_MS });
      await queue.signal!("a", "x", "1");
      same(await stateOf(queue, "a"), "delayed", "the job in its backoff");
    },
  },
  {
    name: "signals: end with their job, and a repeat after the ack is known",
    needs: ["full"],
    async run({ queue }) {
      same(await queue.signal!("a", "early", "1"), "unknown", "before the enqueue");
      await put(queue, "a", "kept", "cancelled", "cleared");
      const held = await take(queue, 1);
      for (const id of ["a", "cancelled", "cleared"]) await queue.signal!(id, "x", "1");
      await settle(queue, held, ACK);
      await settle(queue, await take(queue, 1), { kind: "ack", keep: { forMs: LONG_MS, most: 9 } });
      await queue.cancel!("cancelled");
      await queue.clear!(["ready"]);
      for (const id of ["a", "kept"]) same(await queue.signal!(id, "x", "1"), "ended", id);
      same(await queue.signal!("cancelled", "x", "1"), "unknown", "the cancelled job");
      await put(queue, "a", "cancelled", "cleared");
      same(
        (await take(queue)).map(({ signals }) => signals?.length ?? 0),
        [0, 0, 0],
        "the signals of later jobs",
      );
      same(await queue.signal!("a", "x", "2"), "delivered", "the same name for a later job");
    },
  },
  {
    name: "signals: a job refuses one that it has no room for",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, "a");
      const large = "x".repeat(MOST_SIGNALS_LENGTH * 0.6);
      same(await queue.signal!("a", "first", large), "delivered", "the first");
      same(await queue.signal!("a", "first", large), "repeated", "its repeat");
      same(await queue.signal!("a", "second", large), "full", "the second");
      same(await queue.signal!("a", "second", "small"), "delivered", "a smaller one");
    },
  },
  {
    name: "signals: a waiting job keeps its place in an ordered key",
    needs: ["full"],
    async run({ open }) {
      const { queue } = await open({ rules: { perKey: { running: 1, ordered: true } } });
      await put(queue, job("a", { key: "k" }), job("b", { key: "k" }));
      await settle(queue, await take(queue), waitFor(["x"]));
      await queue.signal!("b", "x", "b");
      same(await take(queue), [], "while the first job waits");
      await queue.signal!("a", "x", "a");
      for (const id of ["a", "b"]) {
        const held = await take(queue);
        same(
          held.map(({ signals }) => signals),
          [[["x", id]]],
          `the turn of ${id}`,
        );
        await settle(queue, held, ACK);
      }
    },
  },
  {
    name: "signals: a wait enqueues jobs as an ack does, with their ids and groups",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, "a");
      const own = job("own", { dedupe: true, delayMs: LONG_MS });
      const jobs = [own, own, ...group(queue, "g", 1)];
      const enqueue = jobs.map((one) => ({ queue: queue.name, job: one, dedupeWindowMs: LONG_MS }));
      await settle(queue, await take(queue), { ...waitFor([]), enqueue });
      same(ids(await queue.peek!("delayed", 9)), ["own", "a"], "the delayed jobs");
      await finish(queue);
      same(await outcomeOf(queue, "g"), counted({ size: 1, done: 1 }), "the group's outcome");
    },
  },
];
