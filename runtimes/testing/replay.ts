/**
 * Replays a saved journal against today's code.
 *
 * @module
 */
import * as v from "valibot";
import type { AppContext } from "../../src/define/context.ts";
import type { QueueHandler } from "../../src/define/queue.ts";
import { misfitOf, type SavedJournal } from "../../src/workflow/check.ts";
import { testPlatform } from "./platform.ts";

const JOURNAL = v.object({
  id: v.string(),
  queue: v.string(),
  body: v.string(),
  enqueuedAt: v.number(),
  headers: v.record(v.string(), v.string()),
  entries: v.pipe(v.array(v.object({ type: v.string(), at: v.number() })), v.minLength(1)),
});

/**
 * Checks that a workflow can go on with a run. No step runs.
 *
 * @example
 * ```ts
 * await replay(orders, await readFile("order.json", "utf8"));
 * ```
 *
 * @param journal the value of `jobs.journal`, or the text that `eddy job --journal` prints.
 * @throws {Error} with the reason, if the run would be blocked or would fail.
 * @throws {TypeError} if an argument is not what it should be.
 */
export async function replay(
  workflow: QueueHandler,
  journal: unknown,
  { context }: { readonly context?: Partial<AppContext> } = {},
): Promise<void> {
  if (workflow?.workflow === undefined)
    throw new TypeError("replay needs a workflow. Pass what queue(…).workflow(…) returns");
  const saved = typeof journal === "string" ? parsed(journal) : journal;
  if (!v.is(JOURNAL, saved))
    throw new TypeError(
      "replay needs a journal. Pass what jobs.journal returns, or what eddy job --journal prints",
    );
  const { id, queue } = saved;
  if (queue !== workflow.queue.name)
    throw new TypeError(
      `The journal is of queue ${queue}, but the workflow is of queue ${workflow.queue.name}`,
    );
  const misfit = await misfitOf(
    workflow,
    saved as unknown as SavedJournal,
    testPlatform(() => 0),
    undefined,
    context && (() => context),
  );
  if (misfit === undefined) return;
  const effect = misfit.effect === "blocked" ? "be blocked" : "fail";
  throw new Error(`Run ${id} of queue ${queue} would ${effect}. ${misfit.reason}`);
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
