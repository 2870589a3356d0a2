/**
 * Finds runs by tag and key, and the jobs of all queues and states by id, key or error.
 *
 * @module
 */

import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import type { JobState } from "../../../../broker.ts";
import type { JobEnd } from "../../../../errors.ts";
import type { ListedJob } from "../../../../producer/shown_job.ts";
import { usersSearchFor } from "../../../../util/search.ts";
import { useCanChange } from "../access.ts";
import { call, type JobListing, type Queue, queuePath, recordedEndIn, usePolled } from "../api.ts";
import { clock, count, counted, fromNow, isoTime, visible } from "../format.ts";
import { jobsPath } from "../job_filter.ts";
import { KeyLinks } from "../parts/key_links.tsx";
import { linkTo, queryOf } from "../route.ts";
import { linkToRuns, RUNS_PER_PAGE, readRuns, runsPath } from "../run_list.ts";
import { JobLine, STATE_NAMES } from "./job_list.tsx";
import { RunList } from "./run_list.tsx";

/** How many results of each group are shown. A link leads to the others. */
const SHOWN = 5;
/** The most results of each group that are counted. */
const MOST = 50;

interface Found extends JobListing {
  readonly queue: string;
  readonly state: JobState;
  /** Why these jobs could not be searched. */
  readonly error?: string | undefined;
}

interface InQueue {
  readonly queue: string;
  readonly byState: readonly Found[];
  /** Set if the job with the whole text as its id was cancelled or has expired. */
  readonly end: JobEnd | undefined;
}

/** Returns the jobs of a queue that fit. */
async function findIn(
  { queue }: Queue,
  search: string,
  bodyStart: boolean,
  signal: AbortSignal,
): Promise<InQueue> {
  const get = <T,>(path: string) => call<T>("GET", path, undefined, signal);
  const lookup = get<ListedJob>(queuePath(queue, "jobs", search) + queryOf({ bodyStart: String(bodyStart) }));
  const byId = lookup.catch(() => undefined);
  const inState = async (state: JobState): Promise<Found> => {
    const path = jobsPath(queue, state, { search }, MOST + 1, bodyStart);
    const {
      jobs = [],
      isPartial,
      error,
    }: Partial<Found> = await get<Found>(path).catch(({ message }) => ({ error: message }));
    const job = await byId;
    const isMissing = job?.state === state && jobs.every(({ id }) => id !== job.id);
    const all = isMissing ? [job, ...jobs] : jobs;
    return { queue, state, isPartial, error, jobs: withFirst(all, ({ id }) => id === search) };
  };
  const byState = await Promise.all((Object.keys(STATE_NAMES) as JobState[]).map(inState));
  return { queue, byState, end: await lookup.then(() => undefined, recordedEndIn) };
}

function withFirst<T>(all: readonly T[], isFirst: (one: T) => boolean): T[] {
  return all.toSorted((a, b) => Number(isFirst(b)) - Number(isFirst(a)));
}

/** Counts the members of some groups: `7 jobs`, `more than 50 runs`. */
function howMany(groups: readonly (readonly unknown[])[], noun: string): string[] {
  const many = groups.reduce((sum, { length }) => sum + Math.min(MOST, length), 0);
  const hasMore = groups.some(({ length }) => length > MOST);
  return many === 0 ? [] : [`${hasMore ? "more than " : ""}${counted(many, noun)}`];
}

interface FindPageProps {
  readonly queues: readonly Queue[];
  readonly text: string;
}

