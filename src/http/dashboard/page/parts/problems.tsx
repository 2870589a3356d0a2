/**
 * The top of the first page: what is wrong, and what helps. It says "fine" only after every check.
 *
 * @module
 */
import type { JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import type { Problem, ProblemKind, Remedy } from "../../../../producer/problems.ts";
import { ADD_CRON, NO_DRAIN_YET } from "../../../../worker/drain/report_words.ts";
import type { QueueProblems } from "../../../routes/problems.ts";
import { type ApiError, call, queuePath, usePolled } from "../api.ts";
import { type Board, type BoardQueue, concernsOf, total } from "../board.ts";
import { capital, clock, count, counted, firstLine, fromNow, withoutName } from "../format.ts";
import { linkTo } from "../route.ts";
import { linkToRuns } from "../run_list.ts";
import { Diagnoses, LastDrainLine } from "./diagnosis.tsx";
import { Icon } from "./icon.tsx";
import { isStandstill, Silence, useOverdue } from "./silence.tsx";

const POLL_MS = 20_000;
/** So many queues are shown at first, and so many groups. */
const FIRST = 5;

/** In the order of their urgency. */
const KINDS: Readonly<Record<ProblemKind, readonly [name: string, firstStep: string]>> = {
  notUndone: ["not undone", "Check that work"],
  blocked: [
    "blocked",
    "Fix the code or roll it back. The runs go on within five minutes, or when you resume them",
  ],
  retrying: ["retrying", "Fix the cause before the attempts run out, then retry them now"],
  failed: ["failed", "Fix the cause"],
};

const REMEDY_WORDS: Readonly<Record<Remedy, string>> = {
  redrive: "redrive them",
  resume: "resume them",
  restart: "restart them",
  parent: "follow the advice for their parents. Delete the children that stay",
  delete: "delete each on its page",
};

function adviceOf({ kind, remedies }: Problem): string {
  const steps = remedies.map(
    (one, i) => `${i === 0 ? ", then" : ". If some are left,"} ${REMEDY_WORDS[one]}`,
  );
  return `${KINDS[kind][1]}${steps.join("")}.`;
}

/** A queue's problems, or why they could not be read. */
type Check = QueueProblems & { readonly error?: string };

function useChecks(queues: readonly BoardQueue[]): readonly Check[] | undefined {
  // A queue's first dead letter, and the end of its last, start a new check.
  const state = queues.map(({ queue, sizes }) => `${queue} ${sizes && sizes.dead > 0}`).join();
  const read = useMemo(() => {
    const check = (queue: string, signal: AbortSignal): Promise<Check> =>
      call<Check>("GET", queuePath(queue, "problems"), undefined, signal).catch((error: ApiError) => ({
        queue,
        problems: [],
        unchecked: [],
        error: error.message,
      }));
    return (_: string, signal: AbortSignal) => Promise.all(queues.map(({ queue }) => check(queue, signal)));
  }, [state]);
  return usePolled("problems", POLL_MS, read).data;
}

/** Returns a sentence for each thing that is not known. */
function gapsOf(queues: readonly BoardQueue[], checks: readonly Check[]): string[] {
  return checks.flatMap(({ queue, error, unchecked }) => {
    const own = queues.find((one) => one.queue === queue);
    // It is among the concerns.
    if (own?.error !== undefined) return [];
    if (error !== undefined) return `${queue} could not be checked: ${error}`;
    if (own?.sizes === null) return `${queue}: its broker cannot count jobs.`;
    return unchecked.length > 0
      ? `${queue}: not all jobs were checked for being ${unchecked.join(" or ")}.`
      : [];
  });
}

/** True if a diagnosis has the same reason as this error, which begins with its verb. */
function isDiagnosed(error: string, queues: readonly BoardQueue[]): boolean {
  return queues.some(({ diagnosis }) => diagnosis?.message.endsWith(error.replace(/^.*?: /, "")));
}

interface ProblemsProps {
  readonly board: Board;
  /** True if the last poll of the queues has failed. */
  readonly isStale: boolean;
}

export function ProblemList({ board, isStale }: ProblemsProps): JSX.Element {
  const { queues, lastDrain, searchError } = board;
  const [isWhole, setWhole] = useState(false);
  // The failures and pauses of other queues may be another app's.
  const own = queues.filter(({ declared }) => declared !== false);
  const checks = useChecks(own);
  const overdue = useOverdue(own, board.at);
  if (queues.length === 0) return <h1 tabIndex={-1}>There are no queues yet</h1>;
  const order = Object.keys(KINDS);
  const groups = (checks ?? [])
    .flatMap(({ queue, problems }) => problems.map((problem) => ({ queue, ...problem })))
    .sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind) || b.count - a.count);
  const concerns = concernsOf(own);
  const storeError = checks?.find((check) => check.storeError)?.storeError;
  // While the queues cannot be read, the page says why above this list.
  const gaps = isStale ? [] : gapsOf(queues, checks ?? []);
  const diagnosed = queues.filter(({ diagnosis }) => diagnosis !== undefined);
  const troubled = new Set([...diagnosed, ...concerns, ...groups].map(({ queue }) => queue)).size;
  const isFine = checks !== undefined && !isStale && !storeError && troubled + gaps.length === 0;
  // Listing queues is an optional permission, so its lack is only noted.
  if (searchError) gaps.unshift(`Jobs may wait in queues that this app does not declare. ${searchError}`);
  const awaitsCron = isFine && queues.some((one) => one.awaitsCron);
  const isStill = isStandstill(own, overdue);
  const hidden = isWhole
    ? 0
    : total([diagnosed, overdue, concerns, groups].map(({ length }) => Math.max(0, length - FIRST)));
  const most = isWhole ? undefined : FIRST;

  let title = checks === undefined ? "Checking the queues…" : "Not everything could be checked";
  if (isFine) title = `${own.length === 1 ? "The queue is" : `All ${own.length} queues are`} fine`;
  if (troubled > 0) title = `${counted(troubled, "queue")} need${troubled === 1 ? "s" : ""} a look`;
  if (isStill && diagnosed.length === 0) title = "No jobs are starting";
  if (awaitsCron) title = "Waiting for the first cron";
  if (storeError) title = "The broker refuses writes";
  if (isStale) title = "The queues cannot be read";
  const isTrouble = isStale || storeError || troubled > 0 || (isStill && !awaitsCron);
  return (
    <section class="concerns">
      <h1 tabIndex={-1} class={isTrouble ? "trouble" : undefined}>
        {isTrouble && <Icon name="alert" />}
        {title}
      </h1>
      {awaitsCron && <p class="intro">{`${NO_DRAIN_YET}. ${ADD_CRON}.`}</p>}
      {isFine && !isStill && (
        <p class="intro">Nothing is failing, blocked, paused or more than five minutes late.</p>
      )}
      {isStale ? (
        <p>
          <strong>This page is out of date.</strong> It shows the queues as they were at {clock(board.at)}.
        </p>
      ) : (
        <Silence
          board={board}
          queues={own}
          overdue={overdue.slice(0, most)}
          isUnexplained={isStill && !storeError && diagnosed.length === 0}
        />
      )}
      {storeError && !isDiagnosed(storeError, diagnosed) && <p class="cause">{firstLine(storeError, 500)}</p>}
      <Diagnoses queues={diagnosed.slice(0, most)} />
      {diagnosed.length === 0 && <LastDrainLine drain={lastDrain} />}
      <ul>
        {concerns.slice(0, most).map(({ queue, reasons, state }) => (
          <li key={queue}>
            <a href={linkTo(["queues", queue, ...(state === undefined ? [] : [state])])}>
              <strong>{queue}</strong> {reasons.join(", ")}
            </a>
          </li>
        ))}
      </ul>
      {groups.length > 0 && (
        <ol class="failures" aria-label="Failures by step and cause">
          {groups.slice(0, most).map((group) => (
            <Group key={JSON.stringify([group.queue, group.kind, group.step, group.error])} {...group} />
          ))}
        </ol>
      )}
      {hidden > 0 && (
        <button type="button" class="quiet" onClick={() => setWhole(true)}>
          {count(hidden)} more
        </button>
      )}
      {queues
        .filter(({ unhandledSchedules }) => unhandledSchedules)
        .slice(0, FIRST)
        .map(({ queue, unhandledSchedules }) => (
          <p key={queue} class="intro">
            <a href={linkTo(["queues", queue, "schedules"])}>{queue}</a>: {unhandledSchedules}. Unless another
            process has one, no job will run. To find out, run <code>eddy doctor</code>.
          </p>
        ))}
      {gaps.slice(0, FIRST).map((gap) => (
        <p key={gap} class="intro">
          {firstLine(gap, 500)}
        </p>
      ))}
    </section>
  );
}

type QueueProblem = Problem & { readonly queue: string };

function linkOf({ queue, kind, isOfRuns, step, error }: QueueProblem): string {
  if (kind === "notUndone") return linkToRuns({ queue, notUndone: true });
  if (isOfRuns) return linkToRuns({ queue, state: kind, step, error });
  return linkTo(["queues", queue, kind === "retrying" ? "delayed" : "dead"], { error });
}

export function Group(problem: QueueProblem): JSX.Element {
  const { queue, kind, step, error, count: many, hasMore, since } = problem;
  const [name] = KINDS[kind];
  return (
    <li>
      <a href={linkOf(problem)}>
        <strong class={kind}>
          {count(many)}
          {hasMore && "+"} {name}
        </strong>
        <span>
          {queue}
          {step !== undefined && <b> › {firstLine(step)}</b>}
        </span>
        <span>
          {firstLine(kind === "notUndone" ? capital(error) : withoutName(error))}
          <small title={clock(since)}>
            First seen {fromNow(since).replace(/^now$/, "just now")}. {adviceOf(problem)}
          </small>
        </span>
      </a>
    </li>
  );
}
