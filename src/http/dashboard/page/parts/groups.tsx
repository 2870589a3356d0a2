/**
 * The open groups of a queue, and the group that a job belongs to or waits for.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { GroupRef } from "../../../../broker.ts";
import type { GroupDetails } from "../../../../job/groups/lookup.ts";
import { type Job, queuePath, usePolled } from "../api.ts";
import { count, counted, fromNow, visible } from "../format.ts";
import { linkTo } from "../route.ts";
import { JobLink } from "./waits.tsx";

const POLL_MS = 5_000;
/** A queue's page shows this many groups. */
const MAX_SHOWN = 20;

/** Reads the groups once, and polls only while there are some. Most queues never have one. */
export function OpenGroups({ queue }: { readonly queue: string }): JSX.Element | null {
  const [isPolled, setPolled] = useState(false);
  const { data } = usePolled<{ groups: readonly GroupDetails[] }>(
    `${queuePath(queue, "groups")}?limit=${MAX_SHOWN + 1}`,
    isPolled ? POLL_MS : Infinity,
  );
  const groups = data?.groups ?? [];
  useEffect(() => setPolled(groups.length > 0), [groups.length]);
  if (groups.length === 0) return null;
  return (
    <section class="groups">
      <header class="bar">
        <h2>Open groups</h2>
      </header>
      <ul>
        {groups.slice(0, MAX_SHOWN).map((group) => (
          <li key={group.id}>
            <p>
              <code>{visible(group.id)}</code> <small>began {fromNow(group.createdAt)}</small>
            </p>
            <GroupProgress {...group} />
            <FinalJob {...group} />
          </li>
        ))}
      </ul>
      {groups.length > MAX_SHOWN && (
        <p class="facts">
          These are the first {MAX_SHOWN}. To see all, run <code>eddy groups {queue}</code>.
        </p>
      )}
    </section>
  );
}

/** The final job of an inner group has both: a group that it waits for, and one that it belongs to. */
export function JobGroups({ waitsFor, memberOf, group }: Job): JSX.Element {
  return (
    <>
      {waitsFor && <OneGroup title="Waits for group" {...waitsFor} />}
      {memberOf && <OneGroup title="Member of group" {...memberOf} showsFinalJob />}
      {group && (
        <section class="groups">
          <h2>Follows a group</h2>
          <p>{countsText(group)}</p>
        </section>
      )}
    </>
  );
}

interface OneGroupProps extends GroupRef {
  readonly title: string;
  readonly showsFinalJob?: boolean;
}

function OneGroup({ title, queue, id, showsFinalJob }: OneGroupProps) {
  const [hasEnded, setEnded] = useState(false);
  const { data, error } = usePolled<GroupDetails>(
    hasEnded ? undefined : queuePath(queue, "groups", id),
    POLL_MS,
  );
  useEffect(() => setEnded((was) => was || error?.code === "unknown-group"), [error]);
  return (
    <section class="groups">
      <h2>{title}</h2>
      <p>
        <code>{visible(id)}</code> in <a href={linkTo(["queues", queue])}>{queue}</a>
      </p>
      {hasEnded ? <p>The group has ended.</p> : data && <GroupProgress {...data} />}
      {!hasEnded && showsFinalJob && data && <FinalJob {...data} />}
    </section>
  );
}

function GroupProgress(group: GroupDetails) {
  const { queue, size, unfinished, dead, onDead, missing } = group;
  const holding = onDead === "wait" ? dead : 0;
  return (
    <div>
      <progress aria-label="Members that have ended" max={size} value={size - unfinished - holding} />
      <p>{countsText(group)}</p>
      {missing !== undefined && (
        <p>The group lacks {counted(missing, "member")}. If its enqueue has stopped, repeat that call.</p>
      )}
      {holding > 0 && (
        <p>
          The final job waits until you redrive{" "}
          <a href={linkTo(["queues", queue, "dead"])}>{counted(holding, "failed member")}</a>.
        </p>
      )}
    </div>
  );
}

function FinalJob({ whenDone }: GroupDetails) {
  return (
    <p>
      Final job: <JobLink {...whenDone} />
    </p>
  );
}

function countsText({ size, done, dead, cancelled, expired }: NonNullable<Job["group"]>): string {
  const others = Object.entries({ failed: dead, cancelled, expired }).filter(([, many]) => many > 0);
  const rest = others.map(([name, many]) => `, ${count(many)} ${name}`).join("");
  return `${count(done)} of ${counted(size, "member")} done${rest}`;
}
