/**
 * Keeps a key's jobs in the order of their enqueues. If a job may have to be sent twice, the next one would
 * overtake it, and so waits until it is stored.
 *
 * @module
 */
import type { NewJob } from "../../../src/broker.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { hasFreedIds, readFreed } from "../ids/freed_ids.ts";
import type { NatsQueueState } from "../queue_state.ts";

/** The part of an `OutgoingJob` that its order depends on. */
interface OrderedJob {
  readonly job: NewJob;
  readonly dedupeWindowMs?: number | undefined;
}

/** The jobs that must be stored before the next job of their key is sent. */
export type AwaitedJobs = ReadonlySet<OrderedJob>;

/** An enqueue's place among those that overlap. */
export interface PlaceInOrder {
  readonly before: Promise<unknown>;
  /** Lets the next enqueue publish. */
  leave(): void;
}

export class EnqueueOrder {
  /** For each key, and each id with `unique`: resolves once no job can overtake its last enqueue. */
  readonly #last = new Map<string, Promise<unknown>>();

  join(jobs: readonly OrderedJob[]): PlaceInOrder {
    const names = [...new Set(jobs.flatMap(({ job }) => [job.key ?? [], job.unique ? job.id : []].flat()))];
    const before = Promise.all(names.map((name) => this.#last.get(name)));
    const { promise, resolve: leave } = Promise.withResolvers<void>();
    const left = Promise.all([before, promise]).then(() => {
      for (const name of names) if (this.#last.get(name) === left) this.#last.delete(name);
    });
    for (const name of names) this.#last.set(name, left);
    return { before, leave };
  }
}

export async function mayBeOvertaken(
  queue: NatsQueueState,
  api: JetStreamApi,
  jobs: readonly OrderedJob[],
): Promise<AwaitedJobs> {
  const inLines = jobs.filter(({ job }) => job.key !== undefined && !(job.delayMs > 0));
  const followed = [...Map.groupBy(inLines, ({ job }) => job.key).values()].flatMap((line) =>
    line.slice(0, -1),
  );
  if (followed.length === 0) return new Set();
  // A stream drops messages while its leader changes.
  const mayBeDropped = api.session.isClustered && (await queue.throttle.ledger.read(api))?.perKey?.ordered;
  return new Set(mayBeDropped ? followed : await withFreedIds(queue, api, followed));
}

/** The server first takes these jobs for duplicates. With a window of 0, they have a new message id at once. */
async function withFreedIds(
  queue: NatsQueueState,
  api: JetStreamApi,
  jobs: readonly OrderedJob[],
): Promise<OrderedJob[]> {
  const asked = jobs.filter(({ job, dedupeWindowMs }) => job.dedupe && !job.unique && dedupeWindowMs !== 0);
  if (asked.length === 0 || !(await hasFreedIds(queue, api))) return [];
  const freed = await Promise.all(asked.map(({ job }) => readFreed(queue, api, job.id)));
  return asked.filter((_, at) => freed[at] !== undefined);
}

/** Returns the indexes of the jobs that can be sent together, round by round. Keys share their rounds. */
export function roundsOf(jobs: readonly OrderedJob[], awaited?: AwaitedJobs): number[][] {
  if (!awaited?.size && jobs.length > 0) return [[...jobs.keys()]];
  const roundOfKey = new Map<string | undefined, number>();
  const byRound = Map.groupBy(jobs.keys(), (at) => {
    const one = jobs[at] as OrderedJob;
    const round = roundOfKey.get(one.job.key) ?? 0;
    if (awaited?.has(one)) roundOfKey.set(one.job.key, round + 1);
    return round;
  });
  return [...byRound.values()];
}
