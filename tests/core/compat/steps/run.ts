/**
 * Runs one job to its end in a simulated world.
 *
 * @module
 */
import type { NewJob } from "../../../../src/broker.ts";
import type { HandlerOptions, Job } from "../../../../src/mod.ts";
import { World } from "../../../support/world.ts";

export const fail = (error: unknown = new Error("down")): never => {
  throw error;
};
export const failOnce = (job: Job) => job.attempt === 1 && fail();

export type Handler = (job: Job, seen: unknown[], sleep: (ms: number) => Promise<void>) => Promise<unknown>;

export async function run(handler: Handler, job: Partial<NewJob> = {}, options: HandlerOptions = {}) {
  const world = new World({ roundTripMs: 2 });
  const seen: unknown[] = [];
  await world.add(1, job);
  const sleep = (ms: number) => world.platform.sleep(ms);
  const worker = await world.start((one) => handler(one, seen, sleep), { backoff: () => 10, ...options });
  await world.untilEmpty();
  await world.platform.run(worker.stop());
  const [dead] = await world.peek("dead");
  const sent = world.broker.log.flatMap(({ settle }) => settle.map(({ verdict }) => verdict.saved ?? ""));
  return { seen, dead: dead?.error, mails: await world.peek("ready", "mails"), sent: sent.join("") };
}
