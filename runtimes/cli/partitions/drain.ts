/**
 * Drains several partitions. One that fails is reported, and the others go on.
 *
 * @module
 */

import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { definitionIn } from "../../../src/partitions/definition.ts";
import {
  type DrainFunction,
  drainPartitions,
  joined as joinedReports,
} from "../../../src/partitions/drains.ts";
import type { DrainReport } from "../../../src/worker/drain/drain.ts";
import type { CheckedDrainDeps } from "../../../src/worker/drain/options.ts";
import type { Context } from "../command.ts";
import type { EventLog } from "../output/event_log.ts";
import { checkSources } from "../queues.ts";
import type { OpenPartitions } from "./brokers.ts";
import { reportIn } from "./run.ts";

export interface DrainOutcome {
  /** Undefined if every partition has failed. */
  readonly report: DrainReport | undefined;
  readonly hasFailed?: boolean;
}

/** Drains within one budget. */
export async function drainOpened(
  { io }: Context,
  { list, names, verify, open }: OpenPartitions,
  definition: WorkerDefinition,
  deps: Omit<CheckedDrainDeps, "broker">,
  events: EventLog,
): Promise<DrainOutcome> {
  const failed = new Set<string>();
  const fail = (name: string, error: unknown): number => {
    // The budget is too small, which is no fault of this partition.
    if (error instanceof RangeError) throw error;
    failed.add(name);
    reportIn(name, error, io);
    return 0;
  };
  const run = async (name: string, drain: DrainFunction): Promise<void> => {
    if (failed.has(name)) return;
    const { broker, spec } = await open(name);
    checkSources(spec, definition);
    await drain(definitionIn(list, name, definition), { ...deps, broker, on: events.in(name).listener }, {});
  };
  const report = await drainPartitions(
    names,
    (name) => verify(name).catch((error) => fail(name, error)),
    (name, drain) => run(name, drain).catch((error) => fail(name, error)),
    deps.platform,
    deps.budget,
  );
  return drained(report, names.length, failed.size);
}

/** Sends one request to each partition, so each has the whole budget. */
export async function drainRemote(
  context: Context,
  names: readonly string[],
  drain: (context: Context) => Promise<DrainReport>,
): Promise<DrainOutcome> {
  const reports: DrainReport[] = [];
  await Promise.all(
    names.map((name) =>
      drain({ ...context, partition: { name } }).then(
        (report) => reports.push(report),
        (error) => reportIn(name, error, context.io),
      ),
    ),
  );
  return drained(joinedReports(reports), names.length, names.length - reports.length);
}

function drained(report: DrainReport, partitions: number, failures: number): DrainOutcome {
  if (failures === 0) return { report };
  // Nobody knows what is left in a partition that has failed.
  return {
    report: failures < partitions ? joinedReports([report], report.stopped) : undefined,
    hasFailed: true,
  };
}
