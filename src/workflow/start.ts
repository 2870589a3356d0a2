/**
 * Starts a workflow's function: for a worker, or only to see whether it fits a journal.
 *
 * @module
 */
import type { Delivery, RawBody } from "../broker.ts";
import { readBody } from "../define/body.ts";
import { decodeValue } from "../define/values.ts";
import type { Workflow } from "../define/workflow.ts";
import type { Platform } from "../platform.ts";
import type { Journal } from "./journal/journal.ts";
import type { Replay } from "./replay.ts";
import { createRun, type RunFields, type RunHost } from "./run.ts";

/** Resolves when the function has repeated the journal, and has run on as far as it can. */
export async function startFunction(
  workflow: Workflow,
  journal: Journal,
  replay: Replay,
  job: Omit<RunFields, "body"> & { readonly delivery: Pick<Delivery, "body"> },
  host: RunHost,
  isFirstTime: boolean,
): Promise<void> {
  const { id, queue, key, tags, headers, enqueuedAt, group, delivery } = job;
  const raw = journal.body === undefined ? delivery.body : (decodeValue(journal.body) as RawBody);
  const read = await readBody(host.queue, raw);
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

/** Returns a function that resolves in a later turn of the event loop. */
export function quietOn(platform: Pick<Platform, "setTimer" | "defer">): () => Promise<void> {
  return () =>
    new Promise((resolve) => {
      if (platform.defer) platform.defer(resolve);
      else platform.setTimer(0, resolve);
    });
}
