/**
 * Passes an ordered key's turn from a job that is done to the next one, in four round trips instead of seven:
 *
 * 1. The worker writes its verdict, and reads the key's entry and the head of its line.
 * 2. It lists that job, and reads its record.
 * 3. It publishes the job's copy.
 * 4. It takes the job over, if it gets the copy. Another worker takes up to two more round trips for that.
 *
 * The first reads come too early to show that no job waits, because a producer that sees the key's job running
 * leaves the turn to its worker. So in any other case, the key is advanced as usual.
 *
 * @module
 */
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { type Ledger, needsGate } from "../limits/ledger.ts";
import { identifyStored } from "../messages/identity.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { StateEntry } from "../state/store.ts";
import { type JobRecord, jobRecordKey } from "../tracking/record.ts";
import type { WaitingJob } from "./line.ts";
import { readLine } from "./read_line.ts";
import { type KeyTurn, stageOf, turnsKey } from "./stored_turn.ts";

export interface NextInLine {
  /** The key's entry, which lists only the job before. */
  readonly list: StateEntry<KeyTurn[]>;
  readonly stored: StoredMessage;
}

/**
 * Returns the next job in the key's line, if a handover is possible. Call while the write that ends a job is
 * in flight. Never rejects.
 *
 * @param inLineAt the sequence of the job's own message, if a quick job ends before that has left the line.
 */
export async function readNextInLine(
  { store, names, throttle }: NatsQueueState,
  api: JetStreamApi,
  record: JobRecord,
  inLineAt = 0,
): Promise<NextInLine | undefined> {
  const { key } = record;
  if (key === undefined || !isOnlyOrdered(throttle.ledger.value) || !hasWaited(record)) return undefined;
  const job = jobRecordKey(record);
  try {
    const [list, [stored]] = await Promise.all([
      store.read<KeyTurn[]>(api, turnsKey(key)),
      readLine(names, api, key, inLineAt + 1),
    ]);
    return list?.value.length === 1 && list.value[0]?.job === job && stored ? { list, stored } : undefined;
  } catch {
    return undefined;
  }
}

/** Gives the turn to that job. Returns undefined if the key, the job or the rules have changed since. */
export async function handOver(
  { store, names }: NatsQueueState,
  api: JetStreamApi,
  { list, stored }: NextInLine,
  rules: Promise<Ledger | undefined>,
): Promise<WaitingJob | undefined> {
  const identity = identifyStored(names, stored);
  const turn = { job: jobRecordKey(identity), turn: identity.turn ?? 0, sequence: stored.sequence };
  const [listed, entry, ledger] = await Promise.all([
    store.replace(api, list.key, list, [turn]),
    store.read<JobRecord>(api, turn.job),
    rules,
  ]);
  const mayLeave = listed && stageOf(turn, entry?.value) === "inLine" && isOnlyOrdered(ledger);
  return mayLeave ? { stored, entry, dueAt: undefined, isHandover: true } : undefined;
}

function isOnlyOrdered(ledger: Ledger | undefined): boolean {
  return ledger?.perKey?.ordered === true && !needsGate(ledger);
}

/**
 * False if the queue stored nothing between the job's enqueue and its turn.
 * That saves a lone job the reads for a handover.
 */
function hasWaited({ former, message }: JobRecord): boolean {
  return former?.at(-1)?.sequence !== (message?.sequence ?? 0) - 1;
}
