/**
 * One job: its life as a timeline, and what is known of it.
 *
 * @module
 */
import type { ComponentChildren, JSX } from "preact";
import { useState } from "preact/hooks";
import type { JobDetails } from "../../../src/enqueue/single_jobs.ts";
import type { JobFailure } from "../../../src/errors.ts";
import { useCanChange } from "../access.ts";
import { cancel, redrive, runNow } from "../actions.tsx";
import { queuePath, usePolled } from "../api.ts";
import { clock, counted, duration, fromNow, visible } from "../format.ts";
import { Icon } from "../parts/icon.tsx";
import { Calls, RunActions } from "../parts/run.tsx";
import { Hidden, Json, LongText } from "../parts/text.tsx";
import { canSkip, JobLink, ShortList, skipWait, Waits } from "../parts/waits.tsx";
import { linkTo } from "../route.ts";

/** Callers who may only read get no notes. */
type Job = Omit<JobDetails, "body" | "notes"> &
  Partial<Pick<JobDetails, "notes">> & {
    /** The failed attempts before the last one, oldest first. */
    readonly failures?: readonly Omit<JobFailure, "stack">[];
  };

/** Why the queue has the job no longer, as far as this page knows. */
type End = "cancelled" | "gone";

const END_TEXTS: Record<End, string> = {
  cancelled: "Cancelled and deleted",
  gone: "Left the queue: it is done, or was deleted",
};

const STATE_WORDS: Record<Job["state"], string> = {
  ready: "ready",
  held: "running",
  delayed: "delayed",
  dead: "dead letter",
  done: "done",
};

export function JobPage({ queue, id }: { readonly queue: string; readonly id: string }): JSX.Element {
  const { data: job, error } = usePolled<Job>(queuePath(queue, "jobs", id));
  const [isCancelled, setCancelled] = useState(false);
  const end = error?.code !== "unknown-job" ? undefined : isCancelled ? "cancelled" : "gone";
  return (
    <>
      <header class="head">
        <p class="path">
          <a href={linkTo([])}>Queues</a> <Icon name="right" />
          <a href={linkTo(["queues", queue])}>{queue}</a> <Icon name="right" />
        </p>
        <h1 tabIndex={-1} class="id">
          {visible(id)}
        </h1>
        {job !== undefined && (
          <span class={`chip ${end ?? (job.run?.status === "cancelled" ? "cancelled" : job.state)}`}>
            {end ?? job.run?.status ?? STATE_WORDS[job.state]}
          </span>
        )}
        {job !== undefined && end === undefined && <Actions {...job} onCancel={() => setCancelled(true)} />}
      </header>
      {error !== undefined && (
        <p class="empty" role="alert">
          {end !== undefined && job !== undefined
            ? "The queue has this job no longer. This is what was known last."
            : error.message}
        </p>
      )}
      {job?.run?.reason && end === undefined && (
        <p class="error">
          {job.run.status === "failed" && "It cannot be resumed: "}
          {visible(job.run.reason)}
        </p>
      )}
      {job !== undefined && (
        <div class="life">
          <Timeline job={job} end={end} />
          <Facts {...job} />
        </div>
      )}
    </>
  );
}

function Actions({ queue, id, state, waitingFor, run, onCancel }: Job & { onCancel(): void }) {
  if (!useCanChange()) return null;
  if (run !== undefined) return <RunActions {...{ queue, id, state, run }} waitingFor={waitingFor ?? []} />;
  if (state === "done") return null;
  return (
    <div class="actions">
      <button type="button" onClick={() => cancel(queue, id, state, onCancel)}>
        <Icon name="cross" /> {state === "held" ? "Stop" : "Delete"}
      </button>
      {waitingFor !== undefined && canSkip(waitingFor) && (
        <button type="button" onClick={() => skipWait({ queue, id }, waitingFor)}>
          <Icon name="play" /> Skip wait
        </button>
      )}
      {state === "delayed" && waitingFor === undefined && (
        <button type="button" class="primary" onClick={() => runNow(queue, id)}>
          <Icon name="play" /> Run now
        </button>
      )}
      {state === "dead" && (
        <button type="button" class="primary" onClick={() => redrive(queue, [id])}>
          <Icon name="again" /> Run again
        </button>
      )}
    </div>
  );
}

