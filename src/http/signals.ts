/**
 * Sends signals to jobs.
 *
 * @module
 */
import { Hono } from "hono/tiny";
import { MOST_SIGNALS_LENGTH } from "../broker.ts";
import { InvalidOptionError, TooLargeError, UnknownJobError } from "../errors.ts";
import { isJobId, storedId } from "../names.ts";
import { idFromSegment } from "../util/id_paths.ts";
import { MOST_SIGNAL_LENGTH } from "../waits/signal.ts";
import { signalJob } from "../workflow/control.ts";
import { idOf } from "./jobs.ts";
import { supported } from "./queues.ts";
import type { QueueRegistry } from "./registry.ts";
import { assertNoParameters, CHANGE, Refusal, readLimited, refuseOtherMethods } from "./request.ts";

/** A sender may write each character as an escape of six bytes. */
const MOST_BYTES = 6 * MOST_SIGNAL_LENGTH;

/** Returns the route for signals. */
export function signalRoute(registry: QueueRegistry): Hono {
  const routes = new Hono();
  const path = "/queues/:queue/jobs/:id/signals/:signal";
  routes.post(path, async (c) => {
    assertNoParameters(c, "Send the value as JSON in the body");
    const id = idOf(c);
    const signal = idFromSegment(c.req.param("signal"));
    if (!isJobId(storedId(signal))) {
      const message = "Invalid signal name: expected a short text without control characters";
      throw new Refusal(400, "invalid-option", message);
    }
    const value = await readValue(c.req.raw);
    const target = await registry.target(c.req.param("queue"));
    const { queue } = target;
    supported(queue, "signals", queue.signal);
    const outcome = await signalJob(target, id, signal, value).catch(refuse);
    return c.json({ queue: queue.name, id, signal, outcome });
  });
  refuseOtherMethods(routes, path, CHANGE);
  return routes;
}

/** Returns undefined for an empty body. */
async function readValue(request: Request): Promise<unknown> {
  const bytes = await readLimited(request, MOST_BYTES).catch(refuse);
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
    const message = `The signal is too large. A value may have ${MOST_SIGNAL_LENGTH} characters of JSON, and all signals of a job ${MOST_SIGNALS_LENGTH}. Store the data elsewhere and send a reference to it`;
    throw new Refusal(413, "too-large", message);
  }
  if (error instanceof InvalidOptionError)
    throw new Refusal(400, "malformed-json", "The signal's value is nested too deeply");
  throw error;
}
