/**
 * Compares the index of a queue's runs with the runs.
 *
 * @module
 */
import { deepStrictEqual } from "node:assert";
import type { Broker, BrokerQueue, QueueRecord } from "../../../src/broker.ts";
import { ALL_RUNS_PREFIX, readRunEntry, recordsOf } from "../../../src/job/list/entries.ts";
import { LIST_DUE_PREFIX } from "../../../src/workflow/list/due.ts";

const STATES = ["ready", "delayed", "held", "dead", "done"] as const;

async function open(broker: Broker, name: string) {
  const queue = broker.queue(name, { leaseMs: 30_000, requestTimeoutMs: 30_000, dedupeWindowMs: 600_000 });
  await queue.open();
  return queue as Required<BrokerQueue>;
}

/** Returns all records of the index. */
export async function indexOf(broker: Broker, name: string): Promise<QueueRecord[]> {
  const queue = await open(broker, name);
  const all: QueueRecord[] = [];
  for (let hasMore = true; hasMore;) {
    const page = await queue.readRecords({
      kind: "range",
      after: all.at(-1)?.name ?? "list:",
      before: "list;",
    });
    all.push(...page.records);
    hasMore = page.hasMore;
  }
  return all;
}

/** Throws unless each job has one entry, and each entry has exactly its pointers. */
export async function assertIndexFits(broker: Broker, name: string): Promise<void> {
  const queue = await open(broker, name);
  const records = (await indexOf(broker, name)).filter((record) => !record.name.startsWith(LIST_DUE_PREFIX));
  const entries = records.filter((record) => record.name.startsWith(ALL_RUNS_PREFIX)).map(readRunEntry);
  const namesOf = (all: readonly QueueRecord[]) => all.map((record) => record.name).sort();
  deepStrictEqual(namesOf(records), namesOf(entries.flatMap(recordsOf)));
  const jobs = (await Promise.all(STATES.map((state) => queue.peek(state, 1_000)))).flat();
  const ended = (state: string) =>
    ({ dead: "failed", failed: "failed", done: "done", cancelled: "done" })[state];
  const shown = (all: readonly { id: string; state: string }[]) =>
    all.map(({ id, state }) => `${id} ${ended(state)}`).sort();
  deepStrictEqual(shown(entries), shown(jobs));
}
