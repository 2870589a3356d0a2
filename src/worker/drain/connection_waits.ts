/**
 * Records that a queue's jobs keep waiting for connections: in its history, or else in its note. The
 * diagnosis cannot tell that from the sizes, because such jobs count as held.
 *
 * @module
 */
import type { AbortedRequest } from "../../loop/budget/connections.ts";
import type { QueueView } from "../../loop/views.ts";
import type { CancelTimer } from "../../platform.ts";
import { ignoreRejection } from "../../util/async.ts";
import { MINUTE_MS } from "../history/entries.ts";
import type { WorkerLoopDeps } from "../queue_setup.ts";
import type { WorkerLoop } from "../worker_loop.ts";
import type { IdleQueues } from "./idle_queues.ts";
import { fromNote } from "./last_drain.ts";
import { objectsOption } from "./objects_option.ts";

const LEFT_BEHIND =
  "A request outlived its job and had no response after 30 s. Eddy aborted it, because all connections were " +
  "taken and other jobs could not send. Await each request in the handler, and give it a timeout";
const SAMPLE_MS = 1_000;
/** A burst is no shortage. Since the queue ran dry, samples with a wait must lead the others by this many. */
const LEAST_LEAD = 10;

/** Samples the open queues until the returned function is called. Records each at most once a minute. */
export function watchConnectionWaits(
  deps: WorkerLoopDeps,
  loop: WorkerLoop,
  idle: IdleQueues,
): CancelTimer | undefined {
  const { broker, platform, queues, history } = deps;
  if (platform.requestMeter === undefined) return undefined;
  warnOfAborts(deps, loop);
  if (!history) return undefined;
  const record = ({ name, options }: QueueView, connectionWaitAt: number): void => {
    const recorder = loop.recorders.find(({ queueName }) => queueName === name);
    if (recorder !== undefined) return recorder.countConnectionWait();
    // The first queue's note also tells of the last drain.
    const isFirst = name === queues[0]?.handler.queue.name;
    const note = JSON.stringify({ ...(isFirst && fromNote(idle.drainNote)), connectionWaitAt });
    if (isFirst) idle.drainNote = note;
    broker.noteDrain?.(name, note, options.settings.requestTimeoutMs).catch(() => {});
  };
  const samples = new Map<QueueView, { lead: number; recordedAt: number }>();
  const sample = (): void => {
    cancel = platform.setTimer(SAMPLE_MS, sample);
    const now = Math.round(platform.wallNow());
    for (const queue of loop.state.queues) {
      const last = samples.get(queue) ?? { lead: 0, recordedAt: -Infinity };
      const needed = neededLead(queue);
      const step = waitsForConnection(queue) ? 1 : queue.wasEmpty ? -needed : -1;
      const lead = Math.max(0, Math.min(needed, last.lead + step));
      const isDue = lead === needed && now - last.recordedAt >= MINUTE_MS;
      samples.set(queue, { lead, recordedAt: isDue ? now : last.recordedAt });
      if (isDue) record(queue, now);
    }
  };
  let cancel = platform.setTimer(SAMPLE_MS, sample);
  return () => cancel();
}

/** A rate lets a burst through in each of its periods, so the waits have to outlast one. */
function neededLead(queue: QueueView): number {
  const { rules } = queue.options.settings;
  return LEAST_LEAD + Math.max(rules?.rate?.perMs ?? 0, rules?.perKey?.rate?.perMs ?? 0) / SAMPLE_MS;
}

function waitsForConnection(queue: QueueView): boolean {
  const { waiting, claimSize, calls, options } = queue;
  // Under a rate, jobs wait at the broker. After a full claim, it probably has more.
  const mayClaimMore =
    claimSize.wasLastClaimFull && calls.size < (options.settings.rules?.running ?? Infinity);
  return queue.takesJobs && queue.lacksConnection && (waiting.length > 0 || mayClaimMore);
}

/** Warns once per queue and kind if a lack of connections ends a request, whose error blames the service. */
function warnOfAborts({ budget, queues, log }: WorkerLoopDeps, { state }: WorkerLoop): void {
  const logged = new Set<string>();
  budget?.connections.onAborted((request) => {
    const { kind, queue } = request;
    if (logged.has(`${kind} ${queue}`)) return;
    logged.add(`${kind} ${queue}`);
    const options = queues.find(({ handler }) => handler.queue.name === queue)?.options;
    const slots = options?.totalConcurrency ?? options?.concurrency ?? 1;
    const message = kind === "leftBehind" ? LEFT_BEHIND : afterWait(request, slots, budget.connections.limit);
    // A log that fails must not change the request's error.
    ignoreRejection(state.runDetached(async () => log?.("warn", message, { queue })));
  });
}

function afterWait(
  { queue, waitedMs, parallel }: AbortedRequest & { kind: "waited" },
  slots: number,
  limit: number,
): string {
  const slotsPerObject = Math.max(1, Math.floor(limit / parallel));
  const option = objectsOption(queue, Math.ceil(slots / slotsPerObject));
  const message =
    `A request waited ${Math.ceil(waitedMs)} ms for a connection, and its caller then aborted it. ` +
    "A client's own timeout includes that wait, so the service may be healthy. " +
    `With EDDY_DRAINS bound, pass \`${option}\` to createJobs`;
  if (parallel <= limit) return message;
  const why = `A job made ${parallel} requests at once, and an object has ${limit} connections`;
  return `${message}. ${why}. If that is not enough, send fewer at once or raise the client's timeout`;
}
