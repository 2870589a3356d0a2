/**
 * Warns if a lack of connections has ended a request. Its own error would blame the service.
 *
 * @module
 */
import type { AbortedRequest } from "../../loop/budget/connections.ts";
import { ignoreRejection } from "../../util/async.ts";
import type { WorkerLoopDeps } from "../queue_setup.ts";
import type { WorkerLoop } from "../worker_loop.ts";
import { objectsOption } from "./objects_option.ts";

const LEFT_BEHIND =
  "A request outlived its job and had no response after 30 s. Eddy aborted it, because all connections were " +
  "taken and other jobs could not send. Await each request in the handler, and give it a timeout";

/** Logs each kind of abort once for each queue of the drain. */
export function warnOfAborts({ budget, queues, log }: WorkerLoopDeps, { state }: WorkerLoop): void {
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
