/** The worker of the programs in this folder, which use the deprecated forms. */
import * as v from "valibot";
import { defineWorker, queue } from "../../../src/mod.ts";

/** The queue's name, and the schema of its jobs' bodies. */
export const emails = queue("emails", {
  body: v.object({ to: v.pipe(v.string(), v.email()), subject: v.string() }),
});

/** Replace this with a call to your mail service. */
async function send(_to: string, _subject: string, signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 20));
  signal.throwIfAborted();
}

export default defineWorker({
  queues: [
    emails.handle(
      async (job) => {
        await send(job.body.to, job.body.subject, job.signal);
        job.log.info("E-mail sent");
      },
      { concurrency: 4, maxAttempts: 5 },
    ),
  ],
});
