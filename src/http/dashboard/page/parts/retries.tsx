/**
 * The errors of a queue's retrying jobs, as the first page groups them.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { QueueProblems } from "../../../routes/problems.ts";
import { queuePath, usePolled } from "../api.ts";
import type { BoardQueue } from "../board.ts";
import { linkTo } from "../route.ts";
import { Group } from "./problems.tsx";

const POLL_MS = 20_000;
const MAX_GROUPS = 5;

/** Only a request tells retries from other delayed jobs. It is repeated only while there are errors. */
export function Retries({ queue: { queue, rates } }: { readonly queue: BoardQueue }): JSX.Element | null {
  const [wasFound, setFound] = useState(false);
  const everyMs = wasFound || rates?.failed ? POLL_MS : Infinity;
  const { data } = usePolled<QueueProblems>(queuePath(queue, "problems"), everyMs);
  const groups = data?.problems.filter(({ kind }) => kind === "retrying") ?? [];
  useEffect(() => setFound(groups.length > 0), [data]);
  if (groups.length === 0) return null;
  return (
    <ol class="failures" aria-label="Errors of retrying jobs">
      {groups.slice(0, MAX_GROUPS).map((group) => (
        <Group key={JSON.stringify([group.step, group.error])} {...group} queue={queue} />
      ))}
      {groups.length > MAX_GROUPS && (
        <li>
          <a href={linkTo(["queues", queue, "delayed"])}>{groups.length - MAX_GROUPS} more</a>
        </li>
      )}
    </ol>
  );
}
