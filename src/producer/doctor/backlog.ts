/**
 * Turns the diagnosis of the user's queues into findings. It only reads.
 *
 * @module
 */
import type { BrokerQueue } from "../../broker.ts";
import { type Finding, failed, ok, skipped, warning } from "../../diagnostics.ts";
import { QueueAbsentError } from "../../errors.ts";
import { FAULTS } from "../../worker/diagnosis/causes.ts";
import { type DiagnosedApp, diagnoseQueues } from "../../worker/diagnosis/diagnose_queues.ts";
import { lastDrainWords } from "../../worker/drain/report_words.ts";
import { type QueueReading, readQueue } from "../../worker/history/activity.ts";
import { failedFinding } from "./failure.ts";

const CHECK = "backlog";

export interface Backlog {
  readonly reading: QueueReading;
  /** The finding, unless the diagnosis has one. */
  readonly otherwise: Finding;
}

/** Opens one of the user's queues and reads it. Never rejects. */
export async function readBacklog({ broker }: DiagnosedApp, queue: BrokerQueue): Promise<Backlog> {
  const { name } = queue;
  try {
    await queue.open();
    const reading = await readQueue(broker, queue);
    const { sizes } = reading;
    const otherwise = sizes
      ? ok(CHECK, `Queue ${name}: ${sizes.ready} ready, ${sizes.held} running`)
      : skipped(CHECK, `The broker cannot count the jobs of queue ${name}`);
    return { reading, otherwise };
  } catch (error) {
    const isAbsent = error instanceof QueueAbsentError;
    const otherwise = isAbsent ? ok(CHECK, `Queue ${name} is not created yet`) : failedFinding(CHECK, error);
    return { reading: { sizes: null }, otherwise };
  }
}

/** Returns a finding for each queue, after one for the last drain if that is known. */
export async function checkBacklogs(
  app: DiagnosedApp,
  backlogs: ReadonlyMap<string, Backlog>,
): Promise<Finding[]> {
  const readings = new Map([...backlogs].map(([name, { reading }]) => [name, reading]));
  const conditions = await diagnoseQueues(app, readings);
  const findings = [...backlogs].map(([name, { otherwise }]) => {
    const diagnosis = conditions.get(name)?.diagnosis;
    if (diagnosis === undefined || otherwise.status === "failed") return otherwise;
    const finding = FAULTS.some((cause) => cause === diagnosis.cause) ? failed : warning;
    return finding(CHECK, `Queue ${name}: ${diagnosis.message}`, diagnosis.fix);
  });
  const drains = [...conditions.values()].flatMap(({ lastDrain }) => lastDrain ?? []);
  const [last] = drains.sort((a, b) => b.at - a.at);
  return last?.report ? [ok("drains", lastDrainWords(last, app.platform.wallNow())), ...findings] : findings;
}
