/**
 * The queue of the examples in the folders `workers_*`.
 *
 * @module
 */
import * as v from "valibot";
import { queue } from "../src/mod.ts";

const Email = v.object({ to: v.pipe(v.string(), v.email()), subject: v.string() });

export const emails = queue("emails", { body: Email }).handle(
  async (job) => {
    await send(job.body.to, job.body.subject, job.signal);
    job.log.info("E-mail sent");
  },
  { concurrency: 4 },
);

/** Replace this with a call to your mail service. */
async function send(_to: string, _subject: string, signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 20));
  signal.throwIfAborted();
}
