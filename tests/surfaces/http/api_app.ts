/**
 * An app as users create it, with calls of its HTTP API that need no socket.
 *
 * @module
 */
import { createJobs, type JobsOptions } from "../../../runtimes/app/mod.ts";

const TOKEN = "a-token-for-this-test";

/** The default broker is in memory. */
export function apiApp(options: JobsOptions) {
  const jobs = createJobs({ broker: "memory:", log() {}, ...options });
  const route = jobs.dashboard({ token: TOKEN });
  const send = (path: string, init?: RequestInit) =>
    route(new Request(`http://localhost${path}`, { ...init, headers: { authorization: `Bearer ${TOKEN}` } }));
  return {
    jobs,
    get: async (path: string) => (await send(`/v1/${path}`)).json(),
    post: async (path: string) => (await send(`/v1/${path}`, { method: "POST" })).json(),
    metrics: async () => (await send("/metrics")).text(),
    /** Runs the jobs that are due. */
    drain: () => jobs.drain({ budget: { maxWait: 0 } }),
    [Symbol.asyncDispose]: () => jobs.close(),
  };
}
