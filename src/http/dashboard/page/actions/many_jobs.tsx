/**
 * Deletes, redrives and retries many jobs of a queue. A question confirms a set of refs, a bound that cannot
 * grow, or no number at all.
 *
 * @module
 */
import type { JSX } from "preact";
import type { ClearedState } from "../../../../broker.ts";
import type { JobFilter, RetryFilter } from "../../../../job/list/types.ts";
import type { Redriven } from "../../../../producer/redrive.ts";
import type { ListedJob } from "../../../../producer/shown_job.ts";
import { type ApiError, get, type JobListing, MAX_LISTED, post, queuePath } from "../api.ts";
import { count, counted } from "../format.ts";
import { filterText, isNewestFirst, jobsPath } from "../job_filter.ts";
import { askMany, type Plan } from "../parts/long_action.tsx";
import { failedUntilNow } from "./failed_until_now.ts";
import { cursorSteps, type RefsReply, refSteps, type Step } from "./steps.ts";

export type JobAction = "delete" | "redrive";

type Chosen = Pick<ListedJob, "id" | "ref">;

/** Returns the steps that change these jobs, which are in the order of their queue. */
export function jobSteps(action: JobAction, queue: string, jobs: readonly Chosen[]): Step {
  const listed = jobs.map(({ id, ref }) => ({ queue, id, ref }));
  if (action === "redrive" && jobs[0]?.ref === undefined) return refSteps(listed, redriveIds);
  return refSteps(
    listed,
    (_, refs, requestId) => post(queuePath(queue, action), { refs, requestId }),
    action === "delete" ? "lastFirst" : "firstFirst",
  );
}

/** Redrives by id, for RabbitMQ, which has no refs. It has no runs either, so nothing is refused. */
async function redriveIds(queue: string, ids: readonly string[]): Promise<RefsReply> {
  const { redriven, absent } = await post<Redriven>(queuePath(queue, "redrive"), { ids }).catch(
    (error: ApiError) =>
      error.code === "no-dead-letter" ? (error.reply as Redriven) : Promise.reject(error),
  );
  return { redriven, refused: [], stale: absent, left: [] };
}

const NOUNS: Readonly<Record<ClearedState, string>> = {
  ready: "ready job",
  delayed: "waiting or delayed job",
  dead: "failed job",
  done: "done job",
};

/** The jobs that a question is about. */
interface Selection {
  readonly queue: string;
  readonly state: ClearedState;
  /** Unset for all jobs in the state. */
  readonly total?: number;
  /** Says which they are, such as `with “timeout”`. */
  readonly about?: string;
  /** A sentence about the jobs that it leaves out, or takes too. */
  readonly scope: string;
  readonly step: Step;
}

function planOf(action: JobAction, { queue, state, total, about, scope, step }: Selection): Plan {
  if (total === 0) throw new Error("There are no such jobs any more.");
  const noun = NOUNS[state];
  const what = total === undefined ? `all ${noun}s` : counted(total, noun);
  const subject: JSX.Element = (
    <>
      <strong>{total === undefined ? `All ${noun}s` : what}</strong> {about && `${about} `}
    </>
  );
  if (action === "redrive")
    return {
      ...{ total, noun, step, outcome: "redriven" },
      title: `Redrive ${what} of ${queue}?`,
      text: (
        <p>
          {subject}will be ready, and may use all attempts again. Finished steps do not run again. {scope}
        </p>
      ),
      verb: `Redrive ${total === undefined ? "all" : counted(total, "job")}`,
      notice: (changed) => redriveNotice(queue, changed),
    };
  const loss = state === "done" ? " and results" : ", and never run";
  return {
    ...{ total, noun, step, outcome: "deleted" },
    title: `Delete ${what} of ${queue}?`,
    text: (
      <p>
        {subject}will be deleted with {total === 1 ? "its body" : "their bodies"}
        {loss}. This cannot be undone. {scope}
        {total !== undefined && state !== "dead" && " Runs of a workflow are cancelled instead."}
      </p>
    ),
    verb: `Delete ${what}`,
    isDangerous: true,
    notice: (changed) => `${counted(changed, noun)} of ${queue} ${changed === 1 ? "was" : "were"} deleted`,
  };
}

export function redriveNotice(queue: string, changed: number): string {
  return `${counted(changed, "job")} of ${queue} ${changed === 1 ? "is" : "are"} ready again`;
}

/** Asks about the dead letters that a person has ticked. They come oldest first. */
export function changeChosen(action: JobAction, queue: string, jobs: readonly Chosen[]): void {
  const step = jobSteps(action, queue, jobs);
  askMany(() =>
    planOf(action, { queue, state: "dead", total: jobs.length, scope: "The others stay.", step }),
  );
}

/** Lists the jobs that fit a filter, and asks about exactly those. */
export function changeFound(action: JobAction, queue: string, state: ClearedState, filter: JobFilter): void {
  askMany(async ({ signal }) => {
    const { jobs, isPartial } = await get<JobListing>(jobsPath(queue, state, filter, MAX_LISTED), signal);
    // The question counts the keys, because a search for `acme` also finds `acme-eu`.
    const keys = new Set(jobs.flatMap(({ key }) => key ?? [])).size;
    const mayBeMore = jobs.length === MAX_LISTED || isPartial;
    return planOf(action, {
      ...{ queue, state, total: jobs.length },
      about: `${filterText(filter)}${keys > 1 ? `, of ${count(keys)} different keys,` : ""}`,
      scope: mayBeMore
        ? "More jobs may match. To take those too, repeat this afterwards."
        : "The others stay.",
      step: jobSteps(action, queue, isNewestFirst(state, filter) ? jobs.toReversed() : jobs),
    });
  });
}

/** Asks about all jobs in a state. Only dead letters get a number, because other jobs keep moving. */
export function changeAll(action: JobAction, queue: string, state: ClearedState): void {
  askMany(async ({ signal }) => {
    const bounded =
      state === "dead" && (await failedUntilNow(queue, (jobs) => jobSteps(action, queue, jobs), signal));
    if (bounded)
      return planOf(action, { queue, state, ...bounded, scope: "Jobs that fail from now on stay." });
    const step = cursorSteps(async () => {
      const changed =
        action === "redrive"
          ? (await post<Redriven>(queuePath(queue, "redrive"))).redriven
          : (await post<{ cleared: number }>(queuePath(queue, "clear"), { states: [state] })).cleared;
      return { changed, refused: [] };
    });
    return planOf(action, {
      queue,
      state,
      step,
      scope: "It also takes the jobs that come before you confirm.",
    });
  });
}

/** Asks whether to end the backoff of the jobs and steps that match. */
export function retryNow(queue: string, filter: RetryFilter): void {
  const about = filterText(filter);
  askMany(() => ({
    title: `Run ${about ? "these" : "all"} retrying jobs of ${queue} now?`,
    text: (
      <p>
        Each job and step <strong>{about}</strong>
        {filter.search && !filter.key && " in its id, key or error"} that waits for a retry becomes ready, and
        uses its next attempt. So first make sure that the cause is fixed. Limits still apply.{" "}
        {about ? "All other jobs" : "Delayed jobs and sleeping runs"} keep their times.
      </p>
    ),
    verb: "Retry now",
    noun: "retrying job",
    outcome: "made ready",
    step: cursorSteps((cursor) => post(queuePath(queue, "retry-now"), { ...filter, cursor })),
    notice: (changed) =>
      `${counted(changed, "retrying job")} of ${queue} ${changed === 1 ? "is" : "are"} ready now`,
    ifIncomplete: "There were too many jobs to check all. Press Retry now again.",
  }));
}
