/**
 * Sends signals to jobs, and messages to runs.
 *
 * @module
 */

import type { Context } from "hono";
import { Hono } from "hono/tiny";
import * as v from "valibot";
import { isJobId, MOST_SIGNALS_LENGTH } from "../../broker.ts";
import { byteLength } from "../../define/body.ts";
import { InvalidOptionError, isEddyError, TooLargeError, UnknownJobError } from "../../errors.ts";
import { assertFull } from "../../job/broker_kinds.ts";
import { JOB_OPTIONS } from "../../job/enqueue/new_jobs.ts";
import { MAX_SIGNAL_LENGTH } from "../../job/waits/signal.ts";
import { storedId } from "../../names.ts";
import { assertTakesMessages } from "../../producer/refusals.ts";
import { duration } from "../../util/duration.ts";
import { idFromSegment } from "../../util/id_paths.ts";
import { flag } from "../../util/validate.ts";
import { signalJob } from "../../workflow/send_signal.ts";
import { callersTarget, forCaller } from "../customers.ts";
import {
  assertNoParameters,
  CHANGE_METHODS,
  jsonOptionsOf,
  Refusal,
  readLimited,
  refuseOption,
  refuseOtherMethods,
} from "../request.ts";
import { timedOptions } from "../times.ts";
import { storedBodyOf } from "./batch.ts";
import type { EnqueueRouteOptions } from "./enqueue.ts";
import { idOf } from "./jobs.ts";

/** A sender may write each character as an escape of six bytes. */
const MAX_BYTES = 6 * MAX_SIGNAL_LENGTH;

const { id: MESSAGE_ID, unique: _, maxDelay: _maxDelay, ...START } = JOB_OPTIONS;
export const MESSAGE_OPTIONS = timedOptions({
  value: v.optional(v.unknown()),
  id: MESSAGE_ID,
  start: v.optional(timedOptions({ body: v.unknown(), again: v.optional(flag), ...START })),
  keep: v.optional(duration(1)),
});

/** Returns the routes for signals and messages. */
export function signalRoutes({
  registry,
  producer,
  maxBodyBytes,
}: Pick<EnqueueRouteOptions, "registry" | "producer" | "maxBodyBytes">): Hono {
  const routes = new Hono();
  const route = (
    kind: "signal" | "message",
    send: (c: Context, queue: string, id: string, name: string) => Promise<string>,
  ): void => {
    const path = `/queues/:queue/jobs/:id/${kind}s/:${kind}`;
    routes.post(path, async (c) => {
      assertNoParameters(c, "Send the value as JSON in the body");
      const [queue, id] = [c.req.param("queue") ?? "", idOf(c)];
      const name = idFromSegment(c.req.param(kind) ?? "");
      if (!isJobId(storedId(name))) {
        const message = `Invalid ${kind} name: expected a short text without control characters`;
        throw new Refusal(400, "invalid-option", message);
      }
      return c.json({ queue, id, [kind]: name, outcome: await send(c, queue, id, name) });
    });
    refuseOtherMethods(routes, path, CHANGE_METHODS);
  };
  route("signal", async (c, _, id, name) => {
    const value = await readValue(c.req.raw);
    const target = await callersTarget(c, registry);
    assertFull(target, "signals");
    return signalJob(target, id, name, value).catch(refuse);
  });
  route("message", async (c, queue, id, name) => {
    const { value, ...given } = await jsonOptionsOf(c.req.raw, MESSAGE_OPTIONS, MAX_BYTES + maxBodyBytes);
    assertTakesMessages(await registry.target(queue), id);
    if (given.start && byteLength(storedBodyOf(registry.define(queue), 0, given.start.body)) > maxBodyBytes)
      throw new TooLargeError(`The body is larger than ${maxBodyBytes} bytes`);
    return producer.send(forCaller(c, await registry.find(queue)), id, name, value, given).catch((error) => {
      if (!isEddyError(error)) throw error;
      // A refusal must not quote the id or the name.
      error.message = error.message.replace(`message "${name}" to run ${id}`, "the message");
      if (!(error instanceof UnknownJobError)) return refuseOption(error);
      throw new Refusal(404, error.code, error.message.replace(`"${id}"`, "with this id"));
    });
  });
  return routes;
}

/** Returns undefined for an empty body. */
async function readValue(request: Request): Promise<unknown> {
  const bytes = await readLimited(request, MAX_BYTES).catch(refuse);
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(bytes);
    return text.trim() === "" ? undefined : JSON.parse(text);
  } catch {
    throw new Refusal(
      400,
      "malformed-json",
      "The signal's value is not valid JSON. Put a text in double quotes",
    );
  }
}

/** The errors of `signalJob` quote the id and the name, which a refusal must not. */
function refuse(error: unknown): never {
  if (error instanceof UnknownJobError) {
    const message =
      "The queue has no job with this id. It has ended or was not enqueued yet, so the signal was not kept";
    throw new Refusal(404, "unknown-job", message);
  }
  if (error instanceof TooLargeError || (error instanceof Refusal && error.status === 413)) {
    const message = `The signal is too large. A value may have ${MAX_SIGNAL_LENGTH} characters of JSON, and all signals of a job ${MOST_SIGNALS_LENGTH}. Store the data elsewhere and send a reference to it`;
    throw new Refusal(413, "too-large", message);
  }
  if (error instanceof InvalidOptionError)
    throw new Refusal(400, "malformed-json", "The signal's value is nested too deeply");
  throw error;
}
