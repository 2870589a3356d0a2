/**
 * Keys: fair turns, strict order, and a limit on each key's running jobs.
 *
 * A job with a key has a record, and waits in its key's line, a subject that no consumer delivers. An entry in
 * the state lists the key's jobs that have a turn. `advance` drops those whose records show that their turn is
 * over, and adds the first jobs of the line. It then copies these to the ready jobs. From there on they are
 * claimed, retried and cancelled like any other job. The next job gets its turn once none of the key is ready.
 *
 * A crash cannot break this:
 *
 * - A job is listed before it is ready, by compare-and-set. So no two clients give away the same turn.
 * - A job leaves its line only after its copy is stored. Its record makes a second copy stale.
 * - `advance` works from stored data alone, and finishes what another client began. Anyone may repeat it.
 * - A worker advances before it acks, so the redelivery does it if the worker dies. If a producer dies, the
 *   key's next enqueue does it, or `repair`, or the sweeper.
 *
 * @module
 */
import { BrokerError, fullJitter } from "../../kit/core.ts";
import { isUrgent } from "../../kit/messages.ts";
import type { JetStreamApi } from "../api.ts";
import { allEnded, batched, getMessage } from "../batched.ts";
import { identifyStored } from "../identity.ts";
import type { Ledger } from "../limits/ledger.ts";
import { toToken } from "../names.ts";
import { StreamFullError } from "../publish.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { sleepFor } from "../sleep.ts";
import type { StoredEntry } from "../state/store.ts";
import {
  hasEnded,
  isPending,
  type JobRecord,
  type JobRecordReader,
  jobRecordKey,
} from "../tracking/record.ts";
import { firstInLine, leaveLine, readLine, someWaitingKeys, type WaitingJob } from "./line.ts";

/** The first token of a key's entry. */
export const KEY = "key";

/** The pause between two repairs that find nothing, in milliseconds. */
const REPAIR_EVERY_MS = 5_000;
/** A message counts as lost only after this many milliseconds, because a new leader may not show it at once. */
const LOST_AFTER_MS = 5_000;

interface KeyTurn {
  /** The key of the job's record. */
  readonly job: string;
  /** The record's turn while the job was in the line, and its message there. */
  readonly turn: number;
  readonly sequence: number;
}

export interface Advance {
  readonly key: string;
  /** How many jobs to make ready. Default 1. Ask for more only if no other jobs are ready. */
  readonly count?: number;
  /** The record whose change is the reason. */
  readonly changed?: JobRecord;
  /** True to end the turns of jobs whose message was purged. */
  readonly isRepair?: boolean;
  /** True for an enqueue. It reads the line only if a turn is free, because the first job may be large. */
  readonly isEnqueue?: boolean;
}

export class KeyTurns {
  readonly #queue: NatsQueueState;
  #repairAt = -Infinity;

  constructor(queue: NatsQueueState) {
    this.#queue = queue;
  }

  /** Makes the next jobs of a key ready, if it is their turn. Returns true if it was. */
  advance(api: JetStreamApi, advance: Advance): Promise<boolean> {
    return this.#advanceAll(api, "", advance);
  }

