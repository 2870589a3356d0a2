/** Groups whose queues are in different databases, with messages that arrive in any order of routes. */
import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { group } from "../../../../adapters/conformance/group_steps.ts";
import {
  applyMessages,
  type GroupMessage,
  type GroupRecord,
  type GroupStorage,
  messagesOf,
  messagesOfNew,
} from "../../../../adapters/kit/groups.ts";
import { type FollowUp, MEMBER_HEADER } from "../../../../src/broker.ts";
import { ackOfMember } from "../../../../src/job/groups/nesting.ts";

test("the outermost job comes once and last, and no record remains", async () => {
  await fc.assert(
    fc.property(fc.iterator(fc.noBias(fc.nat()), { minLength: Infinity }), (dice) => {
      const roll = (sides: number) => (dice.next().value as number) % sides;
      const records = new Map<string, GroupRecord>();
      /** The steps of each route, and of each queue's worker, in their order. */
      const lanes = new Map<string, (() => void)[]>();
      const later = (lane: string, step: () => void) => lanes.set(lane, [...(lanes.get(lane) ?? []), step]);
      const ran: string[] = [];
      let groups = 0;

      function apply(here: string, messages: readonly GroupMessage[]) {
        const storage: GroupStorage = {
          get: (queue, id) => records.get(`${queue} ${id}`),
          set: (one) => void records.set(`${one.queue} ${one.id}`, one),
          delete: (one) => void records.delete(`${one.queue} ${one.id}`),
          add,
          forgetDone: () => {},
          forward: (message) => {
            if (message.queue !== here)
              later(`${here}>${message.queue}`, () => apply(message.queue, [message]));
            return message.queue !== here;
          },
        };
        applyMessages(storage, [...messages], 0);
      }

      function newGroup(): FollowUp[] {
        const name = `q${roll(3)}`;
        return group({ name }, `g${groups++}-`, 1, { target: `q${roll(3)}` }).map((job) => ({
          queue: name,
          job,
          dedupeWindowMs: 0,
        }));
      }

      function add({ queue, job }: FollowUp) {
        apply(queue, messagesOfNew(job, true));
        later(queue, () => {
          ran.push(job.id);
          const membership = job.headers[MEMBER_HEADER];
          if (membership === undefined) return;
          const inner = Array.from({ length: groups < 8 ? roll(3) : 0 }, newGroup).flat();
          const { enqueue, member } = ackOfMember(membership, inner);
          for (const one of enqueue) later(`${queue}>${one.queue}`, () => add(one));
          apply(queue, messagesOf(membership, member));
        });
      }

      newGroup().forEach(add);
      const slow = `q${roll(3)}>q${roll(3)}`;
      for (;;) {
        const busy = [...lanes].filter(([lane, steps]) => lane !== slow && steps.length > 0);
        const step = (busy[roll(busy.length)]?.[1] ?? lanes.get(slow))?.shift();
        if (step === undefined) break;
        step();
      }
      expect([ran.length, ran.at(-1), records.size]).toEqual([2 * groups, "after-g0-", 0]);
    }),
    { numRuns: 5_000 },
  );
});
