/**
 * Metrics for Prometheus.
 *
 * @module
 */

import { type Broker, isFullBroker, type QueueSizes } from "../../broker.ts";
import { BrokerError } from "../../errors.ts";
import type { Platform } from "../../platform.ts";
import { TROUBLES } from "../../producer/problems.ts";
import { RECENT_COUNTS, sumsByQueue } from "../../worker/drain/recent_counts.ts";
import type { QueueStats } from "../../worker/events.ts";
import { COUNTS, type Counts, named } from "../../worker/history/entries.ts";
import type { RunningWorker } from "../../worker/worker.ts";
import type { Histogram } from "../history/histogram.ts";
import type { QueueHistograms, WorkerHistory } from "../history/in_memory.ts";
import type { QueueRegistry } from "../registry.ts";
import { Refusal } from "../request.ts";
import { type QueueReports, reportQueues } from "./queue_reports.ts";

/** The content type of Prometheus' text format. */
export const METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8";

interface MetricsOptions {
  readonly registry: QueueRegistry;
  readonly broker: Broker;
  readonly platform: Platform;
  readonly worker: RunningWorker | undefined;
  /** Undefined if no worker runs beside the app. */
  readonly history: WorkerHistory | undefined;
  /** Returns the lines of that worker. */
  readonly ownMetrics: (() => readonly string[]) | undefined;
}

export const SHARD_PATTERN = /^([1-9]\d{0,5})\/([1-9]\d{0,5})$/;

/** Returns a function that selects the queues of a shard by index. `2/5` has every fifth, from the second. */
function selectShard(shard: string): (index: number) => boolean {
  const [number = 0, count = 0] = SHARD_PATTERN.exec(shard)?.slice(1).map(Number) ?? [];
  if (number >= 1 && number <= count) return (index) => index % count === number - 1;
  throw new Refusal(400, "invalid-option", "Invalid shard: expected its number and the total, such as 2/5");
}

/**
 * Returns all metrics as text. The worker's counters are there even if the broker cannot be reached.
 *
 * @param shard selects the queues whose jobs are counted.
 */
export async function metricsOf(options: MetricsOptions, shard = "1/1"): Promise<string> {
  const { broker, platform, ownMetrics } = options;
  const sizes = new Map<string, QueueSizes>();
  let ofAllWorkers: readonly string[] = [];
  const unreadable: Sample[] = [];
  let isBrokerUp = true;
  let omitted: number | undefined;
  try {
    const reports = await reportQueues(options, { isSelected: selectShard(shard) });
    ofAllWorkers = historyMetrics(reports);
    if (reports.omitted > 0) omitted = reports.omitted;
    for (const report of reports.queues) {
      if (report.sizes !== null) sizes.set(report.queue, report.sizes);
      unreadable.push([{ queue: report.queue }, report.error === undefined ? 0 : 1]);
    }
  } catch (error) {
    if (!(error instanceof BrokerError)) throw error;
    isBrokerUp = false;
  }
  return [
    ...(ownMetrics?.() ?? []),
    ...queueMetrics([...sizes], isFullBroker(broker), platform.wallNow()),
    ...ofAllWorkers,
    ...metric(
      "eddy_queue_unreadable",
      "gauge",
      "1 if the broker is up, but the queue cannot be read",
      unreadable,
    ),
    ...metric(
      "eddy_omitted_queues",
      "gauge",
      "Queues beyond the request limit. Scrape in shards: ?shard=1/2",
      [[{}, omitted]],
    ),
    ...metric("eddy_broker_up", "gauge", "1 if the broker can be reached", [[{}, isBrokerUp ? 1 : 0]]),
    ...metric(
      "eddy_broker_requests_total",
      "counter",
      "Requests made to the broker; on NATS, connections opened",
      [[{}, broker.requests]],
    ),
    "",
  ].join("\n");
}

/** Returns the metrics of the worker beside the app. */
export function ownMetricsOf(worker: RunningWorker, history: WorkerHistory): readonly string[] {
  return [...workerMetrics(worker.stats()), ...histogramMetrics(history.histograms)];
}

