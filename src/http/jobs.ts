/**
 * Shows single jobs, cancels them, runs them now, and waits for their results.
 *
 * @module
 */

import type { Context } from "hono";
import { Hono } from "hono/tiny";
import * as v from "valibot";
import { isJobId } from "../broker.ts";
import type { Producer } from "../enqueue/producer.ts";
import { detailsOf, type JobDetails } from "../enqueue/single_jobs.ts";
import { storedId } from "../names.ts";
import { idFromSegment } from "../util/id_paths.ts";
import { options, wholeText } from "../util/validate.ts";
import { accessOf, assertFullAccess } from "./auth.ts";
import { BODIES, shownWithBody, supported } from "./queues.ts";
import type { QueueRegistry } from "./registry.ts";
import {
  assertNoParameters,
  CHANGE,
  parametersOf,
  READ,
  Refusal,
  refuseOtherMethods,
  unknownJob,
  withTextDurations,
} from "./request.ts";

export const SHOW = options({ bodies: BODIES });
/** Servers and proxies cut connections that are silent for longer, and a Worker has 50 requests. */
const MOST_WAIT_MS = 30_000;
export const RESULT = options({
  timeoutMs: v.optional(wholeText(1, MOST_WAIT_MS, "whole milliseconds"), String(MOST_WAIT_MS)),
});

export interface JobRouteOptions {
  readonly registry: QueueRegistry;
  readonly producer: Producer;
}

/** Returns the routes for single jobs. */
export function jobRoutes({ registry, producer }: JobRouteOptions): Hono {
  const routes = new Hono();
  const path = "/queues/:queue/jobs/:id";

  routes.get(path, async (c) => {
    const withBody = parametersOf(c, SHOW).bodies === "true";
    if (withBody) assertFullAccess(c);
    const job = await find(c, registry);
    return c.json(shownWithBody(accessOf(c) === "full" ? job : withoutData(job), withBody));
  });
  refuseOtherMethods(routes, path, READ);

  routes.get(`${path}/result`, async (c) => {
    assertFullAccess(c);
    const { timeoutMs } = parametersOf(c, withTextDurations(RESULT, { timeout: "timeoutMs" }));
    // Otherwise a misspelt id would wait for the whole time.
    const { queue, id } = await find(c, registry);
    const { signal } = c.req.raw;
    const definition = await registry.find(queue);
    const result = await producer.result(definition, id, { timeoutMs, signal }).catch((error) => {
      throw signal.aborted ? new Refusal(400, "cut-off", "The caller did not wait for the result") : error;
    });
    return c.json({ queue, id, result });
  });
  refuseOtherMethods(routes, `${path}/result`, READ);

  routes.post(`${path}/cancel`, (c) => change(c, registry, "cancel"));
  routes.post(`${path}/run-now`, (c) => change(c, registry, "runNow"));
  for (const verb of ["cancel", "run-now"]) refuseOtherMethods(routes, `${path}/${verb}`, CHANGE);
  return routes;
}

/** Returns a job without its result and what its handler saved. The names of steps and signals remain. */
function withoutData({ result: _result, progress: _progress, notes: _notes, ...job }: JobDetails) {
  return { ...job, steps: onlyNames(job.steps), signals: job.signals && onlyNames(job.signals) };
}

function onlyNames(values: object): Record<string, null> {
  return Object.fromEntries(Object.keys(values).map((name) => [name, null]));
}

async function find(c: Context, registry: QueueRegistry): Promise<JobDetails> {
  const queue = await registry.open(c.req.param("queue") ?? "");
  const found = await supported(queue, "looking up single jobs", queue.find)(storedId(idOf(c)));
  if (found === undefined) throw unknownJob();
  return detailsOf(queue.name, found);
}

async function change(c: Context, registry: QueueRegistry, verb: "cancel" | "runNow"): Promise<Response> {
  assertNoParameters(c);
  const queue = await registry.open(c.req.param("queue") ?? "");
  const id = idOf(c);
  const was = await supported(queue, verb, queue[verb])(storedId(id));
  if (was === undefined) throw unknownJob();
  if (was === "done") throw new Refusal(409, "job-done", "The job is done already, so nothing was changed");
  return c.json({ queue: queue.name, id, was });
}

/** Returns the id in the path, as the user gave it. */
export function idOf(c: Context): string {
  const id = idFromSegment(c.req.param("id") ?? "");
  if (isJobId(storedId(id))) return id;
  throw unknownJob();
}
