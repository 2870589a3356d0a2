/**
 * Health, for load balancers.
 *
 * @module
 */
import { BrokerRefusedError } from "../../errors.ts";
import type { Platform } from "../../platform.ts";
import { refusedQueues } from "../../worker/start_checks.ts";
import type { RunningWorker } from "../../worker/worker.ts";
import type { QueueRegistry } from "../registry.ts";

/** `ok`, or the first thing that is wrong. */
export type HealthStatus =
  "ok" | "worker-refused" | "worker-stopped" | "broker-refused" | "broker-unreachable";

/**
 * The broker's state is remembered for so long, in milliseconds. Callers need no token, and must not keep the
 * broker busy.
 */
const PROBE_COUNTS_MS = 2_000;

/** Returns what is wrong with the worker, or undefined while it runs. */
type WorkerFault = () => HealthStatus | undefined;

export function watchWorker(worker: RunningWorker): WorkerFault {
  let fault: HealthStatus | undefined;
  worker.done.then(
    () => {
      fault = "worker-stopped";
    },
    () => {
      fault = "worker-refused";
    },
  );
  worker.on((event) => {
    if (event.type === "stopping") fault ??= "worker-stopped";
  });
  return () => fault;
}

/** Reports whether the worker runs and the broker can be reached. */
export class Health {
  readonly #registry: QueueRegistry;
  readonly #platform: Platform;
  readonly #workerFault: WorkerFault | undefined;
  #probe: { readonly at: number; readonly status: Promise<HealthStatus> } | undefined;

  constructor(registry: QueueRegistry, platform: Platform, workerFault: WorkerFault | undefined) {
    this.#registry = registry;
    this.#platform = platform;
    this.#workerFault = workerFault;
  }

  /** Returns the status. Never rejects. */
  async status(): Promise<HealthStatus> {
    const fault = this.#workerFault?.();
    if (fault !== undefined) return fault;
    const now = this.#platform.now();
    if (this.#probe === undefined || now - this.#probe.at >= PROBE_COUNTS_MS) {
      this.#probe = { at: now, status: brokerHealth(this.#registry) };
    }
    return await this.#probe.status;
  }
}

/** Returns whether the broker can be reached, and takes the options of the queues. Never rejects. */
export async function brokerHealth(registry: QueueRegistry): Promise<HealthStatus> {
  const name = registry.names[0];
  if (name === undefined) return "ok";
  try {
    const wasOpen = registry.isOpen(name);
    const queue = await registry.open(name);
    // Opening reaches the broker too, and costs less than counting.
    if (wasOpen) await queue.sizes?.();
    const { definition, broker, platform } = registry.app;
    return (await refusedQueues(definition, broker, platform)).size > 0 ? "worker-refused" : "ok";
  } catch (error) {
    return error instanceof BrokerRefusedError ? "broker-refused" : "broker-unreachable";
  }
}
