/**
 * Fails a test in which a run is blocked, or makes a call too late.
 *
 * @module
 */
import type { WorkerDefinition } from "../../src/define/worker.ts";
import type { Platform } from "../../src/platform.ts";
import type { JobDetails } from "../../src/producer/single_jobs.ts";
import { sleep } from "../../src/util/async.ts";

/** The line that the engine logs. Its delivery may be over by then, so the store knows nothing of the call. */
const LATE = "A call came too late, and did nothing";
/** How long the error of a blocked run waits for a late call, to name it, in milliseconds. */
const NAME_WITHIN_MS = 250;

export class BrokenRules {
  readonly #platform: Platform;
  readonly #hasLateCall = new AbortController();

  constructor(platform: Platform) {
    this.#platform = platform;
  }

  /** Returns the worker with a log that notes late calls. Its own log still gets all lines. */
  watching(worker: WorkerDefinition): WorkerDefinition {
    return {
      ...worker,
      log: (level, message, fields) => {
        const { job, queue, reason } = fields;
        if (message === LATE)
          this.#hasLateCall.abort(new Error(`Run ${job} of queue ${queue} has broken a rule. ${reason}`));
        return worker.log?.(level, message, fields);
      },
    };
  }

  assertNoLateCall(): void {
    this.#hasLateCall.signal.throwIfAborted();
  }

  /** Also throws if this job is a blocked run. */
  async assertNone(job: JobDetails | undefined): Promise<void> {
    const isBlocked = job?.run?.status === "blocked";
    if (isBlocked) await sleep(this.#platform, NAME_WITHIN_MS, this.#hasLateCall.signal);
    this.assertNoLateCall();
    if (isBlocked) throw new Error(`Run ${job.id} of queue ${job.queue} is blocked. ${job.run?.reason}`);
  }
}
