/**
 * Ends the wait of `jobs.result` when the app closes.
 *
 * @module
 */
import type { QueueName } from "../../../src/define/enqueue_options.ts";
import { BrokerError } from "../../../src/errors.ts";
import type { Producer } from "../../../src/producer/producer.ts";
import type { ResultOptions } from "../../../src/producer/single_jobs.ts";
import type { Host } from "../host.ts";
import { isPlain } from "./arguments.ts";

/** Waits for a result. After `close` has stopped the worker, it polls once more and then gives up. */
export async function resultUntilClose(
  produce: Host["produce"],
  queue: QueueName,
  id: string,
  options: ResultOptions = {},
): Promise<unknown> {
  const stop = new AbortController();
  const { signal = stop.signal } = options ?? {};
  // Invalid options are passed on unchanged, so that the producer reports them.
  const isValid = isPlain(options) && signal instanceof AbortSignal;
  const given = isValid ? { ...options, signal: AbortSignal.any([signal, stop.signal]) } : options;
  const wait = ({ singleJobs }: Producer): Promise<unknown> =>
    singleJobs.result(queue, id, given).catch(async (error: unknown) => {
      if (!stop.signal.aborted || error !== stop.signal.reason) throw error;
      const state = (await singleJobs.find(queue, id))?.state;
      if (state === "done" || state === "dead") return singleJobs.result(queue, id, {});
      throw new BrokerError("eddy", "result", `Cannot wait for job ${id}: the jobs were closed`);
    });
  return await produce(wait, () => stop.abort());
}