export function FindPage({ queues, text }: FindPageProps): JSX.Element {
  const tag = usePolled(runsPath({ tag: text }, MOST + 1), Infinity, readRuns);
  const key = usePolled(runsPath({ key: text }, MOST + 1), Infinity, readRuns);
  // Failed and retrying runs are found as jobs. Only the list of runs says why one is blocked.
  const blocked = usePolled(runsPath({ state: "blocked" }, RUNS_PER_PAGE), Infinity, readRuns);
  const lists = [tag, key, blocked];
  const failing = (blocked.data?.runs ?? []).filter(({ error }) => usersSearchFor(text)({ error }));
  const runs = { tag: tag.data?.runs ?? [], key: key.data?.runs ?? [] };
  const bodyStart = useCanChange();
  // `queues` is no dependency. Otherwise each change of a queue's size would start a new search.
  const search = useMemo(
    () => (_: string, signal: AbortSignal) =>
      Promise.all(queues.map((queue) => findIn(queue, text, bodyStart, signal))),
    [bodyStart],
  );
  const inQueues = usePolled("search", Infinity, search).data;
  const all = inQueues?.flatMap(({ byState }) => byState);
  const ended = (inQueues ?? []).flatMap(({ queue, end }) => (end ? { queue, end } : []));
  const isRun = (queue: string, job: ListedJob) =>
    job.key === text && runs.key.some((run) => run.queue === queue);
  const found = withFirst(all ?? [], ({ jobs }) => jobs[0]?.id === text)
    .map((one) => ({ ...one, jobs: one.jobs.filter((job) => !isRun(one.queue, job)) }))
    .filter(({ jobs }) => jobs.length > 0);
  const counts = [
    ...howMany([runs.tag, runs.key, failing], "run"),
    ...howMany([ended, ...found.map(({ jobs }) => jobs)], "job"),
  ];
  const isSearching = all === undefined || lists.some(({ data, error }) => !data && !error);
  const missed = [
    ...lists.flatMap(({ error }) => (error && error.status !== 501 ? `Runs: ${error.message}` : [])),
    ...(blocked.data?.cursor ? ["The errors of older blocked runs"] : []),
    ...(all ?? []).flatMap(({ queue, isPartial }) =>
      isPartial ? `The errors behind the first 10,000 waiting or delayed jobs of ${queue}` : [],
    ),
    ...(all ?? []).flatMap(({ queue, state, error }) =>
      error ? `${STATE_NAMES[state]} jobs of ${queue}: ${error}` : [],
    ),
  ];
  return (
    <>
      <h1 tabIndex={-1}>
        {isSearching ? "Searching…" : counts.length === 0 ? "Nothing found" : `Found ${counts.join(" and ")}`}
      </h1>
      <p class="intro">
        Searched {counted(queues.length, "queue")} for runs whose whole tag or key is “{visible(text)}”, and
        for runs and jobs with this text in their id, key, error or root cause. Bodies, headers, values and
        parts of tags are not searched. A part of a generated id needs at least 8 characters. A cancelled or
        expired job is only found by its whole id.
      </p>
      {missed.length > 0 && (
        <p class="intro">Not searched: {visible([...new Set(missed)].slice(0, SHOWN).join(". "))}</p>
      )}
      {ended.map(({ queue, end }) => (
        <EndedJob key={queue} queue={queue} id={text} end={end} />
      ))}
      {failing.length > 0 && (
        <section class="found">
          <h2>Blocked runs with this error</h2>
          <RunList runs={failing.slice(0, MOST)} />
          {failing.length > MOST && (
            <a class="rest" href={linkToRuns({ state: "blocked" })}>
              These are the newest {MOST} of {count(failing.length)}. Show all blocked runs
            </a>
          )}
        </section>
      )}
      {(["tag", "key"] as const).map(
        (field) =>
          runs[field].length > 0 && (
            <section key={field} class="found">
              <h2>Runs with this {field}</h2>
              <RunList runs={runs[field].slice(0, SHOWN)} />
              <a class="rest" href={linkToRuns({ [field]: text })}>
                Show all runs with this {field}
              </a>
            </section>
          ),
      )}
      {found.map(({ queue, state, jobs }) => (
        <section key={`${queue} ${state}`} class="found">
          <h2>
            <a href={linkTo(["queues", queue])}>{queue}</a>{" "}
            <span class="none">{STATE_NAMES[state].toLowerCase()}</span>
          </h2>
          <KeyLinks {...{ queue, state, jobs }} filter={{ search: text }} hasMore={jobs.length > MOST} />
          <ul class="jobs">
            {jobs.slice(0, SHOWN).map((job, i) => (
              <li key={`${job.id} ${i}`}>
                <JobLine queue={queue} job={job} />
              </li>
            ))}
          </ul>
          <a class="rest" href={linkTo(["queues", queue, state], text)}>
            Show{" "}
            {jobs.length > MOST ? `more than ${count(MOST)}` : jobs.length > 1 ? `all ${jobs.length}` : "it"}{" "}
            in {queue}
          </a>
        </section>
      ))}
    </>
  );
}

function EndedJob({ queue, id, end }: { readonly queue: string; readonly id: string; readonly end: JobEnd }) {
  return (
    <section class="found">
      <h2>
        <a href={linkTo(["queues", queue])}>{queue}</a> <span class="none">{end.outcome}</span>
      </h2>
      <ul class="jobs">
        <li>
          <a class="job" href={linkTo(["queues", queue, "jobs", id])}>
            <span class="what">
              <code>{visible(id)}</code>
            </span>
            <span class="more">
              {end.key !== undefined && <span class="key">key {visible(end.key)}</span>}
            </span>
            <time dateTime={isoTime(end.at)} title={clock(end.at)}>
              {fromNow(end.at)}
            </time>
          </a>
        </li>
      </ul>
    </section>
  );
}
