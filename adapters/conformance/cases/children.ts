/**
 * Cases for jobs that wait for other jobs. See `src/port/signals.ts`.
 *
 * @module
 */
import { type Delivery, GONE, type JobMessage, MOST_SIGNALS_LENGTH, TOO_LARGE } from "../../../src/broker.ts";
import { same } from "../assert.ts";
import type { ConformanceCase } from "../run_cases.ts";
import { invoke, ref, signalsOf, stateOf, waitFor } from "../signal_steps.ts";
import { DEAD, ids, job, put, RETRY, settle, take } from "../steps.ts";

export const childCases: readonly ConformanceCase[] = [
  {
    name: "children: are enqueued once, and each answer arrives once",
    needs: ["full"],
    async run({ queue, other, open }) {
      const { queue: theirs } = await open();
      const parent = ref(queue, "p");
      const answer = (value: string): JobMessage[] => [{ ...parent, kind: "answer", value }];
      await put(queue, "p");
      const held = await take(queue);
      for (const one of [queue, other]) await settle(one, held, invoke(parent, ref(theirs, "c")));
      const children = await take(theirs);
      same([ids(children), await stateOf(queue, "p")], [["c"], "delayed"], "the children and the parent");
      for (const one of [theirs, theirs]) await settle(one, children, { ...DEAD, messages: answer("no") });
      same(await stateOf(queue, "p"), "ready", "the parent after the answer");
      await theirs.redrive!({ limit: 1 });
      await settle(theirs, await take(theirs), { kind: "ack", messages: answer("yes") });
      same((await signalsOf(queue, "p")).map(String), ["c,no", "c,yes"], "the answers");
    },
  },
  {
    name: "children: answer their own parent, if two jobs have its id",
    needs: ["full"],
    async run({ queue, open }) {
      const { queue: theirs } = await open();
      const parent = ref(queue, "p");
      const held: Delivery[] = [];
      for (const saved of ["a", "b"]) {
        await put(queue, job("p", { dedupe: true, unique: "untilStarted", saved }));
        held.push(...(await take(queue)));
      }
      for (const one of held) await settle(queue, [one], invoke(parent, ref(theirs, one.saved!)));
      for (const child of (await take(theirs)).toReversed()) {
        await settle(theirs, [child], { kind: "ack", messages: [{ ...parent, kind: "answer", value: "1" }] });
        const woken = (await take(queue)).map(({ saved, signals }) => `${saved} has ${signals}`);
        same(woken, [`${child.id} has ${child.id},1`], "the woken jobs");
      }
    },
  },
  {
    name: "children: a verdict without effect enqueues and sends nothing",
    needs: ["full"],
    async run({ queue }) {
      await put(queue, "lost", "cancelled", "third");
      const held = [...(await take(queue, 1, "ends")), ...(await take(queue, 1))];
      await queue.abandon!(["ends"]);
      await queue.cancel!("cancelled");
      const messages: JobMessage[] = [{ ...ref(queue, "third"), kind: "cancel" }];
      await settle(queue, held, { ...invoke(ref(queue, "lost"), ref(queue, "c")), messages });
      same(ids(await take(queue)), ["lost", "third"], "the jobs");
    },
  },
  {
    name: "children: one that is cancelled or cleared answers that it is gone",
    needs: ["full"],
    async run({ queue, open }) {
      const { queue: theirs } = await open();
      const names = ["dead", "held", "ready", "cleared"];
      await put(queue, "p");
      await settle(queue, await take(queue), invoke(ref(queue, "p"), ...names.map((id) => ref(theirs, id))));
      await settle(theirs, await take(theirs, 1), DEAD);
      await take(theirs, 1);
      await theirs.clear!(["dead"]);
      await theirs.cancel!("held");
      await theirs.cancel!("ready");
      await theirs.clear!(["ready"]);
      same(
        (await take(queue))[0]?.signals,
        names.map((id) => [id, GONE] as const),
        "the answers",
      );
    },
  },
  {
    name: "children: are deleted with their parent in any state, and so are theirs",
    needs: ["full"],
    async run({ open }) {
      for (const how of ["waiting", "held", "retried", "dead", "cleared", "replaced"]) {
        const [{ queue }, { queue: theirs }] = [await open(), await open()];
        const parent = job("p", { dedupe: true, unique: "latest" });
        await put(queue, parent);
        await settle(queue, await take(queue), invoke(ref(queue, "p"), ref(theirs, "c")));
        await settle(theirs, await take(theirs), invoke(ref(theirs, "c"), ref(queue, "g")));
        await take(queue, 1, "grandchild");
        if (["held", "retried", "dead"].includes(how)) await queue.runNow!("p");
        const held = await take(queue);
        if (how !== "held") await settle(queue, held, how === "dead" ? DEAD : RETRY);
        if (how === "cleared") await queue.clear!(["delayed"]);
        else if (how === "replaced") await put(queue, parent);
        else await queue.cancel!("p");
        same(await stateOf(theirs, "c"), "absent", `the child of a ${how} parent`);
        same(await queue.renew(["grandchild"]), [{ cancelled: ["g"] }], `the grandchild of a ${how} parent`);
      }
    },
  },
  {
    name: "children: can be checked, revived and cancelled by message",
    needs: ["full"],
    async run({ queue, open }) {
      const { queue: theirs } = await open();
      await put(queue, "p");
      await put(theirs, "dead", "revived", "alive", "cancelled");
      await settle(theirs, await take(theirs, 2), DEAD);
      const to = (kind: "check" | "revive" | "cancel", ...names: string[]): JobMessage[] =>
        names.map((id) => ({ ...ref(theirs, id), kind }));
      const messages = [
        ...to("check", "alive", "dead", "absent"),
        ...to("revive", "alive", "revived", "missing"),
        ...to("cancel", "cancelled", "unknown"),
      ];
      await settle(queue, await take(queue), { ...waitFor(["absent"]), messages });
      same(ids(await take(theirs)), ["alive", "revived"], "the ready children");
      const answers = (await take(queue))[0]?.signals?.map(String).sort();
      same(
        answers,
        ["absent", "dead", "missing"].map((id) => `${id},${GONE}`),
        "the answers",
      );
    },
  },
  {
    name: "children: an answer that does not fit arrives as too large",
    needs: ["full"],
    async run({ queue }) {
      const parent = ref(queue, "p");
      await put(queue, "p");
      await settle(queue, await take(queue), invoke(parent, ...["a", "b", "c"].map((id) => ref(queue, id))));
      const value = "x".repeat(MOST_SIGNALS_LENGTH * 0.8);
      for (const child of await take(queue))
        await settle(queue, [child], { kind: "ack", messages: [{ ...parent, kind: "answer", value }] });
      const answers = (await signalsOf(queue, "p")).map(([, one]) => (one === value ? "whole" : one));
      same(answers, ["whole", "whole", TOO_LARGE], "the answers");
    },
  },
  {
    name: "children: a moved job keeps its signals, its wait and its children",
    needs: ["full", "moveOut"],
    async run({ queue, open }) {
      const [{ queue: theirs }, { queue: target }] = [await open(), await open()];
      await put(queue, "p");
      await put(theirs, "c");
      await settle(queue, await take(queue), waitFor(["x"], { children: [ref(theirs, "c")] }));
      await queue.signal!("p", "early", "1");
      const batch = (await queue.moveOut!(9))!;
      same(await queue.signal!("p", "x", "2"), "unknown", "a signal during the move");
      await target.moveIn!(batch);
      await queue.moveOut!(0, batch.id);
      same([await stateOf(target, "p"), await stateOf(theirs, "c")], ["delayed", "ready"], "after the move");
      await target.signal!("p", "x", "3");
      same((await take(target))[0]?.signals?.map(String), ["early,1", "x,3"], "the signals");
      await target.cancel!("p");
      same(await stateOf(theirs, "c"), "absent", "the child of the cancelled job");
    },
  },
];
