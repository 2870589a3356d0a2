/**
 * Prepares groups for Durable Objects.
 *
 * An object counts the members of each generation above 0, and keeps the group open until those have ended.
 * It has not seen the moved ones begin, so they all arrive as generation 0.
 *
 * @module
 */
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import { type BrokerQueue, MEMBER_HEADER, type NewGroup, type NewJob } from "../../../src/broker.ts";
import { byteLength } from "../../../src/define/body.ts";
import { readMembership, withHeader, writeMembership } from "../../../src/job/groups/headers.ts";
import type { MovableQueue } from "../../../src/job/groups/moving.ts";
import { fromSavedFollowUp } from "../../../src/job/saved.ts";
import { CommandError } from "../input/flags.ts";

/** Returns the queue of an object as the target of a move. */
export function intoObject(target: MovableQueue): MovableQueue {
  return wrapQueue(target, (queue) => ({
    moveIn: ({ id, jobs }) => queue.moveIn({ id, jobs: jobs.map(asFirstMember) }),
    changeGroup: (change) =>
      queue.changeGroup(change.kind === "open" ? { ...change, group: fitted(change.group, queue) } : change),
  }));
}

function fitted(group: NewGroup, { name, limits }: BrokerQueue): NewGroup {
  const { id, whenDone, outer } = group;
  const bytes = byteLength(fromSavedFollowUp(whenDone).job.body);
  if (bytes > limits.maxBodyBytes) {
    throw new CommandError(
      `Cannot move group ${id} of queue ${name}: its last job has a body of ${bytes} bytes, and a Durable Object takes ${limits.maxBodyBytes}. Let the group finish`,
    );
  }
  return {
    ...group,
    whenDone: { ...whenDone, job: asFirstMember(whenDone.job) },
    outer: outer && firstGeneration(outer),
  };
}

function asFirstMember<Job extends Pick<NewJob, "headers">>(job: Job): Job {
  const membership = job.headers[MEMBER_HEADER];
  return membership === undefined ? job : withHeader(job, MEMBER_HEADER, firstGeneration(membership));
}

function firstGeneration(membership: string): string {
  return writeMembership({ ...readMembership(membership), generation: 0 });
}
