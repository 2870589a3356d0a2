/**
 * The parts that the pages of a job and of a run share: facts, progress and values.
 *
 * @module
 */

import type { ComponentChildren, JSX } from "preact";
import type { Job } from "../api.ts";
import { duration, firstLine, fromNow, visible } from "../format.ts";
import { Tags } from "./status.tsx";
import { Hidden, Json } from "./text.tsx";
import { JobLink } from "./waits.tsx";

export function Facts(job: Job): JSX.Element {
  const { key, priority, attempts, headers, enqueuedAt, dueAt, parent, enqueuedBy, tags, run } = job;
  const endedAt = job.doneAt ?? job.diedAt;
  const facts: readonly (readonly [string, ComponentChildren])[] = [
    ["Enqueued", fromNow(enqueuedAt)],
    ["Begins", run?.status === "delayed" && dueAt && fromNow(dueAt)],
    ["Ended", run && endedAt && `after ${duration(endedAt - enqueuedAt)}`],
    ["Attempts", !run && !job.waitingFor && attempts],
    ["Priority", (!run || priority !== "normal") && priority],
    ["Parent", parent && <JobLink key="parent" {...parent} />],
    ["Enqueued by", !parent && enqueuedBy && <JobLink key="origin" {...enqueuedBy} />],
    ["Key", key && <code key="key">{visible(key)}</code>],
    ["Tags", tags && <Tags key="tags" tags={tags} />],
    ...Object.entries(headers).map(
      ([name, value]) => [name, <code key={name}>{firstLine(value)}</code>] as const,
    ),
  ];
  return (
    <dl class="pairs">
      {facts
        .filter(([, value]) => value)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

/** The last value of `job.progress`. A share between 0 and 1 or a percentage is drawn. */
export function Progress({ value }: { readonly value: unknown }): JSX.Element | null {
  if (value === undefined) return null;
  if (typeof value !== "number") return <Json label="Progress" value={value} />;
  const share = value <= 1 ? value : value / 100;
  return (
    <p class="progress">
      <progress aria-label="Progress" value={share} /> {Math.round(share * 100)}%
    </p>
  );
}

export function Values({
  title,
  values,
}: {
  readonly title: string;
  readonly values: Job["steps"] | [name: string, value: unknown][];
}): JSX.Element | null {
  const entries = Array.isArray(values) ? values : Object.entries(values);
  if (entries.length === 0) return null;
  return (
    <section>
      <h2>{title}</h2>
      <ol class="steps">
        {entries.map(([name, value], i) => (
          // Names may repeat.
          <li key={`${i} ${name}`}>
            {visible(name)} {value !== null && <Hidden label="Value" value={value} />}
          </li>
        ))}
      </ol>
    </section>
  );
}
