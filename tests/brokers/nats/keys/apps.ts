/**
 * Apps on a test's server.
 *
 * @module
 */
import { createJobs, type JobsOptions, queue } from "../../../../runtimes/app/mod.ts";
import type { Broker } from "../../../../src/broker.ts";
import { eventually } from "../../../support/eventually.ts";

export type App = ReturnType<typeof createJobs>;

export function appOn(broker: Broker, ...queues: NonNullable<JobsOptions["queues"]>): App {
  return createJobs({ broker: () => broker, ...(queues.length > 0 && { queues }), grace: 0, log() {} });
}

/** Repeats a call that the broker fails. A short lease leaves a request little time on a busy machine. */
export async function insist<T>(call: () => Promise<T>): Promise<T> {
  for (let left = 100; ; left -= 1) {
    try {
      return await call();
    } catch (error) {
      // The error may be of an earlier release. An enqueue has the broker's error as its cause.
      if (![error, error?.cause].some((one) => one?.verb) || left === 0) throw error;
      await Bun.sleep(50);
    }
  }
}

export function untilEmpty(app: App, name: string) {
  return eventually(
    () => insist(() => app.counts(queue(name))),
    ({ ready, delayed, running }) => ready + delayed + running === 0,
  );
}
