/**
 * Serves single jobs' streams, and creates their tokens.
 *
 * @module
 */

import { Hono } from "hono/tiny";
import * as v from "valibot";
import { type StreamOptions, streamResponse } from "../../job/streams/response.ts";
import { type StreamSigner, streamToken } from "../../job/streams/token.ts";
import { options, whole } from "../../util/validate.ts";
import { assertLongEnough } from "../auth.ts";
import { customerOfRequest } from "../customers.ts";
import type { QueueRegistry } from "../registry.ts";
import {
  assertNoParameters,
  CHANGE_METHODS,
  jsonOptionsOf,
  parametersOf,
  refuseOtherMethods,
} from "../request.ts";
import { idOf } from "./jobs.ts";

/** The partition that `partitions.ts` has sent a request to. It is no header, which a caller could forge. */
export const partitionOf: WeakMap<Request, string> = new WeakMap();

export const STREAM_PARAMETERS = options({
  token: v.string("a stream token"),
  edits: v.optional(v.literal("1", "1, which only eddy/stream sends")),
});
export const STREAM_TOKEN = options({ expiresInMs: v.optional(whole(1, undefined, "whole milliseconds")) });

/** Returns the route for browsers. */
export function streamRoute(ports: Omit<StreamOptions, "secret">, signer: () => StreamSigner): Hono {
  const routes = new Hono();
  const respond = (request: Request) => {
    assertLongEnough(signer().secret, ports.platform, request);
    return streamResponse({ ...signer(), ...ports, partition: partitionOf.get(request) }, request);
  };
  routes.get("/stream", (c) => {
    // Without any parameter, skip this check, so that the missing token gets 401 instead of 400.
    if (c.req.url.includes("?")) parametersOf(c, STREAM_PARAMETERS);
    return respond(c.req.raw);
  });
  routes.all("/stream", (c) => respond(c.req.raw));
  return routes;
}

/** Returns the route for tokens. An unknown job gets one too, because its enqueue may be in flight. */
export function streamTokenRoute(registry: QueueRegistry, signer: () => StreamSigner): Hono {
  const routes = new Hono();
  const path = "/queues/:queue/jobs/:id/stream-token";
  routes.post(path, async (c) => {
    assertNoParameters(c, "Send options as JSON in the body");
    const queue = await registry.find(c.req.param("queue"));
    const { expiresInMs } = await jsonOptionsOf(c.req.raw, STREAM_TOKEN);
    const id = idOf(c);
    const caller = { partition: partitionOf.get(c.req.raw), customer: customerOfRequest.get(c.req.raw) };
    const token = await streamToken({ ...signer(), ...caller, broker: registry.broker }, queue, id, {
      expiresIn: expiresInMs,
    });
    return c.json({ queue: queue.name, id, token });
  });
  refuseOtherMethods(routes, path, CHANGE_METHODS);
  return routes;
}
