/**
 * The changes of the index that travel with a worker's saves and verdicts. So a run and its entry change
 * together.
 *
 * @module
 */
import { type Delivery, isFullBroker, PARENT_HEADER, supports, type Verdict } from "../../broker.ts";
import { LISTED_HEADER, TAGS_HEADER } from "../../define/checked.ts";
import { entryOf, facetsOf, firstPlace, placeAt, recordNamesOf, recordsOf } from "../../job/list/entries.ts";
import { ACTS_ON, hasEnded } from "../../job/list/types.ts";
import { FIRST_SWEEP_MS, type Write } from "../../job/pages.ts";
import type { JobContext } from "../../job/running/job_context.ts";
import { changeSaved, readSaved } from "../../job/saved.ts";
import type { Listing } from "../../job/saved_run.ts";
import type { Status } from "../../job/status.ts";
import { causeIn } from "../../root_cause.ts";
import { ignoreRejection } from "../../util/async.ts";
import { checkAt, checkRecord, dailyCheck, MINUTE_MS, sweepAt } from "./due.ts";
import type { RunSummary } from "./summary.ts";

/** The states that producers and controls list a run under. */
const SET_BY_OTHERS = ["ready", "delayed", "paused"] as const;

/** A run is listed as running once it has run for this long, in milliseconds. Most deliveries end sooner. */
export const RUNNING_AFTER_MS = 1_000;

/** True if a run may stay listed in this state while it begins to run. Operators act on the other states. */
export function mayLag(listed: Status = "ready"): boolean {
  return listed !== "running" && ACTS_ON.pause.includes(listed);
}

interface ListChange extends RunSummary {
  /** Set after a restart. The run then moves to this time. */
  readonly restartedAt?: number | undefined;
  /** True after a request from outside, whose sender may have changed the entry. */
  readonly wasControlled?: boolean;
}

/** The due records that the workers and drains on each broker have written in their last minute. */
const asked = new WeakMap<object, { readonly minute: number; readonly names: Set<string> }>();

/**
 * Returns a run's new listing with the writes that lead there, or undefined if nothing has changed.
 *
 * @param old is undefined until a worker has listed the run.
 */
export function relisted(
  context: JobContext,
  delivery: Delivery,
  old: Listing | undefined,
  { error: text, restartedAt, wasControlled, ...summary }: ListChange,
): { readonly listing: Listing; readonly writes: Write[] } | undefined {
  const now = Math.floor(context.platform.wallNow());
  const before = old ?? unlisted(context, delivery);
  const place =
    restartedAt === undefined ? before.place : placeAt(context.queue.name, delivery.id, restartedAt);
  const { state, step } = summary;
  const error = causeIn(text ?? "") || undefined;
  // Callers may have changed or deleted the entry of a run that has not begun or has ended.
  const isKnown = old !== undefined && !hasEnded(old.state) && !wasControlled;
  if (isKnown && old.place === place && old.state === state && old.step === step && old.error === error)
    return undefined;
  const keep = state === "done" || state === "cancelled" ? context.options.keepDone : undefined;
  const expiresAt = keep && now + keep.forMs;
  const listing = { place, version: before.version + 1, ...summary, changedAt: now, error, expiresAt };
  const [from, to] = [entryOf(delivery, before), recordsOf(entryOf(delivery, listing))];
  const stored = recordNamesOf(from);
  const had = isKnown && !hasEnded(state) ? stored : recordNamesOf(from, SET_BY_OTHERS);
  const writes: Write[] = [
    ...to.filter(({ name, value }) => !isKnown || value !== "" || !stored.includes(name)),
    ...had.filter((name) => !to.some((record) => record.name === name)).map(deletion),
  ];
  const isAtomic = supports(context.broker, "atomic");
  if (place !== before.place && !isAtomic) {
    // The caller of the restart may still be adding its pointer at the old place.
    const check = checkAt(before.place, [facetsOf({ state: "ready" }) + before.place]);
    writes.push(checkRecord(before.place, check, FIRST_SWEEP_MS));
  }
  const needsCheck = PARENT_HEADER in delivery.headers || !isAtomic;
  const sweep = keep && sweepAt(now, now, keep.most < 1_000 ? MINUTE_MS : undefined);
  for (const due of [sweep, needsCheck && dailyCheck(now, now)])
    if (due && isTimeToAsk(context, due.name, now)) writes.push(due);
  return { listing, writes: writes.map((write) => ({ ...write, mayLag: true })) };
}

/**
 * True if this worker has not written the due record in this minute. It writes the record again each minute,
 * because the verdict that carried it may have been lost.
 */
function isTimeToAsk({ broker, queue }: JobContext, record: string, now: number): boolean {
  const name = `${queue.name} ${record}`;
  const last = asked.get(broker);
  const minute = Math.floor(now / MINUTE_MS);
  const names = last?.minute === minute ? last.names : new Set<string>();
  const isNew = !names.has(name);
  asked.set(broker, { minute, names: names.add(name) });
  return isNew;
}

/** Adds the change of the index to a verdict that no workflow has made, such as that for an invalid body. */
export function withListing(context: JobContext, delivery: Delivery, verdict: Verdict): Verdict {
  const { isWorkflow, broker, queue, log } = context;
  if (!isWorkflow && !(LISTED_HEADER in delivery.headers && isFullBroker(broker))) return verdict;
  if (verdict.kind !== "ack" && verdict.kind !== "dead") return verdict;
  if (!isWorkflow) {
    const message = "The job has tags, but the list of runs drops it, because its queue has a plain handler";
    if (TAGS_HEADER in delivery.headers) ignoreRejection(log?.("warn", message, { queue: queue.name }));
    return {
      ...verdict,
      writes: recordNamesOf(entryOf(delivery, unlisted(context, delivery)), SET_BY_OTHERS).map(deletion),
    };
  }
  const saved = readSaved(verdict.saved ?? delivery.saved);
  const change: ListChange =
    verdict.kind === "dead" ? { state: "failed", error: verdict.error } : { state: "done" };
  const { listing, writes } = relisted(context, delivery, saved.listing, change) ?? {};
  return { ...verdict, writes, saved: JSON.stringify(changeSaved(saved, { listing })) };
}

function unlisted({ queue }: JobContext, delivery: Delivery): Listing {
  const place = firstPlace(queue.name, delivery, delivery.enqueuedAt);
  return { place, version: 0, state: "ready", changedAt: 0 };
}

function deletion(name: string): Write {
  return { name, version: "1", value: undefined };
}
