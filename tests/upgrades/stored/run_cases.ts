/**
 * The states in which a release leaves the runs of workflows. `write_fixtures.ts` also lets the release finish
 * them, so the expected keys are those that it gives. Do not adapt them to today's code.
 *
 * @module
 */
import * as v from "valibot";
import { rejects, same, that } from "../../../adapters/conformance/assert.ts";
import type { ListOptions, Run } from "../../../src/mod.ts";
import type { StoredCase } from "./cases.ts";
import { DYING, ID, type RunCase, runCase, type Side } from "./run_case.ts";

const ONCE = { maxAttempts: 1 };
const TYPED = [new Date(5), 7n, new Map([["a", new Set([1])]]), Uint8Array.of(0, 255), { none: undefined }];
/** Two of these outgrow a job's saved text. The dump shortens zeros. */
const LARGE = "0".repeat(110_000);

export function decline(): never {
  throw Object.assign(new Error("Declined"), { code: "declined" });
}

export async function order(run: Run, side: Side): Promise<unknown> {
  const paid = await side.undoable(run, "charge");
  run.log.info("Charged");
  await run.sleep("pack", "1d");
  return [paid, await side.step(run, "ship")];
}
export const SHIPPED: readonly string[] = ["charge", "ship"];

export const asleep = (side: Side): Promise<void> => side.start("sleeping");

/** A run that the release finishes and restarts. If `isSeen`, its worker then dies in the second charge. */
function restarted(from: string | undefined, isSeen: boolean, ran: RunCase["ran"]): StoredCase {
  return runCase({
    async workflow(run, side) {
      await side.step(run, "check");
      await side.step(run, "charge", () => (side.attempts.length > 3 ? side.death.abort() : undefined));
      return side.step(run, "ship", () => (side.isRelease ? "first" : "second"));
    },
    options: DYING,
    isRestarted: true,
    async begin(side) {
      await side.start("done");
      await side.jobs.restart(side.flow, ID, from ? { from } : {});
      if (isSeen) await side.drainUntil(() => false);
    },
    async finish(side) {
      await side.drainUntil(() => side.attempts.length > 0);
      await side.returns("second");
    },
    ran: [`check A-0-0, charge A-0-1, ship A-0-2${ran[0] && ", "}${ran[0]}`, ran[1]],
  });
}

/** Both steps have finished before the race. 0.4.0 does not undo such a loser when the race is decided. */
async function lateRace(run: Run, side: Side): Promise<unknown> {
  const first = side.undoable(run, "first");
  await first;
  const second = side.undoable(run, "second");
  await second;
  const { winner } = await run.race({ first, second });
  return [winner, await order(run, side)];
}

const LOSER_UNDONE = "first A-0-0, second A-0-1, charge A-0-2, undo second A-0-3";

const vote = (side: Side, id: string, options = {}) =>
  side.jobs.send(side.flow, ID, "vote", id, { id, ...options });

async function poll(run: Run, side: Side): Promise<unknown> {
  return [await run.receive("vote"), await run.receive("vote"), await side.step(run, "count")];
}

async function listed({ jobs, flow }: Side, filter: ListOptions): Promise<string[]> {
  const fields = ["id", "state", "enqueuedAt", "changedAt", "tags", "step", "error"];
  const { runs } = await jobs.list({ queue: flow, ...filter });
  return runs.map((run) => JSON.stringify(run, fields));
}

