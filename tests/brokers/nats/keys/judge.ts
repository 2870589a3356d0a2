/**
 * Judges order and limits from the notes of workers. An attempt counts only while its lease is alive, so a
 * machine that stalls causes no false alarm.
 *
 * @module
 */
import type { Broker, QueueRules } from "../../../../src/broker.ts";

export const LIMITS = {
  ordered: { perKey: { ordered: true } },
  perKey: { perKey: { running: 2 } },
  unlimited: {},
  running: { running: 3 },
} as const;

/** Times are Unix milliseconds. */
export type WorkerNote =
  | { kind: "lease"; lease: string; until: number }
  | { kind: "start"; attempt: string; lease: string; key?: string | undefined; number: number; at: number }
  | { kind: "end"; attempt: string; at: number };

/** Notes until when the broker has promised each lease. */
export function notingLeases(
  broker: Broker,
  note: (queue: string, note: WorkerNote & { kind: "lease" }, claimedIds: string[]) => void,
): Broker {
  const open = broker.queue.bind(broker);
  broker.queue = (name, settings) => {
    const queue = open(name, settings);
    const [claim, renew] = [queue.claim.bind(queue), queue.renew.bind(queue)];
    const ends = new Map<string, number>();
    queue.claim = async (request) => {
      const lease = request.leaseId;
      const until = ends.get(lease) ?? Date.now() + settings.leaseMs;
      ends.set(lease, until);
      const reply = await claim(request);
      const ids = reply.deliveries.map(({ id }) => id);
      if (ids.length > 0) note(name, { kind: "lease", lease, until }, ids);
      return reply;
    };
    queue.renew = async (leases) => {
      const until = Date.now() + settings.leaseMs;
      const results = await renew(leases);
      for (const [at, lease] of leases.entries()) {
        // The worker has given up a lease whose renewal is confirmed too late.
        if (results[at] === "lost" || Date.now() >= (ends.get(lease) ?? 0)) continue;
        ends.set(lease, until);
        note(name, { kind: "lease", lease, until }, []);
      }
      return results;
    };
    return queue;
  };
  return broker;
}

/** Notes the start of an attempt, and its end when the result is disposed of. */
export function notedAttempt(
  { leaseId: lease, key, body: number }: { leaseId: string; key: string | undefined; body: number },
  note: (note: WorkerNote) => void,
): Disposable {
  const attempt = crypto.randomUUID();
  note({ kind: "start", attempt, lease, key, number, at: Date.now() });
  return { [Symbol.dispose]: () => note({ kind: "end", attempt, at: Date.now() }) };
}

/** Returns the broken rules, and how many attempts were judged. A key's numbers rise in enqueue order. */
export function judge(notes: readonly WorkerNote[], { running = Infinity, perKey }: QueueRules) {
  const ends = new Map<string, number>();
  for (const note of notes) {
    if (note.kind === "lease") ends.set(note.lease, Math.max(note.until, ends.get(note.lease) ?? 0));
    if (note.kind === "end") ends.set(note.attempt, note.at);
  }
  const attempts = notes
    .filter((note) => note.kind === "start")
    .filter(({ at, lease }) => at < (ends.get(lease) ?? 0))
    .map((one) => ({ ...one, end: Math.min(ends.get(one.attempt) ?? one.at, ends.get(one.lease) ?? 0) }))
    .sort((a, b) => a.at - b.at);
  const faults: string[] = [];
  const last = new Map<string | undefined, number>();
  let active: typeof attempts = [];
  for (const one of attempts) {
    active = [...active.filter(({ end }) => end > one.at), one];
    const ofKey = active.filter(({ key }) => key === one.key);
    if (active.length > running) faults.push(`${active.map(({ number }) => number)} ran at once`);
    if (one.key === undefined) continue;
    if (ofKey.length > (perKey?.ordered ? 1 : (perKey?.running ?? Infinity)))
      faults.push(`${ofKey.map(({ number }) => number)} of key ${one.key} ran at once`);
    if (perKey?.ordered && one.number < (last.get(one.key) ?? 0))
      faults.push(`${one.number} of key ${one.key} began after ${last.get(one.key)}`);
    last.set(one.key, one.number);
  }
  return { faults, judged: attempts.length };
}
