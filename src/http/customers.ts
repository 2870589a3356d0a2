/**
 * Serves the paths below `/for/KEY`, which act for one customer as `jobs.for(key)` does.
 *
 * @module
 */
import type { Context, Hono } from "hono";
import type { ControlTarget } from "../job/control_target.ts";
import { forCustomer } from "../job/customers.ts";
import { withoutFinalSlashes } from "./path.ts";
import type { QueueRegistry } from "./registry.ts";

/** The key of `/for/KEY`, once that is removed from the path. It is no header, which a caller could forge. */
export const customerOfRequest: WeakMap<Request, string> = new WeakMap();

/** The paths that may follow `/for/KEY`. Others would seem to cover that key, but cover all customers. */
export const FOR_A_KEY: RegExp =
  /^\/(?:health|v1\/(?:partitions|stream|queues\/[^/]+\/(?:batch|jobs|(?:jobs|groups)\/.+)))$/;

/** Returns the key that a path begins with. Undefined if it has none, or none that can be decoded. */
export function customerIn(path: string): string | undefined {
  const [, text] = /^\/for\/([^/]+)/.exec(path) ?? [];
  try {
    return text && decodeURIComponent(text);
  } catch {
    return undefined;
  }
}

/** Returns the same request to another URL, on behalf of a customer if there is one. */
export function forwarded(request: Request, url: URL, customer: string | undefined): Request {
  const { method, headers, body, signal } = request;
  const own = new Request(url, { method, headers, body, signal, duplex: "half" } as RequestInit);
  if (customer !== undefined) customerOfRequest.set(own, customer);
  return own;
}

/** Adds `/for/KEY` to an app. With partitions, `partitions.ts` has removed it from the path before. */
export function serveCustomers(app: Hono): void {
  app.all("/for/*", (c) => {
    const url = new URL(c.req.url);
    const customer = customerIn(url.pathname);
    url.pathname = url.pathname.replace(/^\/for\/[^/]+/, "");
    if (customer === undefined || !FOR_A_KEY.test(withoutFinalSlashes(url.pathname))) return c.notFound();
    return app.fetch(forwarded(c.req.raw, url, customer));
  });
}

/** Returns a queue's definition for the producer's calls in this request. */
export function forCaller<Queue>(c: Context, queue: Queue): Queue {
  return forCustomer(queue, customerOfRequest.get(c.req.raw));
}

/** Returns the queue in the request's path, without the jobs that the caller may not see. */
export function callersTarget(c: Context, registry: QueueRegistry): Promise<ControlTarget> {
  return registry.target(c.req.param("queue") ?? "", customerOfRequest.get(c.req.raw));
}
