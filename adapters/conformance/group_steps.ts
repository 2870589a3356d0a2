/**
 * The steps that the cases for groups are made of.
 *
 * @module
 */
import {
  AFTER_HEADER,
  type BrokerQueue,
  type GroupCounts,
  type GroupPolicy,
  MEMBER_HEADER,
  type NewGroup,
  type NewJob,
} from "../../src/broker.ts";
import { ackOfMember, NO_MEMBERS, tiesOf, toSavedFollowUp, withHeader, writeMembership } from "./core.ts";
import { LONG_MS } from "./run_cases.ts";
import { idsOf, job, settle, takeOne } from "./steps.ts";

interface GroupShape extends Partial<GroupPolicy> {
  /** The queue of the pending job. Default: that of the members. */
  readonly target?: string;
  readonly pending?: Partial<NewJob>;
  readonly members?: Partial<NewJob>;
}

/** Returns the members `ID1`, `ID2`, … of the group `ID`, whose pending job is `after-ID`. */
export function group(
  { name }: Pick<BrokerQueue, "name">,
  id: string,
  size: number,
  shape: GroupShape = {},
): NewJob[] {
  const { onDead = "wait", onCancelled = "cancel", target = name, pending, members } = shape;
  const last = withHeader(job(`after-${id}`, pending), AFTER_HEADER, `|${name}|${id}`);
  const whenDone = toSavedFollowUp({ queue: target, job: last, dedupeWindowMs: LONG_MS });
  const opens: NewGroup = { id, counts: counted({ size }), onDead, onCancelled, whenDone };
  const headers = { [MEMBER_HEADER]: writeMembership({ queue: name, id, generation: 0, target }) };
  return idsOf(id, size).map((one, index) =>
    job(one, { ...members, headers, ...(index === 0 && { opens }) }),
  );
}

export function counted(counts: Partial<GroupCounts>): GroupCounts {
  return { ...NO_MEMBERS, ...counts };
}

/** Claims the next job, which is a member, and acks it as a worker does. Returns its id. */
export async function finish(queue: BrokerQueue, ...followUps: NewJob[]): Promise<string> {
  const delivery = await takeOne(queue);
  const enqueue = followUps.map((one) => ({ queue: queue.name, job: one, dedupeWindowMs: LONG_MS }));
  await settle(queue, [delivery], {
    kind: "ack",
    ...ackOfMember(delivery.headers[MEMBER_HEADER] as string, enqueue),
  });
  return delivery.id;
}

/** Returns the counts of a group, or undefined if it has ended. */
export async function countsOf(queue: BrokerQueue, id: string): Promise<GroupCounts | undefined> {
  return (await queue.groups?.({ id }))?.[0]?.counts;
}

/** Returns the counts that a group's pending job was added with, or why there are none. */
export async function outcomeOf(queue: BrokerQueue, id: string): Promise<GroupCounts | "pending" | "gone"> {
  const found = await queue.find?.(`after-${id}`);
  return found === undefined ? "gone" : (tiesOf(found.headers).group ?? "pending");
}