interface Moment {
  /** Unix milliseconds. Unset for what happens now, or if the time is unknown. */
  readonly at?: number | undefined;
  readonly kind: "past" | "note" | "dead" | "done" | "held" | "next";
  readonly title: string;
  readonly more?: ComponentChildren;
}

/** Returns what is known of a job's life, in order. */
function momentsOf(job: Job, end: End | undefined): readonly Moment[] {
  const { state, attempts, enqueuedAt, failure, failures = [], notes = [], dueAt, diedAt, doneAt } = job;
  const past: Moment[] = [
    { at: enqueuedAt, kind: "past", title: "Enqueued" },
    ...notes.map(({ at, text }): Moment => ({ at, kind: "note", title: visible(text) })),
    ...failures.map(
      ({ at, attempt, message }): Moment => ({
        at,
        kind: "dead",
        title: `Attempt ${attempt} failed`,
        more: <LongText label="Error" text={message} />,
      }),
    ),
  ];
  if (failure !== undefined) {
    const { at, attempt, message, stack } = failure;
    past.push({
      at: at || undefined,
      kind: "dead",
      title: `Attempt ${attempt} failed`,
      more: (
        <LongText
          label="Error"
          text={stack?.includes(message) ? stack : [message, stack].filter(Boolean).join("\n")}
        />
      ),
    });
  }
  const status = job.run?.status;
  if (state === "dead")
    past.push({
      at: diedAt,
      kind: "dead",
      title: status ? "Failed" : `Dead letter after ${counted(attempts, "attempt")}`,
    });
  if (status === "cancelled") past.push({ at: doneAt, kind: "past", title: "Cancelled" });
  else if (state === "done") {
    const more = job.result === undefined ? job.resultLost : <Hidden label="Result" value={job.result} />;
    past.push({
      at: doneAt,
      kind: "done",
      title: attempts > 1 && !status ? `Done on attempt ${attempts}` : "Done",
      more,
    });
  }
  past.sort((a, b) => (a.at ?? Infinity) - (b.at ?? Infinity));
  if (end !== undefined) return [...past, { kind: "past", title: END_TEXTS[end] }];
  if (state === "held")
    past.push({
      kind: "held",
      title: status ? "Running" : `Running, attempt ${attempts}`,
      more: <Progress value={job.progress} />,
    });
  if (state === "ready") past.push({ kind: "next", title: "Waits for a free worker" });
  if (status === "paused") past.push({ kind: "next", title: "Paused" });
  else if (job.waitingFor !== undefined)
    past.push({ kind: "next", title: "Waiting", more: <Waits job={job} waits={job.waitingFor} /> });
  else if (state === "delayed" && dueAt !== undefined)
    past.push({ at: dueAt, kind: "next", title: attempts > 0 ? "Runs again" : "Runs" });
  return past;
}

function Timeline({ job, end }: { readonly job: Job; readonly end: End | undefined }) {
  const moments = momentsOf(job, end);
  return (
    <ol class="timeline" aria-label="The life of the job">
      {moments.map(({ at, kind, title, more }, i) => {
        const before = moments[i - 1]?.at;
        const isNow = at === undefined && (kind === "held" || kind === "next");
        const reached = isNow ? Date.now() : at;
        return (
          // Nothing else tells two equal notes apart.
          <li key={i} class={kind}>
            <time>
              {isNow ? "now" : at !== undefined && clock(at)}
              <small>
                {reached !== undefined &&
                  (reached > Date.now()
                    ? fromNow(reached)
                    : before !== undefined && `+${duration(reached - before)}`)}
              </small>
            </time>
            <div>
              <h2>{title}</h2>
              {more}
            </div>
          </li>
        );
      })}
    </ol>
  );
}

