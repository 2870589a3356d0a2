import type { Workflow } from "../define/workflow.ts";
import { bodyOf, type JobBody } from "./body.ts";
import type { Journal } from "./journal/journal.ts";
import type { Replay } from "./replay.ts";
import { createRun, type RunFields, type RunHost } from "./run.ts";

/** Resolves when the function has repeated the journal, and has run on as far as it can. */
export async function startFunction(
  workflow: Workflow,
  journal: Journal,
  replay: Replay,
  job: Omit<RunFields, "body"> & JobBody,
  host: RunHost,
  isFirstTime: boolean,
): Promise<void> {
  const { id, queue, key, tags, headers, enqueuedAt, group } = job;
  const read = await bodyOf(host.queue, job, journal, host.now());
  if (read.fault !== undefined) {
    replay.blocked = `${read.fault.reason}. The run has begun, so its queue's schema must still accept that body`;
    return;
  }
  const run = createRun(
    { id, queue, body: read.value, key, tags, headers, enqueuedAt, group },
    workflow,
    replay,
    host,
  );
  await replay.start(() => workflow.fn(run), isFirstTime);
}
