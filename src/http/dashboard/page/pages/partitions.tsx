/**
 * All partitions of an app: their sums, a row for each, and a field that finds a key's partition.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { type ApiError, call, get, type PartitionNames, type Queue, urlOf, usePolled } from "../api.ts";
import { total } from "../board.ts";
import { count, counted } from "../format.ts";
import { Icon } from "../parts/icon.tsx";
import { Totals } from "../parts/totals.tsx";
import { queuePoll } from "../queue_poll.ts";

const COLUMNS = [
  ["Ready", "ready"],
  ["Delayed", "delayed"],
  ["Running", "held"],
  ["Failed", "dead"],
] as const;

type State = (typeof COLUMNS)[number][1];

const sumOf = (queues: readonly Queue[], state: State): number =>
  total(queues.map(({ sizes }) => sizes?.[state] ?? 0));

const linkToPartition = (name: string): string => urlOf(`partitions/${name}/`);

interface PartitionsPageProps {
  readonly names: readonly string[];
  /** The pause between two polls of one partition, in milliseconds. */
  readonly everyMs: number;
}

export function PartitionsPage({ names, everyMs }: PartitionsPageProps): JSX.Element {
  const [replies, setReplies] = useState<ReadonlyMap<string, readonly Queue[] | undefined>>(new Map());
  const known = names.flatMap((name) => (replies.get(name) ? name : []));
  const queues = known.flatMap((name) => replies.get(name) ?? []);
  return (
    <div class="partitions">
      <h1 tabIndex={-1}>{counted(names.length, "partition")}</h1>
      <div class="bar">
        <Totals figures={COLUMNS.map(([label, state]) => [label, known[0] && count(sumOf(queues, state))])} />
        <KeyField />
      </div>
      <p class="error" role="status">
        {known.length < names.length &&
          `The sums are incomplete: they cover ${known.length} of ${counted(names.length, "partition")}.`}
      </p>
      <table>
        <thead>
          <tr>
            <th scope="col">Partition</th>
            {COLUMNS.map(([label]) => (
              <th key={label} scope="col">
                {label}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {names.map((name) => (
            <Row
              key={name}
              name={name}
              everyMs={everyMs}
              onChange={(own) => setReplies((last) => new Map(last).set(name, own))}
            />
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface RowProps {
  readonly name: string;
  readonly everyMs: number;
  /** Gets the partition's queues. Undefined while their sizes are not known. */
  onChange(queues: readonly Queue[] | undefined): void;
}

/** Each row polls by itself, so that a slow partition delays no other. */
function Row({ name, everyMs, onChange }: RowProps): JSX.Element {
  const [read] = useState(() => queuePoll(get));
  const { data, error } = usePolled(`partitions/${name}/v1/queues`, everyMs, read);
  const uncounted = data?.queues.find(({ sizes }) => sizes === null);
  const problem = error?.message ?? (uncounted && (uncounted.error ?? "The broker cannot count its jobs"));
  const queues = problem === undefined ? data?.queues : undefined;
  useEffect(() => onChange(queues), [queues]);
  return (
    <tr>
      <th scope="row">
        <a class="row" href={linkToPartition(name)}>
          {name}
        </a>
      </th>
      {queues === undefined ? (
        <td colSpan={COLUMNS.length} class={problem === undefined ? "none" : "error"}>
          {problem ?? "No answer yet"}
        </td>
      ) : (
        COLUMNS.map(([, state]) => (
          <td key={state} class={sumOf(queues, state) > 0 ? state : "none"}>
            {count(sumOf(queues, state))}
          </td>
        ))
      )}
    </tr>
  );
}

function KeyField(): JSX.Element {
  const [problem, setProblem] = useState<string>();
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const key = String(new FormData(event.currentTarget as HTMLFormElement).get("key"));
    // Browsers resolve these in a path, so the reply would not be about the key.
    if (key === "." || key === "..") setProblem("A URL cannot hold this key");
    else
      call<PartitionNames>("GET", `for/${encodeURIComponent(key)}/v1/partitions`).then(
        ({ partitions }) => location.assign(linkToPartition(partitions[0])),
        (error: ApiError) => setProblem(error.message),
      );
  };
  return (
    <form onSubmit={submit}>
      <label class="search">
        <Icon name="search" />
        <input
          type="search"
          name="key"
          required
          autocapitalize="off"
          aria-label="Open the partition of a key"
          placeholder="Open the partition of a key"
        />
      </label>
      <p class="error" role="alert">
        {problem}
      </p>
    </form>
  );
}
