/**
 * The effects of a change to a job or a group. They are stored with the change, and removed once they are
 * carried out. After a crash they are carried out again, so each has an id that shows a repeat.
 *
 * @module
 */
import type { FollowUp } from "../../../src/broker.ts";
import { toSavedFollowUp } from "../../kit/core.ts";
import type { GroupMessage } from "../../kit/groups.ts";
import type { SentMessage } from "../../kit/messages.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { mayLag, type RootWrite } from "../schedules/root.ts";

export type Effect = { readonly id: string } & (
  | {
      readonly kind: "enqueue";
      readonly jobs: readonly ReturnType<typeof toSavedFollowUp>[];
      /** The positions of the jobs that a failed try has added. */
      readonly added?: readonly number[];
    }
  | { readonly kind: "records"; readonly writes: readonly RootWrite[] }
  | { readonly kind: "job"; readonly message: SentMessage }
  | { readonly kind: "group"; readonly message: GroupMessage }
);

export interface HasOutbox {
  readonly outbox?: readonly Effect[] | undefined;
}

/** The entry whose outbox has an effect. */
export interface Sender {
  readonly queue: string;
  readonly key: string;
}

export type CarryOut = (api: JetStreamApi, sender: Sender, effects: readonly Effect[]) => Promise<void>;

interface NewEffects {
  readonly writes?: readonly RootWrite[] | undefined;
  /** True if the job has not ended with this change. */
  readonly goesOn?: boolean;
  readonly jobs?: readonly FollowUp[] | undefined;
  readonly toJobs?: readonly SentMessage[] | undefined;
  readonly toGroups?: readonly GroupMessage[] | undefined;
}

export function withEffects<T extends HasOutbox>(
  value: T,
  { writes = [], goesOn, jobs = [], toJobs = [], toGroups = [] }: NewEffects,
): T {
  const outbox = [...(value.outbox ?? [])];
  if (jobs.length > 0)
    outbox.push({ id: crypto.randomUUID(), kind: "enqueue", jobs: jobs.map(toSavedFollowUp) });
  // Records come after jobs. Otherwise a cancel could see a run as ended, and not yet see its successor.
  // If it goes on, its place in the list is written while its children are enqueued.
  const at = goesOn && mayLag(writes) ? (value.outbox?.length ?? 0) : outbox.length;
  if (writes.length > 0) outbox.splice(at, 0, { id: crypto.randomUUID(), kind: "records", writes });
  for (const message of toJobs) outbox.push({ id: crypto.randomUUID(), kind: "job", message });
  for (const message of toGroups) outbox.push({ id: crypto.randomUUID(), kind: "group", message });
  return outbox.length === 0 ? value : { ...value, outbox };
}

/** Notes which jobs are added. `added` has their positions by the id of their effect. */
export function withAdded(value: HasOutbox, added: ReadonlyMap<string, readonly number[]>): HasOutbox {
  const outbox = value.outbox?.map((effect) =>
    effect.kind === "enqueue"
      ? { ...effect, added: [...new Set([...(effect.added ?? []), ...(added.get(effect.id) ?? [])])] }
      : effect,
  );
  return { ...value, outbox };
}

export function withoutEffects<T extends HasOutbox>(value: T, done: readonly Effect[] = []): T {
  const ids = new Set(done.map(({ id }) => id));
  const left = value.outbox?.filter(({ id }) => !ids.has(id));
  return { ...value, outbox: left?.length ? left : undefined };
}
