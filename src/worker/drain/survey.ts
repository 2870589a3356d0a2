/**
 * Asks the broker which of a worker's queues have work.
 *
 * @module
 */
import type { QueueOutlook } from "../../broker.ts";
import type { WorkerQueue } from "../../define/worker.ts";
import { withDeadline } from "../../util/async.ts";
import type { WorkerLoopDeps } from "../queue_setup.ts";

interface SurveyOptions {
  /** The queues whose rules and schedules the caller has just stored. Default none. */
  readonly setUp?: readonly WorkerQueue[];
  /** The longest wait in milliseconds, if it is shorter than the request timeout. */
  readonly withinMs?: number;
  /** True to read the first queue's note of the last drain. Default false. */
  readonly readsNote?: boolean;
  /** True if the queues are open, and would otherwise send claims. Default false. */
  readonly replacesClaim?: boolean;
}

/** Returns an outlook for each queue, or undefined if the broker cannot tell. Never rejects. */
export async function survey(
  deps: Pick<WorkerLoopDeps, "broker" | "platform" | "log" | "schedules">,
  queues: readonly WorkerQueue[],
  { setUp = [], withinMs = Number.POSITIVE_INFINITY, readsNote = false, replacesClaim }: SurveyOptions = {},
): Promise<readonly QueueOutlook[] | undefined> {
  const { broker, platform, schedules } = deps;
  if (broker.survey === undefined || queues.length === 0) return undefined;
  const timeoutMs = Math.min(withinMs, ...queues.map(({ options }) => options.settings.requestTimeoutMs));
  try {
    const asked = await Promise.all(
      queues.map(async (queue, index) => {
        const { name } = queue.handler.queue;
        const digest = (await schedules?.digestOf(name, deps)) ?? "";
        const { settings, keepDead, keepDone } = queue.options;
        const keepsEnds = keepDone !== undefined && queue.handler.workflow === undefined;
        const [isSetUp, needsDueRecord] = [setUp.includes(queue), keepDead !== undefined || keepsEnds];
        const { rules = {} } = settings;
        return {
          name,
          rules,
          digest,
          isSetUp,
          needsDueRecord,
          replacesClaim,
          readsNote: readsNote && index === 0,
        };
      }),
    );
    return await withDeadline(platform, timeoutMs, broker.name, "survey", broker.survey(asked, timeoutMs));
  } catch {
    // A survey only saves requests. Opening the queues reports what is wrong.
    return undefined;
  }
}