/** The last value of `job.progress`. A share between 0 and 1 or a percentage is drawn. */
function Progress({ value }: { readonly value: unknown }) {
  if (value === undefined) return null;
  if (typeof value !== "number") return <Json label="Progress" value={value} />;
  const share = value <= 1 ? value : value / 100;
  return (
    <p class="progress">
      <progress aria-label="Progress" value={share} /> {Math.round(share * 100)}%
    </p>
  );
}

function Facts(job: Job) {
  const { queue, id, key, priority, attempts, headers, steps, progress, state, enqueuedAt } = job;
  const facts: readonly (readonly [string, ComponentChildren])[] = [
    ["Enqueued", fromNow(enqueuedAt)],
    ["Attempts", attempts],
    ["Priority", priority],
    ...(job.parent === undefined ? [] : [["Parent", <JobLink key="parent" {...job.parent} />] as const]),
    ...(key === undefined ? [] : [["Key", <code key="key">{key}</code>] as const]),
    ...Object.entries(headers).map(
      ([name, value]) => [name, <code key={name}>{firstOf(value)}</code>] as const,
    ),
  ];
  return (
    <aside>
      <dl class="pairs">
        {facts.map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
      </dl>
      {state !== "held" && progress !== undefined && (
        <section>
          <h2>Progress</h2>
          <Progress value={progress} />
        </section>
      )}
      {job.run ? <Calls {...job} run={job.run} /> : <Values title="Finished steps" values={steps} />}
      <Values title="Signals" values={job.signals ?? {}} />
      {job.children !== undefined && (
        <section>
          <h2>Children</h2>
          <ShortList>
            {job.children.map((child) => (
              <li key={child.id}>
                <JobLink {...child} />
              </li>
            ))}
          </ShortList>
        </section>
      )}
      <Body queue={queue} id={id} />
    </aside>
  );
}

function Values({
  title,
  values,
}: {
  readonly title: string;
  readonly values: Job["steps"];
}): JSX.Element | null {
  const entries = Object.entries(values);
  if (entries.length === 0) return null;
  return (
    <section>
      <h2>{title}</h2>
      <ol class="steps">
        {entries.map(([name, value]) => (
          <li key={name}>
            {visible(name)} {value !== null && <Hidden label="Value" value={value} />}
          </li>
        ))}
      </ol>
    </section>
  );
}

function firstOf(value: string): string {
  return value.length > 200 ? `${value.slice(0, 200)}…` : value;
}

/** The job's body. It is only asked for when somebody wants to see it. */
function Body({ queue, id }: { readonly queue: string; readonly id: string }) {
  const [isShown, setShown] = useState(false);
  const path = `${queuePath(queue, "jobs", id)}?bodies=true`;
  const { data, error } = usePolled<{ body?: string; bodyBase64?: string }>(
    isShown ? path : undefined,
    Infinity,
  );
  if (!useCanChange()) return null;
  return (
    <section>
      <h2>Body</h2>
      {!isShown && (
        <button type="button" onClick={() => setShown(true)}>
          Show body
        </button>
      )}
      {error !== undefined && data === undefined && <p class="error">{error.message}</p>}
      {data !== undefined && (
        <LongText label="Body" text={pretty(data.body) ?? `base64: ${data.bodyBase64}`} />
      )}
    </section>
  );
}

/** Larger texts stay as they are, in characters. */
const MOST_PRETTY = 100_000;

/** Returns JSON with a line for each field. Leaves other texts, and JSON that this would change. */
function pretty(body: string | undefined): string | undefined {
  if (body === undefined || body.length > MOST_PRETTY) return body;
  try {
    const value: unknown = JSON.parse(body);
    return JSON.stringify(value) === body ? JSON.stringify(value, null, 2) : body;
  } catch {
    return body;
  }
}