  /** Call when a claim found nothing. Advances a few keys, however many wait. Returns true if one was stuck. */
  async repair(timeoutMs: number): Promise<boolean> {
    const queue = this.#queue;
    if (!queue.mayHaveLines || !queue.store.exists || queue.now() < this.#repairAt) return false;
    this.#repairAt = queue.now() + REPAIR_EVERY_MS;
    const api = await queue.api("claim", timeoutMs);
    const keys = await someWaitingKeys(queue, api);
    const wasStuck = (await allEnded(keys.map((key) => this.advance(api, { key, isRepair: true })))).includes(
      true,
    );
    if (wasStuck) this.#repairAt = -Infinity;
    return wasStuck;
  }

  readonly #advanceAll = batched<Advance, boolean>(async (api, _, advances) => {
    const queue = this.#queue;
    const rules = queue.throttle.ledger.read(api);
    const byKey = [...Map.groupBy(advances, ({ key }) => key)];
    const chosen = await allEnded(byKey.map(([key, own]) => this.#choose(api, key, own, rules)));
    // Each key's first job goes before any key's second.
    const inRounds = chosen.flatMap((jobs) => [...jobs.entries()]).sort(([a], [b]) => a - b);
    try {
      await allEnded(inRounds.map(([, job]) => leaveLine(queue, api, job)));
    } catch (error) {
      if (!(error instanceof StreamFullError)) throw error;
      // The caller's ack must go on, because it makes room.
      queue.link.warn(`Jobs of queue ${queue.name} cannot take their key's turn. ${error.message}`, true);
      this.#repairAt = -Infinity;
      return advances.map(() => false);
    }
    const advanced = new Set(byKey.filter((_, at) => chosen[at]?.length).map(([key]) => key));
    return advances.map(({ key }) => advanced.has(key));
  });

  /** Updates the entry of a key. Returns the jobs that have a turn and are still in the line. */
  async #choose(
    api: JetStreamApi,
    key: string,
    advances: readonly Advance[],
    rules: Promise<Ledger | undefined>,
  ): Promise<WaitingJob[]> {
    const queue = this.#queue;
    const { store, names } = queue;
    const entryKey = `${KEY}.${toToken(key)}`;
    const until = queue.now() + api.timeoutMs;
    for (let conflicts = 0; queue.now() < until; conflicts += 1) {
      if (conflicts > 1) await sleepFor(fullJitter(conflicts, queue.options.random(), 4, 100));
      const [entry, early, { perKey, rate } = {}] = await Promise.all([
        store.read<KeyTurn[]>(api, entryKey),
        advances.every(({ isEnqueue }) => isEnqueue) ? undefined : readLine(names, api, key),
        rules,
      ]);
      const read = this.#reader(api);
      const limit = perKey?.ordered ? 1 : (perKey?.running ?? Infinity);
      const changed = advances.flatMap((one) => one.changed ?? []);
      const repairs = advances.some(({ isRepair }) => isRepair) ? entry : undefined;
      // Without a limit, running jobs are not listed. One that returns with its turn is listed again.
      const returned = changed.filter(({ isInTurn }) => isInTurn).map((one) => turnOf(one, one.turn - 1));
      const [known] = await Promise.all([
        this.#unfinished(api, withOthers(entry?.value ?? [], returned), read, repairs),
        ...(early ?? []).map((stored) => read(jobRecordKey(identifyStored(names, stored)))),
      ]);
      const kept = known
        .filter(({ stage }) => stage !== "running" || limit < Infinity)
        .map(({ turn }) => turn);
      const wanted = known.every(({ stage }) => stage === "running")
        ? Math.max(...advances.map(({ count = 1 }) => count))
        : 0;
      const isListed = (job: string): boolean => kept.some((turn) => turn.job === job);
      const free = Math.min(wanted, limit - kept.length);
      const head = early ?? (free > 0 ? await readLine(names, api, key) : []);
      const next = await firstInLine(queue, api, { key, head, read, isListed }, free);
      const urgent = changed.filter(
        (one) => rate && !perKey?.ordered && one.message?.isInLine && isUrgent(one.signals),
      );
      const joining = [...next.map(({ record }) => record), ...urgent].map((one) => turnOf(one, one.turn));
      const turns = withOthers(kept, joining).slice(0, Math.max(limit, kept.length));
      if (!(await this.#write(api, entryKey, entry, turns))) continue;

      const atHand = [...head, ...next.map(({ stored }) => stored)];
      const leaving = turns.map(async (turn) => {
        const entry = await read(turn.job);
        if (stageOf(turn, entry?.value) !== "inLine") return [];
        const stored =
          atHand.find(({ sequence }) => sequence === turn.sequence) ??
          (await getMessage(api, names.jobs, { seq: turn.sequence }));
        return stored && jobRecordKey(identifyStored(names, stored)) === turn.job ? [{ stored, entry }] : [];
      });
      return (await allEnded(leaving)).flat();
    }
    throw new BrokerError(
      "nats",
      api.verb,
      `Cannot ${api.verb}: a key of queue ${queue.name} has too many writers. Try again`,
    );
  }

  /** Returns false after a conflict. */
  async #write(
    api: JetStreamApi,
    key: string,
    entry: StoredEntry<KeyTurn[]> | undefined,
    turns: KeyTurn[],
  ): Promise<boolean> {
    const { store } = this.#queue;
    if (JSON.stringify(turns) === JSON.stringify(entry?.value ?? [])) return true;
    if (entry === undefined || turns.length > 0)
      return (await store.replace(api, key, entry, turns)) !== undefined;
    await store.remove(api, entry);
    return true;
  }

  /** @param repairs the key's entry, if lost messages are to be looked for. */
  async #unfinished(
    api: JetStreamApi,
    turns: readonly KeyTurn[],
    read: JobRecordReader,
    repairs: StoredEntry<unknown> | undefined,
  ): Promise<{ turn: KeyTurn; stage: Stage }[]> {
    const checking = turns.map(async (turn) => {
      const entry = await read(turn.job);
      const stage = stageOf(turn, entry?.value);
      const isOver =
        stage === "over" || (repairs && (await this.#isLost(api, turn, entry, (entry ?? repairs).storedAt)));
      return isOver ? [] : [{ turn, stage }];
    });
    return (await allEnded(checking)).flat();
  }

  async #isLost(
    api: JetStreamApi,
    { job, sequence }: KeyTurn,
    entry: StoredEntry<JobRecord> | undefined,
    since: number,
  ): Promise<boolean> {
    const { store, names } = this.#queue;
    if (since + LOST_AFTER_MS > (await this.#queue.serverNow(api)) || (entry && isPending(entry.value)))
      return false;
    const stored = await getMessage(api, names.jobs, { seq: entry?.value.message?.sequence ?? sequence });
    if (stored && jobRecordKey(identifyStored(names, stored)) === job) {
      // A cluster can lose the report of a message, and then no worker would ask for it.
      if (entry?.value.state !== "held") this.#queue.stored(stored.subject);
      return false;
    }
    await store.catchUp(api);
    return (await store.read(api, job))?.revision === entry?.revision;
  }

  /** Returns a function that reads each record once, so that one decision has one view of it. */
  #reader(api: JetStreamApi): JobRecordReader {
    const reads = new Map<string, ReturnType<JobRecordReader>>();
    return (job) => {
      const reading = reads.get(job) ?? this.#queue.store.read<JobRecord>(api, job);
      reads.set(job, reading);
      return reading;
    };
  }
}

/** A job that is `next` is ready, or keeps its turn during a delay. */
type Stage = "inLine" | "next" | "running" | "over";

function stageOf({ turn }: KeyTurn, record: JobRecord | undefined): Stage {
  if (record === undefined || (record.turn <= turn && !hasEnded(record))) return "inLine";
  const { isInTurn, state, wasHeld } = record;
  if (isInTurn && (state === "held" || wasHeld)) return "running";
  return isInTurn && (state === "ready" || state === "delayed") ? "next" : "over";
}

function turnOf(record: JobRecord, turn: number): KeyTurn {
  return { job: jobRecordKey(record), turn, sequence: record.message?.sequence ?? 0 };
}

/** Adds the turns of the jobs that have none. */
function withOthers(turns: readonly KeyTurn[], others: readonly KeyTurn[]): KeyTurn[] {
  return [...turns, ...others].filter((one, at, all) => all.findIndex(({ job }) => job === one.job) === at);
}
