/**
 * The runs of all workflows, newest first, with their failures grouped by step and error.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { describeNotUndone } from "../../../../define/failed_job.ts";
import type { ListedRun, RunFilter, RunPage } from "../../../../job/list/types.ts";
import { type FAILING, groupFailures, hasEnded, isWaiting } from "../../../../job/list/types.ts";
import { useCanChange, useIsFullBroker } from "../access.ts";
import { usePolled } from "../api.ts";
import { clock, count, duration, firstLine, fromNow, isoTime, visible, withoutName } from "../format.ts";
import { BulkActions } from "../parts/bulk.tsx";
import { RunFilterFields } from "../parts/run_filter.tsx";
import { StatusChip, Tags } from "../parts/status.tsx";
import { linkTo } from "../route.ts";
import { filterOf, linkToRuns, RUNS_PER_PAGE, readRuns, runsPath } from "../run_list.ts";

const PAGE_RUNS = 50;
/** A page costs about two requests to the broker for each workflow. */
const LIST_POLL_MS = 10_000;
const FAILURES_POLL_MS = 30_000;

interface RunsPageProps {
  readonly query: URLSearchParams;
  readonly queues: readonly string[];
}

export function RunsPage({ query, queues }: RunsPageProps): JSX.Element {
  const filter = filterOf(query);
  const cursor = query.get("cursor") ?? undefined;
  const isFiltered = Object.keys(filter).length > 0;
  const { data, error } = usePolled(runsPath(filter, PAGE_RUNS, cursor), LIST_POLL_MS, readRuns);
  const stuck = [useStuck(filter, "failed"), useStuck(filter, "blocked"), useStuck(filter, "retrying")];
  const whole = [cursor ? undefined : data, ...(filter.state ? stuck : [])].find(
    (page) => page && !page.cursor,
  );
  const canChange = useCanChange();
  const isFullBroker = useIsFullBroker();
  if (!isFullBroker)
    return (
      <>
        <h1 tabIndex={-1}>Runs</h1>
        <p class="empty">This broker has no workflows.</p>
      </>
    );
  return (
    <>
      <header class="head">
        <h1 tabIndex={-1}>Runs</h1>
        {isFiltered && <a href={linkToRuns({})}>Clear the filter</a>}
        {isFiltered && canChange && <BulkActions filter={filter} runs={data ? whole?.runs : []} />}
      </header>
      <RunFilterFields filter={filter} queues={queues} />
      {error === undefined ? (
        <Failures filter={filter} pages={stuck} />
      ) : error.status === 501 && filter.queue !== undefined ? (
        <p class="empty">
          {filter.queue} has a plain handler, so it has no runs.{" "}
          <a href={linkTo(["queues", filter.queue])}>See its jobs</a>
        </p>
      ) : (
        <p class="empty error" role="alert">
          {error.message}
        </p>
      )}
      {data?.runs.length === 0 && (
        <p class="empty">
          {cursor
            ? "There are no older runs."
            : isFiltered
              ? "No run matches the filter. Its texts must be equal to a whole tag, key, step or error."
              : "No workflow has a run yet."}
        </p>
      )}
      {filter.step !== undefined && filter.state === undefined && (
        <p class="intro">
          Healthy runs are left out. Show those that{" "}
          <a href={linkToRuns({ ...filter, state: "waiting" })}>wait</a> or{" "}
          <a href={linkToRuns({ ...filter, state: "sleeping" })}>sleep</a> at this call.
        </p>
      )}
      <RunList runs={data?.runs ?? []} filter={filter} />
      <p class="pages">
        {cursor && <a href={linkToRuns(filter)}>Newest runs</a>}
        {data?.cursor && (
          <a href={linkToRuns(filter, data.cursor)} onClick={() => scrollTo(0, 0)}>
            Older runs
          </a>
        )}
      </p>
    </>
  );
}

/** How many groups are shown at first. */
const FIRST_GROUPS = 5;

function useStuck(filter: RunFilter, state: (typeof FAILING)[number]) {
  const isWanted = (filter.state ?? state) === state;
  const path = runsPath({ ...filter, state }, RUNS_PER_PAGE);
  const { data } = usePolled(isWanted ? path : undefined, FAILURES_POLL_MS, readRuns);
  return isWanted ? data : undefined;
}

interface FailuresProps {
  readonly filter: RunFilter;
  readonly pages: readonly (RunPage | undefined)[];
}

function Failures({ filter, pages }: FailuresProps) {
  const [isWhole, setWhole] = useState(false);
  const groups = groupFailures(pages.flatMap((page) => page?.runs ?? []));
  if (groups.length === 0) return null;
  return (
    <section class="failures" aria-label="Failures by step and error">
      <ul>
        {groups.slice(0, isWhole ? undefined : FIRST_GROUPS).map(({ count: many, ...group }) => (
          <li key={JSON.stringify(group)}>
            <a href={linkToRuns({ ...filter, ...group })}>
              <strong class={group.state}>
                {count(many)} {group.state}
              </strong>
              <span>
                {group.queue}
                {group.step !== undefined && <b> › {firstLine(group.step)}</b>}
              </span>
              <span>{firstLine(withoutName(group.error))}</span>
            </a>
          </li>
        ))}
      </ul>
      {groups.length > FIRST_GROUPS && (
        <button type="button" class="quiet" aria-expanded={isWhole} onClick={() => setWhole(!isWhole)}>
          {isWhole ? "Show fewer" : `${count(groups.length - FIRST_GROUPS)} more`}
        </button>
      )}
      {pages.some((page) => page?.cursor) && (
        <p class="intro">Counted over the newest {count(RUNS_PER_PAGE)} runs of each state.</p>
      )}
    </section>
  );
}

/** A row shows this many characters of a key, so that it leaves room for the error. */
const MAX_KEY_LENGTH = 24;

interface RunListProps {
  readonly runs: readonly ListedRun[];
  /** The filter that has found them. A click on a key narrows it. */
  readonly filter?: RunFilter;
}

export function RunList({ runs, filter }: RunListProps): JSX.Element {
  return (
    <ul class="runs">
      {runs.map(({ queue, id, state, enqueuedAt, changedAt, tags, key, step, error, notUndone }) => (
        <li key={`${queue} ${id}`}>
          <StatusChip status={state} />
          <div>
            <a class="row" href={linkTo(["runs", queue, id])}>
              <b>{queue}</b> <code>{visible(id)}</code>
            </a>
            {(step ?? error) !== undefined && (
              <p>
                {step !== undefined &&
                  (isWaiting(state) ? (
                    <span class="tags">
                      <a href={linkToRuns({ queue, ...filter, state, step })}>at {firstLine(step)}</a>
                    </span>
                  ) : (
                    <b>{firstLine(step)} </b>
                  ))}
                {firstLine(withoutName(error ?? ""))}
              </p>
            )}
            {notUndone && <p>Not undone: {firstLine(describeNotUndone(notUndone))}</p>}
          </div>
          <p>
            {key !== undefined && (
              <span class="tags">
                <a href={linkToRuns({ queue, state, ...filter, key })} title={visible(key)}>
                  key {firstLine(key, MAX_KEY_LENGTH)}
                </a>
              </span>
            )}{" "}
            <Tags tags={tags} />
          </p>
          <time dateTime={isoTime(enqueuedAt)} title={clock(enqueuedAt)}>
            {fromNow(enqueuedAt)}
            {hasEnded(state) && <small>took {duration(changedAt - enqueuedAt)}</small>}
          </time>
        </li>
      ))}
    </ul>
  );
}