type Sample = readonly [labels: Readonly<Record<string, string>>, value: number | undefined];

/** Returns a metric's lines, or none without a value. Queue names and states need no escaping. */
function metric(
  name: string,
  type: "counter" | "gauge",
  help: string,
  samples: readonly Sample[],
): readonly string[] {
  const lines = samples
    .filter(([, value]) => value !== undefined)
    .map(([labels, value]) => {
      const pairs = Object.entries(labels).map(([label, text]) => `${label}="${text}"`);
      return `${name}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${value}`;
    });
  return lines.length === 0 ? [] : [`# HELP ${name} ${help}.`, `# TYPE ${name} ${type}`, ...lines];
}

const COUNTERS = [
  ["claims", "Claims that were answered"],
  ["emptyClaims", "Claims that brought no job"],
  ["received", "Deliveries received"],
  ["started", "Jobs started"],
  ["acked", "Jobs done or expired"],
  ["retried", "Jobs returned for another attempt"],
  ["dead", "Jobs that became dead letters"],
  ["released", "Jobs returned unstarted"],
  ["cancelled", "Jobs cancelled while this worker had them, and runs that ended as cancelled"],
  ["expired", "Jobs dropped because they had expired"],
  ["lost", "Deliveries whose lease expired before they were settled, or whose result was never confirmed"],
  ["abandoned", "Jobs whose handler ignored its signal"],
  ["failedSteps", "Attempts of steps and undos that failed"],
  ["blocked", "Deliveries that found their run blocked"],
  ["notUndone", "Calls whose work may remain after their run has ended"],
  ["renewals", "Leases renewed"],
  ["brokerErrors", "Requests to the broker that failed"],
] as const satisfies readonly (readonly [keyof QueueStats, string])[];

function workerMetrics(all: readonly QueueStats[]): readonly string[] {
  const perQueue = (value: (stats: QueueStats) => number | undefined): Sample[] =>
    all.map((stats) => [{ queue: stats.queue }, value(stats)]);
  const gauge = (name: string, help: string, value: (stats: QueueStats) => number | undefined) =>
    metric(name, "gauge", help, perQueue(value));
  return [
    ...COUNTERS.flatMap(([field, help]) =>
      metric(
        `eddy_${snakeCase(field)}_total`,
        "counter",
        help,
        perQueue((stats) => stats[field]),
      ),
    ),
    ...gauge("eddy_running_jobs", "Jobs that run in this worker", (stats) => stats.running),
    ...gauge("eddy_held_jobs", "Jobs that this worker holds, with the running ones", (stats) => stats.held),
    ...gauge("eddy_prefetch_jobs", "Jobs that the last claim asked for", (stats) => stats.prefetch),
    ...gauge("eddy_job_seconds_average", "Moving average of a job's duration", (stats) =>
      seconds(stats.averageMs),
    ),
    ...gauge("eddy_claim_seconds_average", "Moving average of a claim's round trip", (stats) =>
      seconds(stats.roundTripMs),
    ),
  ];
}

function histogramMetrics(all: readonly QueueHistograms[]): readonly string[] {
  const histogram = (name: string, help: string, of: (queue: QueueHistograms) => Histogram) =>
    all.length === 0
      ? []
      : [
          `# HELP ${name} ${help}.`,
          `# TYPE ${name} histogram`,
          ...all.flatMap((queue) => histogramLines(name, queue.queue, of(queue))),
        ];
  return [
    ...histogram("eddy_wait_seconds", "Time from a job's enqueue to its first start", ({ wait }) => wait),
    ...histogram("eddy_run_seconds", "Time that a job took", ({ run }) => run),
    ...histogram("eddy_claim_jobs", "Jobs that a claim brought", ({ claim }) => claim),
  ];
}

/** Returns a histogram's lines. Each bucket also counts the smaller ones. */
function histogramLines(name: string, queue: string, { bounds, counts, sum, count }: Histogram): string[] {
  let upTo = 0;
  const buckets = counts.map((inBucket, index) => {
    upTo += inBucket;
    return `${name}_bucket{queue="${queue}",le="${bounds[index] ?? "+Inf"}"} ${upTo}`;
  });
  return [...buckets, `${name}_sum{queue="${queue}"} ${sum}`, `${name}_count{queue="${queue}"} ${count}`];
}

