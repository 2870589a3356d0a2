/**
 * Adds a member's part to its ack. A member that started groups of its own hands its membership to their
 * `whenDone` jobs, so the outer group waits for those.
 *
 * @module
 */
import {
  AFTER_HEADER,
  type FollowUp,
  MEMBER_HEADER,
  type MemberAck,
  type NewJob,
  type Verdict,
} from "../../broker.ts";
import { readMembership, withHeader, writeMembership } from "./headers.ts";

/** Returns the follow-ups of a member that is done, and how it counts. */
export function ackOfMember(
  header: string,
  followUps: readonly FollowUp[],
): { readonly enqueue: readonly FollowUp[]; readonly member: MemberAck } {
  const heirs = followUps.filter(({ job }) => startsGroup(job)).length;
  if (heirs === 0) return { enqueue: followUps, member: "done" };
  const own = readMembership(header);
  const outer = heirs === 1 ? header : writeMembership({ ...own, generation: own.generation + 1 });
  const enqueue = followUps.map((one) =>
    startsGroup(one.job) ? { ...one, job: nested(one.job, outer) } : one,
  );
  return { enqueue, member: heirs };
}

/** Returns the ack of a job that was dropped because it expired. */
export function asExpired(verdict: Verdict): Verdict {
  return verdict.kind === "ack" && verdict.member === "done" ? { ...verdict, member: "expired" } : verdict;
}

/** True for the first member of a group, and for the `whenDone` job of an empty one. */
function startsGroup({ opens, headers, unique }: NewJob): boolean {
  return opens !== undefined || (AFTER_HEADER in headers && unique === undefined);
}

function nested(first: NewJob, outer: string): NewJob {
  if (first.opens === undefined) return withHeader(first, MEMBER_HEADER, outer);
  const { whenDone } = first.opens;
  const job =
    whenDone.job.unique === undefined ? withHeader(whenDone.job, MEMBER_HEADER, outer) : whenDone.job;
  return { ...first, opens: { ...first.opens, outer, whenDone: { ...whenDone, job } } };
}
