/** Ends the backoffs of a queue, reads a test's clock, and wraps the port's `find` and `runNow`. */
import type { BrokerQueue, FindOptions } from "../../../../adapters/kit/mod.ts";
import { createJobs, queue } from "../../../../runtimes/app/mod.ts";
import { testJobs } from "../../../../runtimes/testing.ts";

const mails = queue<string>("mails");
export const jobs = createJobs({ queues: [mails.handle(() => {}, { claimAhead: false })] });

export async function retryAll(): Promise<number> {
  const { changed, isIncomplete } = await jobs.retryNow(mails);
  return isIncomplete ? changed + (await retryAll()) : changed;
}

export async function canCancel(id: string): Promise<boolean> {
  const job = await jobs.find(mails, id);
  return job !== undefined && !job.cannotCancel;
}

export async function timeOfTest(): Promise<number> {
  await using app = await testJobs(jobs);
  return app.now();
}

const NEWEST: FindOptions = { newestFirst: true, isFurther: false };

export function wrap(inner: BrokerQueue): Pick<BrokerQueue, "find" | "runNow"> {
  return {
    find: async (id, states, options = NEWEST) => inner.find?.(id, states, options),
    runNow: async (id, ifDueAt?: number) => inner.runNow?.(id, ifDueAt),
  };
}
