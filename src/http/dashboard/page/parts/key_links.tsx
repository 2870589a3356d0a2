/**
 * Leads from the jobs that were found to those of one key. A search for `acme` also finds `acme-eu`.
 *
 * @module
 */
import type { JSX } from "preact";
import type { JobState } from "../../../../broker.ts";
import type { JobFilter } from "../../../../job/list/types.ts";
import type { ListedJob } from "../../../../producer/shown_job.ts";
import { type JobListing, usePolled } from "../api.ts";
import { visible } from "../format.ts";
import { jobsPath } from "../job_filter.ts";
import { linkTo } from "../route.ts";

const MAX_KEYS = 5;
/** The API lists so many jobs at a time. */
const MAX_JOBS = 1_000;

interface KeyLinksProps {
  readonly queue: string;
  readonly state: JobState;
  readonly filter: JobFilter;
  readonly jobs: readonly ListedJob[];
  /** True if more jobs may match than these. */
  readonly hasMore: boolean;
}

/** Offers the key that equals the search, and then the most frequent ones. */
export function KeyLinks({ queue, state, filter, jobs, hasMore }: KeyLinksProps): JSX.Element | null {
  const { search = "" } = filter;
  // One key's jobs may fill the list. So this asks for more jobs of a group, or for the key that was typed.
  let path: string | undefined;
  if (search === "") path = jobsPath(queue, state, filter, MAX_JOBS);
  else if (jobs.some(({ key }) => key?.includes(search))) path = jobsPath(queue, state, { key: search }, 1);
  const more = usePolled<JobListing>(hasMore ? path : undefined, Infinity).data?.jobs ?? [];
  const offered = [...Map.groupBy([...jobs, ...more], ({ key }) => key)]
    .sort(([a, ofA], [b, ofB]) => Number(b === search) - Number(a === search) || ofB.length - ofA.length)
    .flatMap(([key]) => key ?? [])
    .slice(0, MAX_KEYS);
  if (offered.length === 0) return null;
  return (
    <ul class="causes" aria-label={`Keys in ${queue}`}>
      {offered.map((key) => (
        <li key={key}>
          <a href={linkTo(["queues", queue, state], key === search ? { key } : { ...filter, key })}>
            Only key <b>{visible(key)}</b>
          </a>
        </li>
      ))}
    </ul>
  );
}
