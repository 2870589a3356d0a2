/**
 * Schedules: those of one queue, or of all.
 *
 * @module
 */
import type { JSX } from "preact";
import type { ScheduleDetails } from "../../../../schedules/details.ts";
import { useCanChange } from "../access.ts";
import { changeSchedule, removeSchedule } from "../actions.tsx";
import { type Queue, queuePath, usePolled } from "../api.ts";
import { clock, fromNow, isoTime } from "../format.ts";
import { Icon } from "../parts/icon.tsx";
import { PauseChip } from "../parts/pause.tsx";
import { linkTo } from "../route.ts";

export function SchedulesPage({ queues }: { readonly queues: readonly Queue[] }): JSX.Element {
  return (
    <>
      <h1 tabIndex={-1}>Schedules</h1>
      <ScheduleTable queues={queues} />
    </>
  );
}

/** Schedules change rarely, and each queue is a request. */
const POLL_MS = 10_000;

export function ScheduleTable({ queues }: { readonly queues: readonly Queue[] }): JSX.Element {
  return (
    <div class="schedules">
      {queues.map(({ queue, sizes }) => (
        <QueueSchedules key={queue} queue={queue} sizes={sizes} isOnly={queues.length === 1} />
      ))}
      <p class="empty">{queues.length === 1 ? "The queue has" : "There are"} no schedules.</p>
    </div>
  );
}

interface QueueProps extends Pick<Queue, "queue" | "sizes"> {
  /** True if all schedules on the page are of this queue. */
  readonly isOnly: boolean;
}

function QueueSchedules({ queue, sizes, isOnly }: QueueProps) {
  const { data, error } = usePolled<{ schedules: readonly ScheduleDetails[] }>(
    queuePath(queue, "schedules"),
    POLL_MS,
  );
  const hasNone = error ? error.code === "not-supported" && !isOnly : data?.schedules.length === 0;
  // Even an empty list hides the sentence that there are no schedules.
  if (hasNone) return null;
  return (
    <>
      {data === undefined && error !== undefined && (
        <p class="problem" role="alert">
          {!isOnly && `${queue}: `}
          {error.message}
        </p>
      )}
      <ul>
        {data?.schedules.map((schedule) => (
          <Schedule key={schedule.name} queue={queue} sizes={sizes} isOnly={isOnly} {...schedule} />
        ))}
      </ul>
    </>
  );
}

function Schedule({ queue, sizes, isOnly, ...schedule }: QueueProps & ScheduleDetails) {
  const { name, paused, declared, removed, nextAt, lastAt } = schedule;
  const canChange = useCanChange();
  return (
    <li>
      <div>
        <strong>{name}</strong> <span class="rhythm">{rhythmOf(schedule)}</span>
        {paused && <span class="chip">paused</span>}
        <PauseChip sizes={sizes} label="queue paused" />
        {removed === true && <span class="chip">ends soon</span>}
      </div>
      <div>{!isOnly && <a href={linkTo(["queues", queue])}>{queue}</a>}</div>
      <p>
        {nextAt !== undefined && !paused && (
          <time dateTime={isoTime(nextAt)} title={clock(nextAt)}>
            next {fromNow(nextAt)}
          </time>
        )}
        {lastAt !== undefined && <span title={clock(lastAt)}>last {fromNow(lastAt)}</span>}
      </p>
      {canChange && (
        <div class="actions">
          <button
            type="button"
            onClick={() => changeSchedule(queue, name, "trigger")}
            aria-label={`Run now: ${name}`}
          >
            <Icon name="bolt" /> Run now
          </button>
          <button
            type="button"
            onClick={() => changeSchedule(queue, name, paused ? "resume" : "pause")}
            aria-label={`${paused ? "Resume" : "Pause"}: ${name}`}
          >
            <Icon name={paused ? "play" : "pause"} /> {paused ? "Resume" : "Pause"}
          </button>
          <button
            type="button"
            onClick={() => removeSchedule(queue, name, declared)}
            aria-label={`Remove ${name}`}
          >
            <Icon name="remove" />
          </button>
        </div>
      )}
    </li>
  );
}

function rhythmOf({ every, cron, timeZone }: ScheduleDetails): string {
  if (cron !== undefined) return `${cron}${timeZone === undefined ? "" : ` (${timeZone})`}`;
  return every === undefined ? "" : `every ${every}`;
}
