/**
 * Finds jobs in all queues: by id, and dead letters by key or error.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { ListedJob } from "../../../src/http/queues.ts";
import type { Queue } from "../api.ts";
import { call, queuePath } from "../api.ts";
import { count, counted } from "../format.ts";
import { linkTo } from "../route.ts";
import { JobLine } from "./jobs.tsx";

/** So many jobs of each queue are shown. The page of its dead letters has the others. */
const SHOWN_PER_QUEUE = 5;
/** So many dead letters of each queue are counted. */
const MOST_PER_QUEUE = 50;

interface Found {
  readonly queue: string;
  readonly jobs: readonly ListedJob[];
  /** True if more dead letters fit than are counted. */
  readonly hasMore: boolean;
}

/** Returns the jobs of a queue that fit. A queue that cannot be searched has none. */
async function findIn({ queue, sizes }: Queue, text: string, signal: AbortSignal): Promise<Found> {
  const none = () => undefined;
  const parameters = new URLSearchParams({ search: text, limit: String(MOST_PER_QUEUE + 1), newest: "true" });
  const [job, dead] = await Promise.all([
    call<ListedJob>("GET", queuePath(queue, "jobs", text), undefined, signal).catch(none),
    sizes?.dead === 0
      ? undefined
      : call<{ jobs: readonly ListedJob[] }>(
          "GET",
          `${queuePath(queue, "dead")}?${parameters}`,
          undefined,
          signal,
        ).catch(none),
  ]);
  const letters = dead?.jobs ?? [];
  const isListed = letters.some(({ id, state }) => id === job?.id && state === job.state);
  const jobs = [...(job === undefined || isListed ? [] : [job]), ...letters.slice(0, MOST_PER_QUEUE)];
  return { queue, jobs, hasMore: letters.length > MOST_PER_QUEUE };
}

export interface FindPageProps {
  readonly queues: readonly Queue[];
  readonly text: string;
}

export function FindPage({ queues, text }: FindPageProps): JSX.Element {
  const [found, setFound] = useState<readonly Found[]>();
  // A new size of a queue starts no new search.
  useEffect(() => {
    const ending = new AbortController();
    setFound(undefined);
    const search = async () => {
      const all = await Promise.all(queues.map((queue) => findIn(queue, text, ending.signal)));
      if (!ending.signal.aborted) setFound(all.filter(({ jobs }) => jobs.length > 0));
    };
    void search();
    return () => ending.abort();
  }, [text]);
  const many = found?.reduce((sum, { jobs }) => sum + jobs.length, 0) ?? 0;
  const hasMore = found?.some((one) => one.hasMore) === true;
  return (
    <>
      <h1 tabIndex={-1}>
        {found === undefined
          ? "Searching…"
          : many === 0
            ? "Nothing found"
            : `Found ${hasMore ? "more than " : ""}${counted(many, "job")}`}
      </h1>
      <p class="intro">
        Jobs with the id “{text}”, and dead letters with this text in their id, key or error.
      </p>
      {found?.map(({ queue, jobs, hasMore }) => (
        <section key={queue} class="found">
          <h2>
            <a href={linkTo(["queues", queue])}>{queue}</a>
          </h2>
          <ul class="jobs">
            {jobs.slice(0, SHOWN_PER_QUEUE).map((job, i) => (
              <li key={`${job.id} ${i}`}>
                <JobLine queue={queue} job={job} />
              </li>
            ))}
          </ul>
          {jobs.length > SHOWN_PER_QUEUE && (
            <a class="rest" href={linkTo(["queues", queue, "dead"], text)}>
              Show {hasMore ? `more than ${count(MOST_PER_QUEUE)}` : `all ${count(jobs.length)}`} in {queue}
            </a>
          )}
        </section>
      ))}
    </>
  );
}
