/**
 * Drains a queue every minute, on Deno Deploy or on your machine. On Deploy, set
 * `EDDY_BROKER` to Redis or Postgres. Runs never overlap.
 *
 * ```sh
 * node_modules/.bin/deno task example:cron
 * ```
 *
 * @module
 */
import { createJobs, queue } from "eddy/app";

const SCHEDULE = "* * * * *";

const emails = queue<{ to: string }>("emails").handle((job) => job.log.info("Sending"));
const jobs = createJobs({ queues: [emails] });

const stopping = new AbortController();
const { signal } = stopping;
for (const name of ["SIGINT", "SIGTERM"] as const)
  Deno.addSignalListener(name, () => jobs.close().then(() => stopping.abort()));

// Deploy only finds crons that the top level registers unconditionally, before the server starts.
Deno.cron("drain", SCHEDULE, { signal }, jobs.scheduled);

// Deploy waits for a server before it counts the app as started.
Deno.serve(
  { signal, onListen: () => console.log(`Draining by the schedule ${SCHEDULE}`) },
  () => new Response("ok"),
);