function queueMetrics(
  all: readonly (readonly [queue: string, sizes: QueueSizes])[],
  hasKeys: boolean,
  now: number,
): readonly string[] {
  const states = ["ready", "delayed", "held", "dead"] as const;
  return [
    ...metric(
      "eddy_queue_jobs",
      "gauge",
      "Jobs in the queue by state",
      all.flatMap(([queue, sizes]) => states.map((state): Sample => [{ queue, state }, sizes[state]])),
    ),
    ...metric(
      "eddy_queue_waiting_jobs",
      "gauge",
      "Ready jobs that wait for another job of their key",
      hasKeys ? all.map(([queue, { waiting = 0 }]) => [{ queue }, waiting]) : [],
    ),
    ...metric(
      "eddy_queue_oldest_seconds",
      "gauge",
      "Time since the job that runs next was enqueued, 0 if none is ready",
      all.map(([queue, { ready, oldestAt }]) => [
        { queue },
        // The age would be negative if the broker's clock is ahead.
        ready === 0 ? 0 : seconds(oldestAt && Math.max(0, now - oldestAt)),
      ]),
    ),
    ...metric(
      "eddy_queue_paused",
      "gauge",
      "1 if the queue is paused",
      all.map(([queue, { paused }]) => [{ queue }, paused ? 1 : 0]),
    ),
  ];
}

const STORED_COUNTERS: readonly (readonly [name: string, help: string, value: (totals: Counts) => number])[] =
  [
    ["acked", "Jobs done", ({ done }) => done],
    ["retried", "Jobs returned for another attempt", ({ retried }) => retried],
    ["dead", "Jobs that became dead letters", ({ dead }) => dead],
    ["lost", "Deliveries whose result was never confirmed", ({ lost }) => lost],
    ["failed_steps", "Attempts of steps and undos that failed", ({ failedSteps }) => failedSteps],
    ["runs", "Attempts that ended", ({ runs }) => runs],
    ["run_seconds", "Time that attempts took", ({ runMs }) => runMs / 1_000],
  ];

/** Returns the metrics from the histories in the store. Every instance reports the same values. */
function historyMetrics({ queues, stored, recent, judged }: QueueReports): readonly string[] {
  const all = [...stored].map(([queue, { totals }]) => ({ queue, totals: named(COUNTS, totals) }));
  return [
    ...STORED_COUNTERS.flatMap(([name, help, value]) =>
      metric(
        `eddy_queue_${name}_total`,
        "counter",
        `${help}, over all workers`,
        all.map(({ queue, totals }) => [{ queue }, value(totals)]),
      ),
    ),
    ...RECENT_COUNTS.flatMap((name, index) =>
      metric(
        `eddy_queue_recent_${snakeCase(name)}`,
        "gauge",
        `The increase of eddy_${snakeCase(name)}_total in the drains of the last 9 to 12 minutes`,
        [...sumsByQueue(recent)].map(([queue, counts]) => [{ queue }, counts[index]]),
      ),
    ),
    ...metric(
      "eddy_queue_runs",
      "gauge",
      "Runs that retry a step, are blocked, or have left work not undone, up to 1,000",
      queues.flatMap(({ queue, runs, error }) =>
        TROUBLES.map(
          (kind): Sample => [{ queue, state: snakeCase(kind) }, error ? undefined : (runs?.[kind] ?? 0)],
        ),
      ),
    ),
    ...metric(
      "eddy_queue_undrained_seconds",
      "gauge",
      "Time that jobs have waited while nothing drained the queue, 0 below five minutes",
      queues
        .filter(({ queue }) => judged.has(queue))
        .map(({ queue, activity }) => [{ queue }, seconds(activity?.undrainedMs ?? 0)]),
    ),
  ];
}

function seconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1_000;
}

function snakeCase(field: string): string {
  return field.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
