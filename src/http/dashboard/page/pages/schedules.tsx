/**
 * Schedules: those of one queue, or of all.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import type { ScheduleDetails } from "../../../../schedules/details.ts";
import type { SchedulePage } from "../../../monitoring/schedule_pages.ts";
import { useCanChange } from "../access.ts";
import { changeSchedule, removeSchedule } from "../actions/schedules.tsx";
import { get, queuePath, usePolled } from "../api.ts";
import { type BoardQueue, mayBeOverdue, OVERDUE_MS } from "../board.ts";
import { fromNow, isoTime, zonedTime } from "../format.ts";
import { ActionButton } from "../parts/action_button.tsx";
import { PauseChip } from "../parts/pause.tsx";
import { SearchField } from "../parts/search_field.tsx";
import { linkTo, queryOf, replaceSearch, useRoute } from "../route.ts";

export function SchedulesPage({ queues }: { readonly queues: readonly BoardQueue[] }): JSX.Element {
  return (
    <>
      <h1 tabIndex={-1}>Schedules</h1>
      <ScheduleTable queues={queues} />
    </>
  );
}

/** Schedules change rarely, and each queue is a request. */
const POLL_MS = 10_000;
/** A search may read all schedules of a queue. */
const SEARCH_POLL_MS = 30_000;
/** A search starts once no key was pressed for so long, in milliseconds. */
const TYPING_MS = 300;
/** The rows of a page, for each queue. */
const PAGE_SCHEDULES = 25;

