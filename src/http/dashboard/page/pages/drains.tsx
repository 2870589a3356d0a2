/**
 * The last drains: what each did with its budget, and why it ended.
 *
 * @module
 */
import { Fragment, type JSX } from "preact";
import { DRAIN_ENDS, outcomesOf } from "../../../../worker/drain/report_words.ts";
import { MAX_DRAINS } from "../../../../worker/history/entries.ts";
import type { DrainReport } from "../api.ts";
import type { Board } from "../board.ts";
import { average, clock, counted, duration, fromNow, isoTime } from "../format.ts";
import { LastDrainLine } from "../parts/diagnosis.tsx";

export function DrainsPage({ board }: { readonly board: Board }): JSX.Element {
  const { lastDrain, notKeptBy } = board;
  const drains = [...board.drains].sort((a, b) => b.at - a.at);
  const longestMs = Math.max(1, ...drains.map(({ report }) => report.ms));
  return (
    <>
      <h1 tabIndex={-1}>Drains</h1>
      <p class="intro">
        A drain runs jobs until its queues are empty or its budget is used up. A cron starts a new one each
        time. Each Durable Object has drains of its own, which go on while any of its queues has work.
      </p>
      {lastDrain === undefined && drains.length === 0 && (
        <p class="intro">Workers run jobs without drains. The first page shows their work.</p>
      )}
      <LastDrainLine drain={lastDrain} />
      {notKeptBy !== undefined ? (
        <p class="empty">The {notKeptBy} broker keeps no history of earlier drains.</p>
      ) : (
        drains.length === 0 && <p class="empty">No drain with jobs has been recorded yet.</p>
      )}
      {drains.length > 0 && <Figures />}
      <ol class="drains">
        {drains.map(({ id, at, report }) => (
          <Drain key={id ?? at} at={at} longestMs={longestMs} {...report} />
        ))}
      </ol>
    </>
  );
}

const FIGURES = {
  Rows: `The last ${MAX_DRAINS} drains. Those without jobs are usually left out. A drain that still goes on may be missing, or show only the queues that it has emptied so far.`,
  Jobs: "Each start of a job. A retry counts again, and so does a run of a workflow after each wait.",
  Time: "From the drain's start to the end of its last job, with the waits between jobs. It sets the length of the bar, whose colours show how the jobs ended.",
  Requests:
    "Those to the broker in that time, including polls that found nothing. Later upkeep may be missing. On Workers, the handlers' fetch calls count too. An object's drain can span many invocations, and so exceed the limit of one.",
};

function Figures() {
  return (
    <details class="drain-figures">
      <summary>What the figures mean</summary>
      <dl>
        {Object.entries(FIGURES).map(([name, meaning]) => (
          <Fragment key={name}>
            <dt>{name}</dt>
            <dd>{meaning}</dd>
          </Fragment>
        ))}
      </dl>
    </details>
  );
}

interface DrainProps extends DrainReport {
  readonly at: number;
  readonly longestMs: number;
}

const OUTCOMES = ["acked", "retried", "dead", "released", "lost"] as const;

function Drain({ at, longestMs, ...report }: DrainProps) {
  const { ms, jobs, requests, stopped, left, nextDueMs } = report;
  const drawn = { ...report, acked: report.acked - (report.expired ?? 0) };
  const total = OUTCOMES.reduce((sum, name) => sum + drawn[name], 0);
  return (
    <li>
      <time dateTime={isoTime(at)} title={clock(at)}>
        {fromNow(at)}
      </time>
      <div>
        <h2>
          {counted(jobs, "job")} in {duration(ms)}
        </h2>
        <div class="outcomes" aria-hidden="true" style={{ width: `${Math.max(2, (ms / longestMs) * 100)}%` }}>
          {OUTCOMES.map((name) => (
            <i key={name} class={name} style={{ flexGrow: total === 0 ? 0 : drawn[name] }} />
          ))}
        </div>
        <p>
          {outcomesOf(report)
            .concat(counted(requests, "request"), jobs > 0 ? `${average(requests / jobs)} per job` : [])
            .join(" · ")}
        </p>
      </div>
      <p class="end">
        {DRAIN_ENDS[stopped]}.{" "}
        {left !== null && left > 0 && `${counted(left, "job")} ${left === 1 ? "is" : "are"} left. `}
        {nextDueMs !== null &&
          `The next could run ${nextDueMs < 1_000 ? "at once" : `${duration(nextDueMs)} later`}.`}
      </p>
    </li>
  );
}