export const RUN_CASES: Readonly<Record<string, StoredCase>> = {
  "run-crashed": runCase({
    async workflow(run, side) {
      await side.step(run, "charge", () => (side.isRelease ? side.death.abort() : undefined));
      return side.step(run, "ship");
    },
    options: DYING,
    begin: (side) => side.start("done"),
    finish: (side) => side.returns("ship"),
    ran: ["charge A-0-0", "charge#2 A-0-0, ship A-0-1"],
  }),
  "run-sleeping": runCase({
    workflow: order,
    begin: asleep,
    finish: (side) => side.returns(SHIPPED, "runNow"),
    ran: ["charge A-0-0", "ship A-0-2"],
  }),
  // One signal was received, one is awaited, and one came early.
  "run-signalled": runCase({
    async workflow(run, side) {
      const first = await run.waitFor("first");
      await side.step(run, "ask");
      const second = await run.waitFor("second", { timeout: "3d" });
      return [first, second, await run.waitFor("third"), await side.step(run, "answer")];
    },
    async begin(side) {
      await side.start("waiting");
      await side.jobs.signal(side.flow, ID, "third", TYPED);
      await side.jobs.signal(side.flow, ID, "first", TYPED);
      await side.drainUntil(() => side.attempts.length > 0);
    },
    async finish(side) {
      await side.jobs.signal(side.flow, ID, "second", "late");
      await side.returns([TYPED, "late", TYPED, "answer"]);
    },
    ran: ["ask A-0-1", "answer A-0-4"],
  }),
  "run-backoff": runCase({
    async workflow(run, side) {
      const caught = await side
        .step(run, "card", decline, ONCE)
        .catch(({ step, cause }) => [step, cause.code]);
      return [caught, await side.step(run, "send", side.flaky), await side.step(run, "send")];
    },
    begin: (side) => side.start("retrying"),
    finish: (side) => side.returns([["card", "declined"], "send", "send"], "runNow"),
    ran: ["card A-0-0, send A-0-1", "send#2 A-0-1, send A-0-2"],
  }),
  // One undo is done, one is in its backoff, and one has not begun.
  "run-undoing": runCase({
    async workflow(run, side) {
      await side.undoable(run, "a");
      await side.undoable(run, "b", side.flaky);
      await side.undoable(run, "c");
      await side.step(run, "ship", decline, ONCE);
    },
    begin: (side) => side.start("retrying"),
    finish: (side) => side.act("runNow", "failed"),
    ran: [
      "a A-0-0, b A-0-1, c A-0-2, ship A-0-3, undo c A-0-4, undo b A-0-5",
      "undo b#2 A-0-5, undo a A-0-6",
    ],
  }),
  "run-undo-failed": runCase({
    async workflow(run, side) {
      await side.undoable(run, "a", side.flaky);
      await side.step(run, "ship", decline);
    },
    options: ONCE,
    begin: (side) => side.start("failed"),
    finish: (side) => side.act("resume", "failed"),
    ran: ["a A-0-0, ship A-0-1, undo a A-0-2", "undo a A-0-2"],
  }),
  // One child has answered, one is halfway, and today's code starts the third.
  "run-parent": runCase({
    async workflow(run, side) {
      await side.step(run, "split");
      const invoke = (body: string) => run.invoke(body, side.children, body);
      const both = await Promise.all([invoke("quick"), invoke("slow")]);
      return [both, await invoke("later"), await side.step(run, "join")];
    },
    async child(run, side) {
      if (run.body === "quick") return TYPED;
      return run.body === "slow" ? order(run, side) : side.step(run, "later");
    },
    async begin(side) {
      await side.start("waiting");
      await side.drainUntil(() => side.attempts.length === 2);
    },
    async finish(side) {
      const slow = (await side.details())?.calls?.[2]?.child?.id ?? "none";
      await side.jobs.runNow(side.children, slow);
      await side.returns([[TYPED, SHIPPED], "later", "join"]);
    },
    ran: ["split A-0-0, charge B-0-0", "ship B-0-2, later new, join A-0-4"],
  }),
  "run-parent-cancelled": runCase({
    workflow: (run, side) => run.invoke("order", side.children, null),
    child: order,
    async begin(side) {
      await side.start("waiting");
      await side.drainUntil(() => side.attempts.length > 0);
    },
    async finish(side) {
      await side.act("cancel", "cancelled");
      await side.drainUntil(() => side.attempts.length > 0);
    },
    ran: ["charge A-0-0", "undo charge A-0-2"],
  }),
  "run-paused": runCase({
    workflow: order,
    begin: (side) => asleep(side).then(() => side.act("pause", "paused")),
    finish: (side) => side.act("resume", "sleeping").then(() => side.returns(SHIPPED, "runNow")),
    ran: ["charge A-0-0", "ship A-0-2"],
  }),
  // The release's second delivery has other code, and today's code is the fix.
  "run-blocked": runCase({
    async workflow(run, side) {
      if (!side.isRelease && run.changed("fraud check")) await side.step(run, "check");
      await side.step(run, side.isRelease && side.attempts.length > 0 ? "renamed" : "charge");
      return [await run.waitFor("go"), await side.step(run, "ship")];
    },
    async begin(side) {
      await side.start("waiting");
      await side.jobs.signal(side.flow, ID, "go", "now");
      await side.reach("blocked");
    },
    finish: (side) => side.returns(["now", "ship"], "resume"),
    ran: ["charge A-0-0", "ship A-0-2"],
  }),
  "run-failed": runCase({
    workflow: async (run, side) => [
      await side.step(run, "charge"),
      await side.step(run, "ship", side.flaky, ONCE),
    ],
    begin: (side) => side.start("failed"),
    finish: (side) => side.returns(SHIPPED, "resume"),
    ran: ["charge A-0-0, ship A-0-1", "ship A-0-1"],
  }),
  "run-cancelled": runCase({
    workflow: order,
    begin: (side) => asleep(side).then(() => side.act("cancel", "cancelled")),
    async finish(side) {
      await rejects(side.jobs.result(side.flow, ID), "JobCancelledError", [], "the result");
      await side.act("restart");
      await side.drainUntil(() => side.attempts.length > 0);
    },
    ran: ["charge A-0-0, undo charge A-0-2", "charge new"],
  }),
  "run-cancel-unseen": runCase({
    workflow: order,
    begin: (side) => asleep(side).then(() => side.act("cancel")),
    finish: (side) => side.reach("cancelled"),
    ran: ["charge A-0-0", "undo charge A-0-2"],
  }),
  "run-done": runCase({
    workflow: async (run, side) => [await side.step(run, "read", () => TYPED), await side.step(run, "ship")],
    begin: (side) => side.start("done"),
    async finish(side) {
      // The id is still taken, so nothing runs.
      await side.start("done");
      await side.returns([TYPED, "ship"]);
      await side.jobs.restart(side.flow, ID, { from: "ship" });
      await side.drainUntil(() => side.attempts.length > 0);
      await side.returns([TYPED, "ship"]);
    },
    ran: ["read A-0-0, ship A-0-1", "ship A-1-1"],
  }),
  "run-continued": runCase({
    async workflow(run, side) {
      const lap = Number(run.body);
      await (lap === 2 ? order(run, side) : side.step(run, "lap"));
      return lap < 3 ? run.continue(lap + 1) : lap;
    },
    begin: (side) => side.start("sleeping", 1),
    finish: (side) => side.returns(3, "runNow"),
    ran: ["lap A-0-0, charge B-0-0", "ship B-0-2, lap new"],
  }),
  "run-restarted": restarted(undefined, true, ["check B-0-0, charge B-0-1", "charge#2 B-0-1, ship B-0-2"]),
  "run-restarted-from": restarted("charge", true, ["charge A-1-1", "charge#2 A-1-1, ship A-1-2"]),
  "run-restart-unseen": restarted(undefined, false, ["", "check new, charge new, ship new"]),
  "run-restart-from-unseen": restarted("charge", false, ["", "charge A-1-1, ship A-1-2"]),
  "run-restarted-asleep": runCase({
    workflow: order,
    isRestarted: true,
    async begin(side) {
      await asleep(side);
      await side.act("runNow", "done");
      await side.act("restart");
      await side.drainUntil(() => side.attempts.length === 3);
    },
    finish: (side) => side.returns(SHIPPED, "runNow"),
    ran: ["charge A-0-0, ship A-0-2, charge B-0-0", "ship B-0-2"],
  }),
  // A dead letter gets its restart as a signal.
  "run-failed-restart-unseen": runCase({
    workflow: async (run, side) => [
      await side.step(run, "charge"),
      await side.step(run, "ship", side.flaky, ONCE),
    ],
    begin: (side) => side.start("failed").then(() => side.jobs.restart(side.flow, ID, { from: "ship" })),
    finish: (side) => side.returns(SHIPPED),
    ran: ["charge A-0-0, ship A-0-1", "ship A-1-1"],
  }),
  // The first race is decided, and the second is open.
  "run-raced": runCase({
    async workflow(run, side) {
      const first = await run.race({ vote: run.receive("vote"), quote: side.step(run, "quote") });
      const second = await run.race([run.receive("vote"), run.waitFor("never")]);
      return [first.winner, second, await side.step(run, "ship")];
    },
    begin: (side) => side.start("waiting"),
    finish: (side) => vote(side, "ada").then(() => side.returns(["quote", "ada", "ship"])),
    ran: ["quote A-0-1", "ship A-0-4"],
  }),
  "run-loser-undone": runCase({
    async workflow(run, side) {
      const begun = Promise.withResolvers<void>();
      const slow = run.step(
        "slow",
        ({ signal }) => {
          begun.resolve();
          return new Promise<void>((resolve) => signal.addEventListener("abort", () => resolve()));
        },
        { undo: (_, step) => side.note("undo slow", step) },
      );
      await run.race([slow, side.step(run, "quick", () => begun.promise)]);
      await run.sleep("pack", "1d");
      return side.step(run, "ship");
    },
    begin: asleep,
    finish: (side) => side.returns("ship", "runNow"),
    ran: ["quick A-0-1, undo slow A-0-3", "ship A-0-4"],
  }),
  "run-late-race": runCase({
    workflow: lateRace,
    begin: asleep,
    finish: (side) => side.returns(["first", SHIPPED], "runNow"),
    ran: ["first A-0-0, second A-0-1, charge A-0-2", "ship A-0-4"],
    ranSince05: [LOSER_UNDONE, "ship A-0-5"],
  }),
  "run-late-race-cancelled": runCase({
    workflow: lateRace,
    begin: asleep,
    finish: (side) => side.act("cancel", "cancelled"),
    ran: [
      "first A-0-0, second A-0-1, charge A-0-2",
      "undo charge A-0-4, undo second A-0-5, undo first A-0-6",
    ],
    ranSince05: [LOSER_UNDONE, "undo charge A-0-5, undo first A-0-6"],
  }),
  "run-schema": runCase({
    schema: v.object({
      cents: v.pipe(
        v.number(),
        v.transform((euros) => euros * 100),
      ),
      at: v.pipe(
        v.number(),
        v.transform((ms) => new Date(ms)),
      ),
      shop: v.pipe(
        v.string(),
        v.transform((url) => new URL(url)),
      ),
      count: v.optional(v.number(), 1),
    }),
    async workflow(run, side) {
      await order(run, side);
      await run.sleep("deliver", "1d");
      const { shop, ...rest } = run.body as { shop: URL };
      return [shop.host, rest];
    },
    begin: (side) => side.start("sleeping", { cents: 3, at: 5, shop: "https://example.com" }),
    async finish(side) {
      await side.act("runNow");
      await side.drainUntil(() => side.attempts.length > 0);
      await side.returns(["example.com", { cents: 300, at: new Date(5), count: 1 }], "runNow");
    },
    ran: ["charge A-0-0", "ship A-0-2"],
  }),
  "run-paged": runCase({
    async workflow(run, side) {
      const read = async (n: number) =>
        (await side.step(run, "read", () => `${n} ${LARGE}`, { hidden: true })) === `${n} ${LARGE}`;
      const before = [await read(1), await read(2), await side.step(run, "typed", () => TYPED)];
      await run.sleep("rest", "1d");
      return [...before, await read(3)];
    },
    async begin(side) {
      await asleep(side);
      const { saved } = (await (await side.queue.open()).find!(ID))!;
      that(saved!.length < 2 * LARGE.length, "The journal has no pages");
    },
    finish: (side) => side.returns([true, true, TYPED, true], "runNow"),
    ran: ["read A-0-0, read A-0-1, typed A-0-2", "read A-0-4"],
  }),
  // One message was received, a worker has seen the second, and none has seen the third.
  "inbox-unread": runCase({
    async workflow(run, side) {
      return [
        await run.receive("vote"),
        await order(run, side),
        await poll(run, side),
        await run.receive("vote"),
      ];
    },
    async begin(side) {
      await vote(side, "ada", { start: { body: null } });
      await vote(side, "bob");
      await side.reach("sleeping");
      await side.jobs.send(side.flow, ID, "vote", TYPED);
    },
    async finish(side) {
      for (const id of ["ada", "bob", "eve"]) await vote(side, id);
      await side.reach("sleeping");
      await side.returns(["ada", SHIPPED, ["bob", TYPED, "count"], "eve"], "runNow");
    },
    ran: ["charge A-0-1", "ship A-0-3, count A-0-6"],
  }),
  // The run has not begun.
  "inbox-early": runCase({
    workflow: poll,
    begin: (side) => vote(side, "ada", { start: { body: null } }),
    async finish(side) {
      for (const id of ["bob", "ada"]) await vote(side, id, { start: { body: null } });
      await side.returns(["ada", "bob", "count"]);
    },
    ran: ["", "count new"],
  }),
  // The run does not exist.
  "inbox-kept": runCase({
    workflow: poll,
    begin: (side) => vote(side, "ada", { keep: "1d" }),
    async finish(side) {
      await side.start("waiting");
      for (const id of ["ada", "bob"]) await vote(side, id);
      await side.returns(["ada", "bob", "count"]);
    },
    ran: ["", "count new"],
  }),
  "run-list": runCase({
    async workflow(run, side) {
      if (run.id === "sleeping") await run.sleep("pack", "1d");
      if (run.id === "failed") await side.step(run, "ship", side.flaky, ONCE);
      return run.tags;
    },
    async begin(side) {
      for (const id of ["done", "failed", "sleeping", "ready"] as const) {
        await side.jobs.enqueue(side.flow, null, { id, tags: ["all", `is:${id}`] });
        if (id !== "ready") await side.reach(id, id);
      }
      return listed(side, {});
    },
    async finish(side, left) {
      const { jobs, flow } = side;
      const finds = async (filter: ListOptions, ids: string) => {
        const found = (await listed(side, filter)).map((run) => JSON.parse(run).id);
        same(found.sort().join(" "), ids, JSON.stringify(filter));
      };
      same(await listed(side, {}), left, "the list");
      await finds({ tag: "all" }, "done failed ready sleeping");
      await finds({ tag: "is:done", since: 1 }, "done");
      await finds({ tag: "all", state: "sleeping" }, "sleeping");
      await finds({ step: "ship" }, "failed");
      await finds({ until: 1 }, "");
      same((await jobs.bulk("resume", { queue: flow, step: "ship" })).changed, 1, "resumed");
      await jobs.runNow(flow, "sleeping");
      for (const id of ["failed", "sleeping", "ready"]) await side.reach("done", id);
      for (const filter of [{}, { tag: "all", state: "done" } as const])
        await finds(filter, "done failed ready sleeping");
      await finds({ state: "failed" }, "");
      same(await jobs.result(flow, "sleeping"), ["all", "is:sleeping"], "the tags");
    },
    ran: ["ship A-0-0", "ship A-0-0"],
  }),
  "run-streamed": runCase({
    async workflow(run, side) {
      await side.step(run, "begin", () => run.write(`${LARGE} Once `));
      run.write({ page: 1 });
      run.write("upon ");
      run.progress(0.5);
      await side.step(run, "end", () => {
        run.write("a time");
        side.flaky();
      });
      return "told";
    },
    begin: (side) => side.start("retrying").then(() => side.token()),
    async finish(side, token) {
      await side.streamed(token, "data: 0.5");
      await side.returns("told", "runNow");
      const events = await side.streamed(token, '"told"');
      const parts = [...events.matchAll(/event: (?:text|reset|value)\n(?:id: .*\n)?data: "?(.*?)"?\n/g)];
      const text = parts.map(([, data]) => data).join("");
      same(text.replace(LARGE, "…"), '… Once {"page":1}upon a time', "the stream");
    },
    ran: ["begin A-0-0, end A-0-1", "end#2 A-0-1"],
  }),
};