export function ScheduleTable({ queues }: { readonly queues: readonly BoardQueue[] }): JSX.Element {
  const { path, query } = useRoute();
  const search = query.get("search") ?? "";
  const due = query.has("due") || undefined;
  const [typed, setTyped] = useState(search);
  useEffect(() => setTyped(search), [search]);
  useEffect(() => {
    if (typed === search) return;
    const timer = setTimeout(() => replaceSearch(path, { search: typed, due }), TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed, search, due]);
  const isOnly = queues.length === 1;
  const filter = { search: search.trim(), due };
  let none = `${isOnly ? "The queue has" : "There are"} no schedules.`;
  if (due) none = "No schedule is due.";
  if (filter.search) none = `No ${due ? "due " : ""}schedule has this text in its name.`;
  return (
    <div class="schedules">
      <search>
        <SearchField
          label="Filter schedules by name"
          placeholder="Filter by name"
          value={typed}
          onChange={setTyped}
        />
        <label>
          <input
            type="checkbox"
            checked={due === true}
            onChange={() => replaceSearch(path, { search: typed, due: due ? undefined : true })}
          />
          Only due
        </label>
      </search>
      {queues.map((queue) => (
        <QueueSchedules key={queue.queue + queryOf(filter)} of={queue} isOnly={isOnly} {...filter} />
      ))}
      <p class="empty">{none}</p>
    </div>
  );
}

interface QueueProps {
  readonly of: BoardQueue;
  /** True if all schedules on the page are of this queue. */
  readonly isOnly: boolean;
}

interface Filter {
  readonly search: string;
  readonly due: true | undefined;
}

async function readPage(path: string, signal: AbortSignal) {
  return { ...(await get<SchedulePage>(path, signal)), path, at: Date.now() };
}

function QueueSchedules({ of, isOnly, search, due }: QueueProps & Filter) {
  const { queue } = of;
  // The cursors of the pages after the first, up to the one that is shown.
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const list = useRef<HTMLUListElement>(null);
  const path =
    queuePath(queue, "schedules") + queryOf({ limit: PAGE_SCHEDULES, search, due, cursor: cursors.at(-1) });
  const { data, error } = usePolled(path, search ? SEARCH_POLL_MS : POLL_MS, readPage);
  const isFirst = cursors.length === 0;
  const isEmpty = isFirst && data?.schedules.length === 0 && !data.hasMore;
  // Render no list at all. Even an empty one would hide the sentence that there are no schedules.
  if (error ? error.code === "not-supported" && !isOnly : isEmpty) return null;
  const turnTo = (next: readonly string[]) => {
    setCursors(next);
    if ((list.current?.getBoundingClientRect().top ?? 0) < 0) list.current?.scrollIntoView();
  };
  const next = data?.cursor;
  return (
    <>
      {data === undefined && error !== undefined && (
        <p class="problem" role="alert">
          {!isOnly && `${queue}: `}
          {error.message}
        </p>
      )}
      <ul ref={list}>
        {data?.schedules.map((schedule) => (
          <Schedule
            key={`${schedule.declared} ${schedule.name}`}
            of={of}
            isOnly={isOnly}
            readAt={data.at}
            {...schedule}
          />
        ))}
      </ul>
      {due && data?.hasMore && (
        <p class="pages intro">These have waited longest. More schedules of {queue} may be due.</p>
      )}
      {(!isFirst || next !== undefined) && (
        <nav class="pages" aria-label={`Pages of the schedules of ${queue}`}>
          <button type="button" disabled={isFirst} onClick={() => turnTo(cursors.slice(0, -1))}>
            Previous
          </button>
          <span>
            {isOnly ? "Page" : `${queue}, page`} {cursors.length + 1}
          </span>
          <button
            type="button"
            disabled={next === undefined}
            // While a page loads, `next` is still the old cursor. A second click would add that page twice.
            onClick={() => next !== undefined && data?.path === path && turnTo([...cursors, next])}
          >
            Next
          </button>
        </nav>
      )}
    </>
  );
}

interface ScheduleProps extends QueueProps, ScheduleDetails {
  /** When the schedule was read, in Unix milliseconds. */
  readonly readAt: number;
}

function Schedule({ of, isOnly, readAt, ...schedule }: ScheduleProps) {
  const { queue, sizes } = of;
  const { name, paused, declared, removed, nextAt, lastAt } = schedule;
  const isOverdue = mayBeOverdue(of) && readAt - (nextAt ?? readAt) >= OVERDUE_MS;
  const zone = schedule.cron === undefined ? undefined : (schedule.timeZone ?? "UTC");
  const canChange = useCanChange();
  return (
    <li>
      <div>
        <strong>{name}</strong> <span class="rhythm">{rhythmOf(schedule)}</span>
        {paused && <span class="chip">paused</span>}
        {isOverdue && <span class="chip">overdue</span>}
        {of.declared === false && <span class="chip">no handler in this app</span>}
        <PauseChip sizes={sizes} label="queue paused" />
        {removed === true && <span class="chip">ends soon</span>}
      </div>
      <div>{!isOnly && <a href={linkTo(["queues", queue])}>{queue}</a>}</div>
      <div>
        <p>
          {nextAt !== undefined && !paused && (
            <time dateTime={isoTime(nextAt)}>
              {nextAt <= readAt ? "due" : "next"}{" "}
              {fromNow(nextAt <= readAt ? nextAt : Math.max(nextAt, Date.now()))}
            </time>
          )}
          {lastAt !== undefined && <span title={zonedTime(lastAt, zone)}>last {fromNow(lastAt)}</span>}
        </p>
        {nextAt !== undefined && (
          <p>
            <span>{zonedTime(nextAt, zone)}</span>
          </p>
        )}
      </div>
      {canChange && (
        <div class="actions">
          <ActionButton
            icon="bolt"
            label={`Run now: ${name}`}
            onClick={() => changeSchedule(queue, name, "trigger")}
          >
            Run now
          </ActionButton>
          <ActionButton
            icon={paused ? "play" : "pause"}
            label={`${paused ? "Resume" : "Pause"}: ${name}`}
            onClick={() => changeSchedule(queue, name, paused ? "resume" : "pause")}
          >
            {paused ? "Resume" : "Pause"}
          </ActionButton>
          <ActionButton
            icon="remove"
            label={`Remove ${name}`}
            onClick={() => removeSchedule(queue, name, declared)}
          />
        </div>
      )}
    </li>
  );
}

function rhythmOf({ every, cron, timeZone }: ScheduleDetails): string {
  if (cron !== undefined) return `${cron}${timeZone === undefined ? "" : ` (${timeZone})`}`;
  return every === undefined ? "" : `every ${every}`;
}
