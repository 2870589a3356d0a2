/**
 * A service in one process: its own HTTP endpoint that enqueues jobs, Eddy's API, and the worker of
 * `worker.ts`. A program for Bun and one for Deno start it.
 *
 * @module
 */
import { Hono } from "hono";
import { createApp } from "../../../src/http/mod.ts";
import {
  type Broker,
  InvalidBodyError,
  type LogSink,
  type Platform,
  Producer,
  type RunningWorker,
  startWorker,
} from "../../../src/mod.ts";
import worker, { emails } from "./worker.ts";

export interface ServiceOptions {
  readonly broker: Broker;
  readonly platform: Platform;
  readonly log: LogSink;
  /** The token that callers of Eddy's API must send. Optional if only this machine can reach the service. */
  readonly token: string | undefined;
}

export interface Service {
  readonly running: RunningWorker;
  fetch(request: Request): Response | Promise<Response>;
}

/** Starts the worker and creates the app. */
export async function startService({ broker, platform, log, token }: ServiceOptions): Promise<Service> {
  const running = await startWorker(worker, { broker, platform, log });
  const producer = new Producer({ broker, platform });
  const app = new Hono();
  app.post("/signup", async (c) => {
    // The queue's schema checks the address.
    const form: { email?: unknown } | null = await c.req.json().catch(() => null);
    const to = form?.email as string;
    // The id prevents a second e-mail when somebody presses the button twice.
    const id = `welcome:${await digestOf(JSON.stringify(to))}`;
    const sent = await producer.enqueue(emails, { to, subject: "Welcome" }, { id });
    return c.json({ queued: !sent.duplicate }, 202);
  });
  app.onError((error, c) => {
    // The message names fields of the body, but no values.
    if (error instanceof InvalidBodyError) return c.json({ error: error.message }, 422);
    log("error", "A request failed", { kind: error.name });
    return c.json({ error: "The request failed" }, 500);
  });
  const api = createApp({
    definition: worker,
    broker,
    platform,
    worker: running,
    requireToken: token !== undefined,
    ...(token === undefined ? {} : { token }),
    log,
  });
  app.route("/", api);
  return { running, fetch: (request) => app.fetch(request) };
}

/** Returns the SHA-256 of a text as hexadecimal. */
async function digestOf(text = ""): Promise<string> {
  const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text));
  return Array.from(new Uint8Array(digest), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Writes log lines as JSON. */
export const jsonLog: LogSink = (level, message, fields) => {
  console.log(JSON.stringify({ level, message, ...fields }));
};
