/**
 * Changes the job that a page shows. If that job has moved on since the click, nothing is changed.
 *
 * @module
 */
import type { JSX } from "preact";
import type { GroupRef } from "../../../../broker.ts";
import type { GroupDetails } from "../../../../job/groups/lookup.ts";
import { toBase64 } from "../../../../util/base64.ts";
import {
  ApiError,
  call,
  type Job,
  type JobWithBody,
  newRequestId,
  post,
  queuePath,
  usePolled,
} from "../api.ts";
import { count, counted, firstLine, fromNow, visible } from "../format.ts";
import { act, ask } from "../parts/dialog.tsx";
import { go, queryOf } from "../route.ts";
import { jobSteps, redriveNotice } from "./many_jobs.tsx";
import type { Step, Tally } from "./steps.ts";

/** Sends a job's only step, and throws unless that has changed the job. */
async function changeOne(step: Step): Promise<Tally> {
  const tally = await step();
  const [refused] = tally.refused;
  if (refused !== undefined) throw new ApiError(409, "refused", `The job was refused: ${refused.reason}`);
  if (tally.stale.length > 0)
    throw new ApiError(409, "stale-ref", "The job has moved on since it was shown.");
  return tally;
}

export function redrive(job: Job): Promise<void> {
  return act(async () => {
    const { changed } = await changeOne(jobSteps("redrive", job.queue, [job]));
    return redriveNotice(job.queue, changed);
  });
}

/** @param onDeleted is called before the page polls again. */
export function remove(job: Job, onDeleted: () => void): void {
  const { queue, id, ref, state } = job;
  const step = jobSteps("delete", queue, [job]);
  // A group's final job has no ref while it waits, so it is cancelled by its id.
  const isRun = async () =>
    ref === undefined
      ? (await post<{ run?: string }>(queuePath(queue, "jobs", id, "cancel"))).run !== undefined
      : (await changeOne(step)).cancelled > 0;
  ask(() => ({
    title: state === "held" ? "Stop and delete this job?" : "Delete this job?",
    text: (
      <p>
        <code>{visible(id)}</code>{" "}
        {state === "held"
          ? "is running. Its handler gets the signal to stop, and its result does not count. Work that it has done stays done."
          : `will not run${state === "dead" ? " again" : ""}.`}{" "}
        The job and its body are deleted. This cannot be undone.
      </p>
    ),
    verb: state === "held" ? "Stop and delete" : "Delete job",
    isDangerous: true,
    async run() {
      if (await isRun()) return `${id} will be cancelled`;
      onDeleted();
      return `${id} was ${state === "held" ? "cancelled" : "deleted"}`;
    },
  }));
}

/** Ends a job's delay. It asks first if that skips a sleep, or the rest of a group. */
export function runNow({ queue, id, ref, waitsFor, waitingFor = [] }: Job): void {
  const run = async () => {
    await post(queuePath(queue, "jobs", id, "run-now") + queryOf({ ref }));
    // A pause or a limit may still keep the job back. Its page says so.
    return `The delay of ${id} has ended`;
  };
  const sleeps = waitingFor.filter(({ kind }) => kind === "sleep");
  const [sleep] = sleeps;
  if (waitsFor !== undefined)
    ask(() => ({
      title: "Run this job before its group has ended?",
      text: (
        <p>
          <code>{visible(id)}</code> runs now, and not again when the group's last member ends.{" "}
          <Unfinished {...waitsFor} /> The group is dissolved, and its members go on. This cannot be undone.
        </p>
      ),
      verb: "Run early",
      isDangerous: true,
      run,
    }));
  else if (sleep !== undefined)
    ask(() => ({
      title: `Skip ${sleeps.length === 1 ? "this sleep" : counted(sleeps.length, "sleep")}?`,
      text: (
        <p>
          <code>{visible(id)}</code> sleeps at “{firstLine(sleep.name)}”
          {sleep.until !== undefined && `, and would wake ${fromNow(sleep.until)}`}.{" "}
          {sleeps.length > 1 && `It has ${counted(sleeps.length - 1, "further sleep")}. `}
          It goes on now instead. This cannot be undone.
        </p>
      ),
      verb: `Skip the sleep${sleeps.length === 1 ? "" : "s"}`,
      isDangerous: true,
      run,
    }));
  else void act(run);
}

function Unfinished({ queue, id }: GroupRef): JSX.Element | null {
  const { data } = usePolled<GroupDetails>(queuePath(queue, "groups", id), Infinity);
  if (data === undefined) return null;
  return (
    <strong>
      {count(data.unfinished)} of {counted(data.size, "member")} {data.unfinished === 1 ? "has" : "have"} not
      ended.
    </strong>
  );
}

/** Asks, then enqueues a copy of a done job and opens its page. */
export function runAgain({ queue, id, enqueuedAt }: Job): void {
  // With this id, a second try after a lost response makes no second copy.
  const requestId = newRequestId();
  ask(() => ({
    title: "Run this job again?",
    text: (
      <p>
        A copy of <code>{visible(id)}</code> is enqueued with a new id. It does all its work again.
      </p>
    ),
    verb: "Enqueue a copy",
    async run() {
      const path = `${queuePath(queue, "jobs", id)}?bodies=true`;
      const job = await call<JobWithBody>("GET", path);
      // A done job has no ref, so its enqueue time tells it from a newer job with its id.
      if (job.enqueuedAt !== enqueuedAt)
        throw new Error("A newer job has this id now, so nothing was copied.");
      // As bytes, because JSON would round the body's large numbers.
      const { key, priority, bodyBase64 = toBase64(new TextEncoder().encode(job.body)) } = job;
      const headers = Object.fromEntries(
        Object.entries(job.headers).filter(([name]) => !name.startsWith("eddy-")),
      );
      const { jobs } = await post<{ jobs: [{ id: string }] }>(queuePath(queue, "batch"), {
        requestId,
        jobs: [{ bodyBase64, key, priority, headers }],
      });
      go(["queues", queue, "jobs", jobs[0].id]);
      return `A copy of ${id} was enqueued`;
    },
  }));
}
