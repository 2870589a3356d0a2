/**
 * Metrics for OpenTelemetry, with the names of its messaging conventions where there are some. Needs the
 * package `@opentelemetry/api`.
 *
 * @module
 */
import { type Attributes, metrics } from "@opentelemetry/api";
import type { EddyEvent, QueueStats } from "../../worker/events.ts";
import type { RunningWorker } from "../../worker/worker.ts";

/** The bounds that the conventions recommend for times, in seconds, and some for long jobs. */
const SECONDS = [0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1, 2.5, 5, 7.5, 10, 60, 600, 3600];

/**
 * Reports a worker's metrics to OpenTelemetry. Set up the SDK before this call.
 *
 * @example
 * ```ts
 * const worker = await jobs.start();
 * measureWorker(worker);
 * ```
 */
export function measureWorker(worker: RunningWorker): void {
  const meter = metrics.getMeter("eddy");
  const seconds = (name: string, description: string) =>
    meter.createHistogram(name, { description, unit: "s", advice: { explicitBucketBoundaries: SECONDS } });
  const jobs = (name: string, description: string) =>
    meter.createCounter(name, { description, unit: "{job}" });

  const processed = seconds("messaging.process.duration", "Duration of processing operation");
  const requested = seconds(
    "messaging.client.operation.duration",
    "Duration of messaging operation initiated by a producer or consumer client",
  );
  const consumed = meter.createCounter("messaging.client.consumed.messages", {
    description: "Number of messages that were delivered to the application",
    unit: "{message}",
  });
  const waited = seconds("eddy.job.wait.duration", "Time from a job's enqueue to its first start");
  const settled = jobs("eddy.job.settled", "Jobs whose verdict the broker confirmed");
  const lost = jobs("eddy.job.lost", "Jobs whose lease ended before the broker confirmed a verdict");
  const failed = meter.createCounter("eddy.broker.errors", {
    description: "Requests to the broker that failed",
    unit: "{request}",
  });

  worker.on((event: EddyEvent) => {
    switch (event.type) {
      case "claimed":
        requested.record(event.tookMs / 1_000, { ...operation("claim", event), [TYPE]: "receive" });
        consumed.add(event.got - (event.schedules ?? 0), operation("claim", event));
        return;
      case "started":
        if (event.waitedMs !== undefined) waited.record(event.waitedMs / 1_000, ofQueue(event));
        return;
      case "finished":
        processed.record(event.ranMs / 1_000, {
          ...operation("process", event),
          ...(event.error && { "error.type": event.error.name }),
        });
        return;
      case "settled":
        return settled.add(1, { ...ofQueue(event), "eddy.job.verdict": event.verdict });
      case "lost":
        return lost.add(1, ofQueue(event));
      case "brokerError":
      case "refused":
        return failed.add(1, { ...ofQueue(event), "error.type": event.error.name });
    }
  });

  const gauge = (name: string, description: string, count: (stats: QueueStats) => number) =>
    meter.createObservableGauge(name, { description, unit: "{job}" }).addCallback((result) => {
      for (const stats of worker.stats()) result.observe(count(stats), ofQueue(stats));
    });
  gauge("eddy.job.running", "Jobs that run in this worker", ({ running }) => running);
  gauge("eddy.job.held", "Jobs that this worker holds, with the running ones", ({ held }) => held);
}

const TYPE = "messaging.operation.type";

function ofQueue({ queue }: { readonly queue: string }): Attributes {
  return { "messaging.system": "eddy", "messaging.destination.name": queue };
}

function operation(name: "claim" | "process", of: { readonly queue: string }): Attributes {
  return { ...ofQueue(of), "messaging.operation.name": name };
}
