/** A worker's metrics, with the real OpenTelemetry SDK. */
import { afterAll, expect, test } from "bun:test";
import { metrics } from "@opentelemetry/api";
import {
  AggregationTemporality,
  type Histogram,
  InMemoryMetricExporter,
  MeterProvider,
  PeriodicExportingMetricReader,
} from "@opentelemetry/sdk-metrics";
import { measureWorker } from "../../../src/integrations/telemetry/opentelemetry.ts";
import { World } from "../../support/world.ts";

const exporter = new InMemoryMetricExporter(AggregationTemporality.CUMULATIVE);
const reader = new PeriodicExportingMetricReader({ exporter });
const provider = new MeterProvider({ readers: [reader] });
metrics.setGlobalMeterProvider(provider);
afterAll(async () => {
  metrics.disable();
  await provider.shutdown();
});

/** Returns the values of all metrics by name, with the attributes that differ. */
async function collected(): Promise<Record<string, [value: number, ...attributes: unknown[]][]>> {
  exporter.reset();
  await reader.forceFlush();
  const all = exporter.getMetrics().flatMap(({ scopeMetrics }) => scopeMetrics.flatMap((one) => one.metrics));
  return Object.fromEntries(
    all.map(({ descriptor, dataPoints }) => [
      descriptor.name,
      dataPoints.map(({ value, attributes }) => {
        const { "messaging.system": system, "messaging.destination.name": queue, ...rest } = attributes;
        expect([system, queue]).toEqual(["eddy", "work"]);
        const number = typeof value === "number" ? value : (value as Histogram).count;
        return [number, ...Object.values(rest)];
      }),
    ]),
  );
}

test("a worker's jobs, times and failures are reported", async () => {
  const world = new World();
  let end = () => {};
  const gate = new Promise<void>((resolve) => {
    end = resolve;
  });
  const worker = await world.start(
    async (job) => {
      if (job.body === "bad") throw new TypeError("hush");
      if (job.body === "long") await gate;
    },
    { maxAttempts: 1, concurrency: 4 },
  );
  measureWorker(worker);
  let cuts = 1;
  world.broker.fault = ({ claim }) => (claim !== undefined && cuts-- > 0 ? "throws" : undefined);
  await world.add(2);
  await world.add(1, { body: '"bad"' });
  await world.add(1, { body: '"long"' });
  await world.until(() => world.told("settled").length === 3);
  const during = await collected();
  expect(during["eddy.job.running"]).toEqual([[1]]);
  expect(during["eddy.job.held"]).toEqual([[1]]);
  expect(during["messaging.client.consumed.messages"]).toEqual([[4, "claim"]]);
  expect(during["messaging.client.operation.duration"]?.[0]?.slice(1)).toEqual(["claim", "receive"]);
  expect(during["messaging.process.duration"]).toEqual([
    [2, "process"],
    [1, "process", "TypeError"],
  ]);
  expect(during["eddy.job.wait.duration"]).toEqual([[4]]);
  expect(during["eddy.job.settled"]).toEqual([
    [2, "ack"],
    [1, "dead"],
  ]);
  expect(during["eddy.broker.errors"]).toEqual([[1, "BrokerError"]]);

  end();
  await world.platform.run(worker.stop());
  const after = await collected();
  expect(after["eddy.job.settled"]?.[0]).toEqual([3, "ack"]);
  expect(after["eddy.job.running"]).toEqual([[0]]);
});
