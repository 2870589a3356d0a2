/**
 * Polls one job for its page. The page follows that job from state to state, and shows another job with the
 * same id only when asked.
 *
 * @module
 */
import { useCallback, useRef } from "preact/hooks";
import { type ApiError, get, type Job, ownQuery, queuePath, refresh, usePolled } from "./api.ts";
import { keepFocus } from "./busy.ts";
import { queryOf } from "./route.ts";

/** Why the job can no longer be read, as far as this page knows. */
export type End = "cancelled" | "deleted" | "gone" | "moved on";

interface Pin {
  /** The job as it was read last. */
  job?: Job;
  /** Only for the first request. */
  readonly linkedRef?: string | undefined;
  /** True if the link's ref named nothing when the page opened. */
  isLinkStale?: boolean;
  /** Set if this page has deleted the job. */
  end?: End;
}

interface PinnedJob {
  readonly job: Job | undefined;
  readonly end: End | undefined;
  readonly error: ApiError | undefined;
  /** True if the id's newest job is another one. */
  readonly hasOther: boolean;
  readonly isLinkStale: boolean;
  onDeleted(): void;
  /** Lets the next poll show the id's newest job, as after a restart. */
  unpin(): void;
  showOther(): Promise<void>;
}

export function usePinnedJob(queue: string, id: string, linkedRef: string | undefined): PinnedJob {
  const pinned = useRef<Pin>({ linkedRef });
  const read = useCallback(async (path: string, signal: AbortSignal) => {
    const pin = pinned.current;
    const job = await get<Job>(path + queryOf(pin.job ? ownQuery(pin.job) : { ref: pin.linkedRef }), signal);
    // A job gets a new ref with each state, and keeps the time of its enqueue.
    const hasOther =
      pin.end !== undefined || (pin.job !== undefined && pin.job.enqueuedAt !== job.enqueuedAt);
    pin.isLinkStale ??= job.isRefStale === true;
    if (!hasOther) pin.job = job;
    return { job: pin.job, hasOther, isLinkStale: pin.isLinkStale };
  }, []);
  const { data, error } = usePolled(queuePath(queue, "jobs", id), undefined, read);
  const isGone = data !== undefined && error?.code === "unknown-job";
  const hasOther = !isGone && data?.hasOther === true;
  const unpin = () => {
    pinned.current = {};
  };
  return {
    job: data?.job,
    end: isGone || hasOther ? (pinned.current.end ?? (isGone ? "gone" : "moved on")) : undefined,
    error,
    hasOther,
    isLinkStale: data?.isLinkStale === true,
    onDeleted() {
      pinned.current.end = data?.job?.state === "held" ? "cancelled" : "deleted";
    },
    unpin,
    showOther() {
      unpin();
      return refresh().then(keepFocus);
    },
  };
}
