/**
 * All queues: what needs a person, the last hour, and a table.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { type Board, type BoardQueue, failedAttempts, requestsPerJob, summed } from "../board.ts";
import { average, count, duration } from "../format.ts";
import { Chart, Range, type RangeProps, Spark } from "../parts/chart.tsx";
import { NoHistory } from "../parts/no_history.tsx";
import { PauseChip } from "../parts/pause.tsx";
import { ProblemList } from "../parts/problems.tsx";
import { SearchField } from "../parts/search_field.tsx";
import { type Figure, Totals } from "../parts/totals.tsx";
import { linkTo } from "../route.ts";
import { STATE_NAMES } from "./job_list.tsx";

interface QueuesPageProps {
  readonly board: Board;
  readonly range: RangeProps;
  /** True if the last poll has failed. */
  readonly isStale: boolean;
}

export function QueuesPage({ board, range, isStale }: QueuesPageProps): JSX.Element {
  const { queues, history } = board;
  return (
    <>
      <ProblemList board={board} isStale={isStale} />
      <div class="bar">
        <Totals figures={figuresOf(board)} />
        {history !== undefined && <Range {...range} />}
      </div>
      <NoHistory {...board} />
      {history !== undefined && (
        <Chart
          title="Jobs per minute"
          from={history.from}
          stepMs={history.stepMs}
          steps={range.minutes}
          height={168}
          format={average}
          series={[
            { label: "done", color: "--done", kind: "bars", values: summed(history.queues, "done") },
            {
              label: "errors",
              color: "--dead",
              kind: "down",
              values: failedAttempts(history.queues),
            },
          ]}
        />
      )}
      <QueueTable queues={queues} />
    </>
  );
}

const runningOf = ({ sizes, stats }: BoardQueue) => sizes?.held ?? stats?.running;

/** Returns the figures of all queues together. */
function figuresOf({ queues, history }: Board): readonly Figure[] {
  const sum = (of: (queue: BoardQueue) => number | undefined) =>
    queues.reduce((total, queue) => total + (of(queue) ?? 0), 0);
  const hasRates = queues.some(({ rates }) => rates !== undefined);
  const perJob = requestsPerJob(history?.queues ?? []);
  const counts: readonly Figure[] = [
    ["Ready", count(sum(({ sizes }) => sizes?.ready))],
    ["Running", count(sum(runningOf))],
    [STATE_NAMES.delayed, count(sum(({ sizes }) => sizes?.delayed))],
    ["Failed", count(sum(({ sizes }) => sizes?.dead))],
  ];
  if (history === undefined) return counts;
  return [
    ["Done per minute", hasRates ? average(sum(({ rates }) => rates?.done)) : undefined],
    ...counts,
    ["Requests per job", perJob === undefined ? undefined : average(perJob)],
  ];
}

interface Column {
  readonly label: string;
  /** True if it is hidden on small screens. */
  readonly isWide?: boolean;
  /** True if it needs a worker beside the app, or a history in the store. */
  readonly isOfHistory?: true;
  readonly kind?: "dead";
  value(queue: BoardQueue): number | undefined;
  shown(value: number): string;
}

const COLUMNS: readonly Column[] = [
  { label: "Done/min", isOfHistory: true, value: ({ rates }) => rates?.done, shown: average },
  {
    label: "Errors/min",
    isOfHistory: true,
    isWide: true,
    kind: "dead",
    value: ({ rates }) => rates?.failed,
    shown: average,
  },
  { label: "Ready", value: ({ sizes }) => sizes?.ready, shown: count },
  { label: "Waited", isOfHistory: true, isWide: true, value: ({ waitedMs }) => waitedMs, shown: duration },
  { label: "Oldest", isWide: true, value: ({ oldestMs }) => oldestMs, shown: duration },
  { label: "Running", isWide: true, value: runningOf, shown: count },
  { label: STATE_NAMES.delayed, isWide: true, value: ({ sizes }) => sizes?.delayed, shown: count },
  { label: "Failed", kind: "dead", value: ({ sizes }) => sizes?.dead, shown: count },
  {
    label: "Job time",
    isOfHistory: true,
    isWide: true,
    value: ({ jobMs }) => jobMs,
    shown: duration,
  },
];

/** With fewer queues, nobody needs a filter. */
const FILTER_FROM = 10;

function QueueTable({ queues }: { readonly queues: readonly BoardQueue[] }) {
  const [sortedBy, setSortedBy] = useState<Column>();
  const [filter, setFilter] = useState("");
  const shown = queues.filter(({ queue }) => queue.toLowerCase().includes(filter.trim().toLowerCase()));
  if (sortedBy !== undefined) shown.sort((a, b) => (sortedBy.value(b) ?? -1) - (sortedBy.value(a) ?? -1));
  const hasHistory = queues.some(({ stats, history }) => stats !== null || history !== undefined);
  const columns = COLUMNS.filter(({ isOfHistory }) => hasHistory || !isOfHistory);
  return (
    <section>
      <header class="bar">
        <h2>Queues</h2>
        {queues.length >= FILTER_FROM && (
          <SearchField label="Filter queues" value={filter} onChange={setFilter} />
        )}
      </header>
      <table>
        <thead>
          <tr>
            <th scope="col" aria-sort={sortedBy === undefined ? "ascending" : "none"}>
              <button type="button" onClick={() => setSortedBy(undefined)}>
                Queue
              </button>
            </th>
            {columns.map((column) => (
              <th
                key={column.label}
                scope="col"
                class={column.isWide ? "wide" : undefined}
                aria-sort={column === sortedBy ? "descending" : "none"}
              >
                <button type="button" onClick={() => setSortedBy(column)}>
                  {column.label}
                </button>
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shown.map((one) => (
            <QueueRow key={one.queue} queue={one} columns={columns} />
          ))}
        </tbody>
      </table>
      {shown.length === 0 && <p class="empty">No queue has this name.</p>}
    </section>
  );
}

function QueueRow({ queue, columns }: { readonly queue: BoardQueue; readonly columns: readonly Column[] }) {
  const { queue: name, sizes, history } = queue;
  return (
    <tr>
      <th scope="row">
        <a class="row" href={linkTo(["queues", name])}>
          {name}
        </a>
        <PauseChip sizes={sizes} />
        {queue.declared === false && <span class="chip">not declared</span>}
        {queue.error !== undefined && <span class="chip">unreadable</span>}
        {history !== undefined && <Spark values={history.done.slice(0, -1)} />}
      </th>
      {columns.map(({ label, isWide, kind, value, shown }) => {
        const own = value(queue);
        return (
          <td key={label} class={isWide ? "wide" : undefined}>
            {/* Zeros are faint, so that the others stand out. */}
            <span class={own ? kind : "none"}>{own === undefined ? "–" : shown(own)}</span>
          </td>
        );
      })}
    </tr>
  );
}
