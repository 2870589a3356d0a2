/**
 * Wakes the blockers of keys that were resumed early. Workers call it when records of pauses are due.
 *
 * A verdict cannot check that its key is still paused. So it reports its blocker in a record that is due at
 * once, and the blocker moves from there into the record of the pauses. A resume in between is a conflict.
 *
 * @module
 */
import type { MovedJob, QueueRecord } from "../../broker.ts";
import { type Blocker, PAUSES, type PauseStore, readPauses, stampOf, wakeAt, writePauses } from "./store.ts";

/** The most wakes of one call. With more, a short drain could end before it has written its progress. */
const MAX_WAKES = 4;
const MAX_REPORTS = 500;
/** How far from the end of its pause a blocker can be due, in milliseconds. */
const SLACK_MS = { sameStamp: 600_000, otherStamp: 5_000 } as const;

/** Takes all records that are due. Returns false if another worker is doing the same. */
export async function tendBlockers(store: PauseStore, due: readonly QueueRecord[]): Promise<boolean> {
  const own = due.filter(({ name }) => name.startsWith(PAUSES));
  if (own.length === 0) return true;
  const reports = own.filter(({ name }) => name !== PAUSES).slice(0, MAX_REPORTS);
  const pauses = await readPauses(store);
  const listed = [...pauses.blockers, ...reports.map(({ value }): Blocker => JSON.parse(value))];
  // A job can be put back any number of times. Its last report counts.
  const all = new Set(new Map(listed.map((one) => [`${one.id} ${one.key} ${one.until}`, one])).values());
  const now = store.platform.wallNow();
  const early = [...all].filter((blocker) => blocker.until > now && wakeAt(pauses, blocker) <= now);
  for (const blocker of early.slice(0, MAX_WAKES)) {
    blocker.hiddenUntil = await wake(store, blocker, now);
    if (blocker.hiddenUntil === undefined) all.delete(blocker);
  }
  const deletes = reports.map((one) => ({ ...one, ifVersion: one.version, value: undefined }));
  return (await writePauses(store, { ...pauses, blockers: [...all] }, deletes)) !== undefined;
}

/** Wakes the blocker if it is still there. If another job with its id hides it, returns when to try again. */
export async function wake(
  { queue, send }: PauseStore,
  blocker: Blocker,
  now: number,
): Promise<number | undefined> {
  const { id } = blocker;
  for (;;) {
    const job = await send("find", () => queue.find(id, ["delayed"]));
    if (job?.dueAt === undefined) return undefined;
    if (!isBlocker(job, blocker, now)) return Math.max(job.dueAt, now + 1_000);
    await send("runNow", () => queue.runNow(id));
  }
}

/** True if the job is this blocker. Other jobs may have its id, so the due time has to fit the pause too. */
export function isBlocker(
  job: Pick<MovedJob, "id" | "key" | "dueAt" | "enqueuedAt" | "attempts" | "saved">,
  { id, key, until, stamp }: Blocker,
  now: number,
): boolean {
  // The due time is never exact: the delay began when the verdict arrived, and on the broker's clock.
  const slackMs =
    SLACK_MS[stampOf(job, job.attempts) === stamp ? "sameStamp" : "otherStamp"] + (until - now) / 100;
  return job.id === id && job.key === key && Math.abs((job.dueAt ?? 0) - until) <= slackMs;
}

/** Returns the blockers, also those that are only reported so far. Some may be gone. */
export async function blockersOf(store: PauseStore): Promise<Blocker[]> {
  // Reads the reports first.
  // Otherwise it misses a blocker that moves into the record of the pauses meanwhile.
  const reported: Blocker[] = [];
  for (let after: string | undefined = PAUSES; after !== undefined;) {
    const page = await store.queue.readRecords({ kind: "range", after, before: `${PAUSES}~` });
    reported.push(...page.records.map(({ value }) => JSON.parse(value)));
    after = page.hasMore ? page.records.at(-1)?.name : undefined;
  }
  return [...reported, ...(await readPauses(store)).blockers];
}
