/**
 * Finds runs by tag and key, and the jobs of all queues and states by id, key or error.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { JobState } from "../../../../broker.ts";
import type { ListedJob } from "../../../../producer/shown_job.ts";
import { searchFor } from "../../../../util/search.ts";
import { useCanChange } from "../access.ts";
import { call, type Queue, queuePath, usePolled } from "../api.ts";
import { count, counted, visible } from "../format.ts";
import { linkTo, queryOf } from "../route.ts";
import { linkToRuns, RUNS_PER_PAGE, readRuns, runsPath } from "../run_list.ts";
import { JobLine, STATE_NAMES } from "./job_list.tsx";
import { RunList } from "./run_list.tsx";

/** So many of each group are shown. A link leads to the others. */
const SHOWN = 5;
/** So many of each group are counted. */
const MOST = 50;

interface Found {
  readonly queue: string;
  readonly state: JobState;
  readonly jobs: readonly ListedJob[];
  /** Why these jobs could not be searched. */
  readonly error?: string | undefined;
}

/** Returns the jobs of a queue that fit, by state. */
async function findIn(
  { queue, sizes }: Queue,
  search: string,
  bodyStart: string,
  signal: AbortSignal,
): Promise<Found[]> {
  const get = <T,>(path: string) => call<T>("GET", path, undefined, signal);
  const byId = get<ListedJob>(queuePath(queue, "jobs", search) + queryOf({ bodyStart })).catch(
    () => undefined,
  );
  const inState = async (state: JobState): Promise<Found> => {
    const query = queryOf({
      search,
      bodyStart,
      limit: MOST + 1,
      newest: state === "dead" ? "true" : undefined,
    });
    const isEmpty = state !== "done" && sizes?.[state] === 0;
    const { jobs = [], error }: Partial<Found> = isEmpty
      ? {}
      : await get<Found>(queuePath(queue, state) + query).catch(({ message }) => ({ error: message }));
    const job = await byId;
    const isMissing = job?.state === state && jobs.every(({ id }) => id !== job.id);
    return { queue, state, error, jobs: isMissing ? [job, ...jobs] : jobs };
  };
  return await Promise.all((Object.keys(STATE_NAMES) as JobState[]).map(inState));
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
  // Failed runs are found as dead letters. These have no error that a broker could search.
  const retrying = usePolled(runsPath({ state: "retrying" }, RUNS_PER_PAGE), Infinity, readRuns);
  const blocked = usePolled(runsPath({ state: "blocked" }, RUNS_PER_PAGE), Infinity, readRuns);
  const lists = [tag, key, retrying, blocked];
  const failing = [retrying, blocked]
    .flatMap(({ data }) => data?.runs ?? [])
    .filter(({ error }) => searchFor(text)({ error }));
  const runs = { tag: tag.data?.runs ?? [], key: key.data?.runs ?? [] };
  const [all, setAll] = useState<readonly Found[]>();
  const bodyStart = String(useCanChange());
  // A new size of a queue starts no new search.
  useEffect(() => {
    const ending = new AbortController();
    const search = async () => {
      const found = await Promise.all(queues.map((queue) => findIn(queue, text, bodyStart, ending.signal)));
      if (!ending.signal.aborted) setAll(found.flat());
    };
    void search();
    return () => ending.abort();
  }, [bodyStart]);
  const isRun = (queue: string, job: ListedJob) =>
    job.key === text && runs.key.some((run) => run.queue === queue);
  const found = (all ?? [])
    .map((one) => ({ ...one, jobs: one.jobs.filter((job) => !isRun(one.queue, job)) }))
    .filter(({ jobs }) => jobs.length > 0);
  const counts = [
    ...howMany([runs.tag, runs.key, failing], "run"),
    ...howMany(
      found.map(({ jobs }) => jobs),
      "job",
    ),
  ];
  const isSearching = all === undefined || lists.some(({ data, error }) => !data && !error);
  const missed = [
    ...lists.flatMap(({ error }) => (error && error.status !== 501 ? `Runs: ${error.message}` : [])),
    ...([retrying, blocked].some(({ data }) => data?.cursor) ? ["The errors of older runs"] : []),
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
        parts of tags are not searched.
      </p>
      {missed.length > 0 && (
        <p class="intro">Not searched: {visible([...new Set(missed)].slice(0, SHOWN).join(". "))}</p>
      )}
      {failing.length > 0 && (
        <section class="found">
          <h2>Retrying and blocked runs with this error</h2>
          <RunList runs={failing.slice(0, MOST)} />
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
          <ul class="jobs">
            {jobs.slice(0, SHOWN).map((job, i) => (
              <li key={`${job.id} ${i}`}>
                <JobLine queue={queue} job={job} />
              </li>
            ))}
          </ul>
          {jobs.length > SHOWN && (
            <a class="rest" href={linkTo(["queues", queue, state], text)}>
              Show {jobs.length > MOST ? `more than ${count(MOST)}` : `all ${count(jobs.length)}`} in {queue}
            </a>
          )}
        </section>
      ))}
    </>
  );
}
