/**
 * The states that 0.5.0 is the first release to store. Its keys are hashes, so the numbers in `ran` only tell
 * them apart.
 *
 * @module
 */
import { same } from "../../../adapters/conformance/assert.ts";
import type { Run } from "../../../src/mod.ts";
import { DAY_MS } from "./case_queue.ts";
import type { StoredCase } from "./cases.ts";
import { ID, runCase, type Side } from "./run_case.ts";
import { asleep, decline, order, SHIPPED } from "./run_cases.ts";

/** With this value, Redis gives a journal a key of its own. */
const MEDIUM = "0".repeat(3_000);
const HEADERS = { "X-Trace-Id": "a" };
const AGAIN = { start: { body: null, again: true } };

class Price {
  readonly cents = 5;
}

async function countVote(run: Run, side: Side): Promise<unknown> {
  const vote = await run.receive("vote");
  return side.step(run, "count", () => vote);
}

export const CASES_0_5: Readonly<Record<string, StoredCase>> = {
  "capital-headers": {
    store: (queue) => queue.enqueue(1, { headers: HEADERS }),
    check: async (queue) => same((await queue.run(1))[0]?.headers, HEADERS, "headers"),
  },
  "schedule-bounds": {
    needs: ["followUps", "save"],
    async store(queue) {
      const [start, end] = [1, 2].map((days) => new Date(Date.now() + days * DAY_MS));
      await queue.schedules.set(
        queue.version.schedules!.every("trial", "2s", queue.definition, 1, { start, end }),
      );
      return [Number(start), Number(end)];
    },
    async check(queue, bounds) {
      same(await queue.run(0), [], "jobs before the start");
      const [trial] = await queue.schedules.list(queue.definition);
      same([trial?.start, trial?.end], bounds, "the start and the end");
    },
  },
  "run-medium": runCase({
    workflow: async (run, side) => [
      (await side.step(run, "read", () => `1 ${MEDIUM}`, { hidden: true })) === `1 ${MEDIUM}`,
      await order(run, side),
    ],
    begin: asleep,
    finish: (side) => side.returns([true, SHIPPED], "runNow"),
    ran: ["read A-0-0, charge A-0-1", "ship A-0-2"],
  }),
  "run-instances": runCase({
    async workflow(run, side) {
      const read = () => [new Price(), new URL("https://example.com"), /a+/g, new RangeError("Far")] as const;
      const [price, url, pattern, error] = await run.step(
        "read",
        () => (side.isRelease ? read() : decline()),
        {
          hidden: true,
        },
      );
      await order(run, side);
      return [price.cents, url.host, pattern.flags, error.name, error.message];
    },
    begin: asleep,
    finish: (side) => side.returns([5, "example.com", "g", "RangeError", "Far"], "runNow"),
    ran: ["charge A-0-0", "ship A-0-1"],
  }),
  // A `Buffer` is stored like any registered class. Workers have none by default.
  "run-buffer": {
    ...runCase({
      async workflow(run, side) {
        const bytes = await run.step("read", () => Buffer.from(side.isRelease ? "old" : "new"));
        await order(run, side);
        return bytes.toString("utf8");
      },
      begin: asleep,
      finish: (side) => side.returns("old", "runNow"),
      ran: ["charge A-0-0", "ship A-0-1"],
    }),
    except: "durable-object",
  },
  "run-not-undone": runCase({
    workflow: (run, side) => side.step(run, "charge", decline, { maxAttempts: 1, undo() {} }),
    begin: (side) => side.start("failed"),
    async finish(side) {
      const left = { step: "charge", reason: "threw" };
      same((await side.details())?.notUndone, [left], "the work");
      const { runs } = await side.jobs.list({ queue: side.flow, notUndone: true });
      same(runs[0]?.notUndone, left, "the listed work");
    },
    ran: ["charge A-0-0", ""],
  }),
  "run-child-undone": runCase({
    async workflow(run, side) {
      await run.invoke("book", side.children, null, {
        undo: (seat, step) => side.note(`undo ${seat}`, step),
      });
      await run.sleep("travel", "1d");
    },
    child: (run, side) => side.step(run, "seat"),
    begin: asleep,
    finish: (side) => side.act("cancel", "cancelled"),
    ran: ["seat B-0-0", "undo seat A-0-0"],
  }),
  "run-read-failed": runCase({
    async workflow(run, side) {
      await side.step(run, "charge");
      side.flaky();
      return side.step(run, "ship");
    },
    options: { allowReads: true },
    begin: (side) => side.start("retrying"),
    finish: (side) => side.returns("ship", "runNow"),
    ran: ["charge A-0-0", "ship A-0-1"],
  }),
  // The rate is used up, so only the cancel's urgent signal lets the run go on.
  "run-urgent": {
    ...runCase({
      workflow: order,
      options: { limits: { rate: { jobs: 1, per: DAY_MS } } },
      begin: (side) => asleep(side).then(() => side.act("cancel")),
      async finish(side) {
        same((await side.details())?.pending, "cancel", "the pending request");
        await side.reach("cancelled");
      },
      ran: ["charge A-0-0", "undo charge A-0-1"],
    }),
    needs: ["urgentSignals"],
  },
  // The second message has replaced the ended run with one that has not begun.
  "inbox-again": runCase({
    workflow: countVote,
    async begin(side) {
      await side.jobs.send(side.flow, ID, "vote", "ada", { id: "ada", ...AGAIN });
      await side.reach("done");
      await side.jobs.send(side.flow, ID, "vote", "bob", { id: "bob", ...AGAIN });
    },
    async finish(side) {
      await side.jobs.send(side.flow, ID, "vote", "ada", { id: "ada", ...AGAIN });
      await side.returns("bob");
    },
    ran: ["count A-0-0", "count B-0-0"],
  }),
  "run-pause-unseen": runCase({
    workflow: order,
    begin: (side) => asleep(side).then(() => side.act("pause")),
    async finish(side) {
      same((await side.details())?.pending, "pause", "the pending request");
      await side.reach("paused");
      await side.act("resume", "sleeping");
      await side.returns(SHIPPED, "runNow");
    },
    ran: ["charge A-0-0", "ship A-0-1"],
  }),
};
