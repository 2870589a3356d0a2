/**
 * Turns the diagnosis of the user's queues into findings. It changes no job.
 *
 * @module
 */
import type { BrokerQueue, FullQueue, QueueSizes } from "../broker.ts";
import { type Finding, failed, ok, skipped, warning } from "../diagnostics.ts";
import { QueueAbsentError } from "../errors.ts";
import { brokerFailure, FAULTS } from "../worker/diagnosis/causes.ts";
import {
  type DiagnosedApp,
  diagnoseQueues,
  type QueueCondition,
} from "../worker/diagnosis/diagnose_queues.ts";
import { describeUnhandled, isIdle } from "../worker/diagnosis/unhandled_schedules.ts";
import { fromNote } from "../worker/drain/last_drain.ts";
import { ADD_CRON, lastDrainWords, NO_DRAIN_YET } from "../worker/drain/report_words.ts";
import { LATE_MS, type QueueReading, readQueue } from "../worker/history/activity.ts";
import { failedFinding, reasonOf } from "./failure.ts";
import { checkGroups } from "./held_groups.ts";
import { checkStranded } from "./stranded_schedules.ts";

const CHECK = "backlog";

export interface Backlog {
  readonly queue: BrokerQueue;
  readonly reading: QueueReading;
  /** The finding, unless the diagnosis has one. */
  readonly otherwise: Finding;
  /** Names the groups that dead letters hold up. */
  readonly ofGroups?: Finding | undefined;
}

/** Opens one of the user's queues and reads it. Never rejects. */
export async function readBacklog(app: DiagnosedApp, queue: BrokerQueue): Promise<Backlog> {
  const { name } = queue;
  try {
    await queue.open();
    const reading = await readQueue(app.broker, queue);
    const { sizes } = reading;
    const mayBeStranded = !isOwn(app, name) && isIdle(reading);
    const unhandledSchedules = mayBeStranded ? await describeUnhandled(queue, app.platform) : undefined;
    const otherwise = sizes
      ? ok(CHECK, `Queue ${name}: ${sizes.ready} ready, ${sizes.held} running${otherCounts(sizes)}`)
      : skipped(CHECK, `The broker cannot count the jobs of queue ${name}`);
    const ofGroups = isOwn(app, name) ? await checkGroups(queue) : undefined;
    return { queue, reading: { ...reading, unhandledSchedules }, otherwise, ofGroups };
  } catch (error) {
    const unread = (otherwise: Finding): Backlog => ({ queue, reading: { sizes: null }, otherwise });
    if (error instanceof QueueAbsentError) return unread(ok(CHECK, `Queue ${name} is not created yet`));
    if (isOwn(app, name)) return unread(failedFinding(CHECK, error));
    return unread(skipped(CHECK, `Queue ${name} is not this app's, and was not read. ${reasonOf(error)}`));
  }
}

/**
 * Returns a finding for each queue, after one for the last drain if that is known.
 *
 * @param reported a queue that an earlier report has covered. Only its record of the last drain is needed.
 * @param isPartial true if other reports cover some of the broker's queues, and with them their drains.
 */
export async function checkBacklogs(
  app: DiagnosedApp,
  backlogs: ReadonlyMap<string, Backlog>,
  reported?: string,
  isPartial = false,
): Promise<Finding[]> {
  const readings = new Map([...backlogs].map(([name, { reading }]) => [name, reading]));
  const conditions = await diagnoseQueues(app, readings);
  const queues = [...backlogs]
    .filter(([name]) => name !== reported)
    .map(([name, backlog]) => ({ name, ...backlog, ...conditions.get(name) }));
  // Notes that name none of this app's queues are another app's.
  // If that app's cron is rare, its backlog must not fail `--strict` here.
  const ofOtherApps = [...readings.values()].flatMap(({ drainNote }) => {
    const names = fromNote(drainNote)?.queues ?? [];
    return names.some((name) => isOwn(app, name)) ? [] : names;
  });
  const now = app.platform.wallNow();
  // A busy drain is on record only in the queues that had jobs. Without notes, an idle one is not at all.
  const hasOtherDrains = queues.some(
    ({ name, lastDrain }) =>
      !isOwn(app, name) && lastDrain && (!app.broker.noteDrain || now - lastDrain.at < 2 * LATE_MS),
  );
  const findings = queues.map(async ({ name, queue, reading: { sizes }, otherwise, ...condition }) => {
    const { diagnosis, unhandledSchedules } = condition;
    if (unhandledSchedules !== undefined) {
      const mayHaveCron = isPartial || hasOtherDrains || ofOtherApps.includes(name);
      return (
        (await checkStranded(queue as FullQueue, app.platform, unhandledSchedules, mayHaveCron)) ?? otherwise
      );
    }
    const isUnread = otherwise.status === "failed" && diagnosis?.cause !== "broker-failed";
    if (diagnosis === undefined || isUnread) return otherwise;
    const isFault = FAULTS.some((cause) => cause === diagnosis.cause);
    const finding = isFault ? failed : ofOtherApps.includes(name) ? skipped : warning;
    const counts = sizes?.dead || sizes?.delayed ? ` (${sizes.held} running${otherCounts(sizes)})` : "";
    return finding(CHECK, `Queue ${name}: ${diagnosis.message}${counts}`, diagnosis.fix);
  });
  const own = queues.filter(({ name }) => isOwn(app, name));
  const heldGroups = own.flatMap(({ ofGroups }) => ofGroups ?? []);
  return [...checkLastDrain(own, now), ...(await Promise.all(findings)), ...heldGroups];
}

/** Returns the lasting errors of the worker beside the app, for a broker that cannot be asked. */
export function checkWorkerAlone(app: DiagnosedApp): Finding[] {
  return (app.definition?.queues ?? []).flatMap(({ handler: { queue } }) => {
    const error = app.brokerErrorOf?.(queue.name);
    if (error === undefined) return [];
    const { message, fix } = brokerFailure(error);
    return failed(CHECK, `Queue ${queue.name}: ${message}`, fix);
  });
}

function checkLastDrain(queues: readonly (Backlog & QueueCondition)[], now: number): Finding[] {
  if (queues.some(({ awaitsCron }) => awaitsCron)) return [skipped("drains", NO_DRAIN_YET, ADD_CRON)];
  // Beside a backlog, an `empty` report would mislead. It is an earlier drain's, or another object's.
  const hasBacklog = queues.some(({ reading }) => reading.sizes?.ready);
  const drains = queues.flatMap(({ lastDrain }) => lastDrain ?? []);
  const [last] = drains.sort((a, b) => b.at - a.at);
  const isShown = last?.report && !(hasBacklog && last.report.stopped === "empty");
  return isShown ? [ok("drains", lastDrainWords(last, now))] : [];
}

/** Returns the counts that are usually 0, each after a comma. */
function otherCounts({ delayed, dead, paused }: QueueSizes): string {
  const parts = [
    delayed > 0 && `${delayed} retrying or delayed`,
    dead > 0 && `${dead} failed`,
    paused && "paused",
  ];
  return parts.map((part) => (part ? `, ${part}` : "")).join("");
}

/** True if the app declares the queue, or if its code is unknown. */
function isOwn({ definition }: DiagnosedApp, name: string): boolean {
  return definition?.queues.some(({ handler }) => handler.queue.name === name) ?? true;
}
