/**
 * Cloudflare's side of a Durable Object on the virtual clock: its alarm, the requests of each event, and six
 * connections.
 *
 * @module
 */
import { AsyncLocalStorage } from "node:async_hooks";
import {
  BrokerDrains,
  type BrokerDrainsOptions,
} from "../../../../runtimes/cloudflare/objects/broker_drains.ts";
import type { ObjectContext } from "../../../../runtimes/cloudflare/types.ts";
import { workersLimits } from "../../../../runtimes/platform/cloudflare/limits.ts";
import { requestMeter } from "../../../../runtimes/platform/cloudflare/request_meter.ts";
import { SimulatedPlatform } from "../../../../runtimes/simulated.ts";
import type { CancelTimer, FetchInterceptor, Platform } from "../../../../src/platform.ts";
import type { AlarmFault, ObjectPlan } from "./plan.ts";

/** How long after its time a healthy alarm goes off, in milliseconds. */
const ALARM_MS = 10;

const interceptors = new AsyncLocalStorage<FetchInterceptor | undefined>();

/** The alarm of an object's storage. It waits while the last one is being handled. */
export class SimulatedAlarm {
  /** The billed writes. */
  writes = 0;
  onStruck = () => {};
  readonly #clock: SimulatedPlatform;
  readonly #handle: () => Promise<void>;
  readonly #fault: AlarmFault | undefined;
  #struck = 0;
  #at: number | null = null;
  #cancel: CancelTimer | undefined;
  #isHandling = false;

  constructor(clock: SimulatedPlatform, handle: () => Promise<void>, fault?: AlarmFault) {
    this.#clock = clock;
    this.#handle = handle;
    this.#fault = fault;
  }

  async getAlarm(): Promise<number | null> {
    return this.#at;
  }

  async setAlarm(at: number | null): Promise<void> {
    this.writes += 1;
    this.#at = at;
    this.#arm();
  }

  deleteAlarm(): Promise<void> {
    return this.setAlarm(null);
  }

  #arm(): void {
    const [clock, fault] = [this.#clock, this.#fault];
    this.#cancel?.();
    if (this.#at === null || this.#isHandling) return;
    this.#cancel = clock.setTimer(Math.max(0, this.#at - clock.wallNow()) + ALARM_MS, () => {
      if (!fault || clock.now() < fault.fromMs || this.#struck === fault.count) return void this.#fire();
      this.#struck += 1;
      this.onStruck();
      if (fault.lateMs !== undefined) this.#cancel = clock.setTimer(fault.lateMs, () => void this.#fire());
    });
  }

  async #fire(): Promise<void> {
    this.#at = null;
    this.#isHandling = true;
    await this.#handle();
    this.#isHandling = false;
    this.#arm();
  }
}

export class SimulatedObject {
  readonly clock: SimulatedPlatform;
  readonly alarm: SimulatedAlarm;
  readonly drains: BrokerDrains;
  /** Answers the requests of handlers. */
  serve: (url: string) => Promise<void> = async () => {};
  onEvent: (kind: "alarm" | "poke") => void = () => {};
  onRefused = () => {};
  readonly #waiting: (() => void)[] = [];
  #connections = 0;
  /** The requests of the newest event. */
  #requests = 0;

  constructor(
    { seed, plan, alarmFault }: Pick<ObjectPlan, "seed" | "plan" | "alarmFault">,
    options: BrokerDrainsOptions,
  ) {
    this.clock = new SimulatedPlatform({ seed, limits: workersLimits(plan, "alarm"), fetch: this.fetch });
    const handle = () => {
      this.#began("alarm");
      return this.drains.alarmed();
    };
    this.alarm = new SimulatedAlarm(this.clock, handle, alarmFault);
    const ctx = { storage: this.alarm, waitUntil() {} } as unknown as ObjectContext;
    const meter = { ...requestMeter, intercept: interceptors.run.bind(interceptors) };
    this.drains = new BrokerDrains(ctx, { ...options, plan }, (renewal) =>
      Object.assign(this.clock, { renewal, requestMeter: meter }),
    );
  }

  /** A poke from a Worker, which begins an event. A cron's names no queues. */
  poke(queues?: readonly string[], readyQueue?: string): void {
    this.#began("poke");
    this.drains.events.began();
    this.drains.poke(queues, readyQueue);
  }

  /** The global `fetch`. */
  readonly fetch: Platform["fetch"] = (...request) =>
    interceptors.getStore()?.(this.#send, ...request) ?? this.#send(...request);

  /** Counts a request, and holds a connection during `work`. */
  async request<T>(work: () => Promise<T>): Promise<T> {
    const { requests, connections } = this.clock.limits;
    if (++this.#requests > requests) {
      this.onRefused();
      throw new Error("Too many subrequests.");
    }
    if (++this.#connections > connections) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      return await work();
    } finally {
      this.#connections -= 1;
      this.#waiting.shift()?.();
    }
  }

  readonly #send: Platform["fetch"] = (input, init) => {
    const request = input instanceof Request ? input : undefined;
    const signal = init?.signal ?? request?.signal;
    return this.request(
      () =>
        new Promise((resolve, reject) => {
          signal?.throwIfAborted();
          const abort = () => reject(signal?.reason);
          signal?.addEventListener("abort", abort);
          this.serve(request?.url ?? String(input))
            .then(() => resolve(new Response()), reject)
            // A listener keeps a combined signal in memory, and with it the whole world.
            .finally(() => signal?.removeEventListener("abort", abort));
        }),
    );
  };

  #began(kind: "alarm" | "poke"): void {
    this.#requests = 0;
    this.onEvent(kind);
  }
}
