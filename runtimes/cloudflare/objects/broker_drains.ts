/**
 * Runs the drains of Redis, NATS or Postgres in a Durable Object.
 *
 * A poke or the alarm starts a round, which drains until no work is due soon. A poke during a drain makes it
 * claim again. One more drain follows, in case the poke came too late for the last claim. The round then sets
 * the alarm for the next due job. Nothing else is stored: after a crash, the next poke finds everything in
 * the broker.
 *
 * @module
 */
import type { Broker } from "../../../src/broker.ts";
import type { OnError } from "../../../src/define/on_error.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { describeThrown } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import type { Platform } from "../../../src/platform.ts";
import { asError } from "../../../src/util/async.ts";
import { type DrainDeps, type DrainReport, hostedDrain } from "../../../src/worker/drain/drain.ts";
import type { BudgetOptions, PollDrain } from "../../../src/worker/drain/options.ts";
import { ErrorReports } from "../../../src/worker/error_reports.ts";
import { withListener } from "../../../src/worker/listeners.ts";
import { consoleLog, harmless } from "../../platform/cloudflare/console_log.ts";
import { workersLimits } from "../../platform/cloudflare/limits.ts";
import type { WorkersPlatformOptions } from "../../platform/cloudflare.ts";
import type { ObjectContext } from "../types.ts";
import { Overflow, type OverflowOptions } from "./drains/overflow.ts";
import { PacedEvents } from "./drains/paced_events.ts";
import { ObjectAlarm } from "./shared/alarm.ts";
import { gapAfter, goesOn, retryPauseMs } from "./shared/pauses.ts";
import { objectPlatform } from "./shared/platform.ts";
import { SchedulesOnce } from "./shared/schedules_once.ts";

export interface BrokerDrainsOptions
  extends Pick<DrainDeps, "queues" | "log" | "on">,
    Pick<WorkersPlatformOptions, "plan"> {
  readonly budget?: Pick<BudgetOptions, "maxJobs" | "cpuMsPerJob" | "requestsPerJob">;
  definition(): WorkerDefinition;
  /** Receives the failures of whole drains. */
  readonly onError?: OnError | undefined;
  /** Connects for one drain. */
  withBroker(platform: Platform, drain: (broker: Broker) => Promise<DrainReport>): Promise<DrainReport>;
  /** Receives the report of each drain that had jobs. Must not throw. */
  readonly onDrained?: (report: DrainReport) => void;
  /** Called when a job has left work in a queue that this object does not run. */
  readonly onElsewhere?: (queue: string) => void;
  /** Set if other objects take the jobs that this one has no room for. */
  readonly overflow?: OverflowOptions | undefined;
  /** Leaves work that is due later to another object. This one then neither waits nor sets its alarm for it. */
  readonly onLater?: ((dueInMs: number) => void) | undefined;
}

/** A round waits in memory for work that is due within so many milliseconds. An alarm is a billed write. */
const NEAR_MS = 2_000;
/**
 * A round asks for an alarm this often, in milliseconds. That keeps the object alive, wakes it after a crash,
 * and renews its 30 seconds of processor time.
 */
const EVENT_MS = 15_000;
/** Due times vary with the broker's latency. The alarm is not moved by less than this, in milliseconds. */
const SLACK_MS = 250;
/** The events after which a job needs no more of its drain's time. */
const JOB_ENDS: ReadonlySet<string> = new Set(["finished", "cancelled", "lost", "abandoned"]);

export class BrokerDrains {
  readonly #alarm: ObjectAlarm;
  readonly events: PacedEvents;
  readonly #options: BrokerDrainsOptions;
  readonly #platform: Platform;
  readonly #log: LogSink;
  readonly #once = new SchedulesOnce();
  /** Counts the drains in a row that failed, or could not get a job that was due. */
  #retries = 0;
  readonly #stopping = new AbortController();
  #round: Promise<void> | undefined;
  #isPoked = false;
  /** Set by the poke that begins a round, until its first drain or another poke. */
  #readyQueue: string | undefined;
  /** Makes the running drain claim again, or ends the pause before the next one. */
  #wake: ((queues?: readonly string[]) => void) | undefined;
  #overflow: Overflow | undefined;

  /** @param platformOf makes the platform. The simulation has its own. */
  constructor(
    ctx: ObjectContext,
    options: BrokerDrainsOptions,
    platformOf: typeof objectPlatform = objectPlatform,
  ) {
    const { plan = "free" } = options;
    this.#options = options;
    this.#log = harmless(options.log ?? consoleLog);
    const wallNow = (): number => this.#platform.wallNow();
    const failed = (error: unknown): void => void this.#report("Could not set the alarm", error);
    const setTimer: Platform["setTimer"] = (ms, fn) => this.#platform.setTimer(ms, fn);
    this.#alarm = new ObjectAlarm(ctx.storage, failed, { wallNow, setTimer });
    this.#alarm.recall();
    const { requests } = workersLimits(plan, "alarm");
    this.events = new PacedEvents(requests, (at) => this.#alarm.setBy(at), wallNow);
    this.#platform = platformOf(this.events, { ctx, plan });
  }

  /**
   * Call when these queues, or any, may have new work. If that begins an event, tell `events` first.
   *
   * @param readyQueue the only one of them, if it has just got a job without a delay.
   */
  poke(queues?: readonly string[], readyQueue?: string): void {
    this.#readyQueue = this.#round ? undefined : readyQueue;
    this.#isPoked = true;
    this.#wake?.(queues);
    this.#round ??= this.#runRound();
    this.#overflow?.askIfFull();
  }

  /** Call when work is due later. A claim learns that time from the broker, but a full object sends none. */
  expect(dueInMs: number): void {
    if (this.#overflow?.isFull) this.#overflow.pokeIn(dueInMs);
    else this.poke();
  }

  /** Call when the alarm has gone off. Resolves when the round ends, or wants another event. */
  alarmed(mayDrain = true): Promise<void> {
    const isAskedFor = this.events.wantedAt < Infinity && this.#round !== undefined;
    const work = (): Promise<void> | undefined => {
      if (mayDrain && !isAskedFor) this.poke();
      return this.#round;
    };
    return this.#alarm.during(() => this.events.alarm(work));
  }

  /** Ends the drains gracefully and for good, and deletes the alarm. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#wake?.();
    await this.#round;
    this.#alarm.clear();
  }

  async #runRound(): Promise<void> {
    const { signal } = this.#stopping;
    const { onLater } = this.#options;
    const platform = this.#platform;
    const askForEvent = (): void => {
      cancelTimer = platform.setTimer(EVENT_MS, askForEvent);
      void this.events.renew();
    };
    let cancelTimer = platform.setTimer(EVENT_MS, askForEvent);
    let pauseMs = await this.#drainOnce(signal);
    while ((this.#isPoked || pauseMs <= (onLater ? 0 : NEAR_MS)) && !signal.aborted) {
      await this.#pause(this.#isPoked ? 0 : pauseMs);
      if (!signal.aborted) pauseMs = await this.#drainOnce(signal);
    }
    cancelTimer();
    this.#round = this.#wake = this.events.onGranted = undefined;
    if (pauseMs === Infinity || signal.aborted) return;
    if (onLater) onLater(pauseMs);
    else this.#alarm.setBy(platform.wallNow() + pauseMs, SLACK_MS);
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const cancelTimer = this.#platform.setTimer(ms, resolve);
      this.#wake = () => resolve(cancelTimer());
    });
  }

  /** Returns the milliseconds until the next drain. Never rejects. */
  async #drainOnce(signal: AbortSignal): Promise<number> {
    const options = this.#options;
    try {
      const report = await options.withBroker(this.#platform, (broker) => this.#drain(broker, signal));
      const { nextDueMs } = report;
      const jobs = report.jobs + report.acked + report.dead;
      if (jobs > 0) options.onDrained?.(report);
      if (goesOn(report) && !signal.aborted) await this.events.renew();
      if (jobs > 0 || nextDueMs !== 0) this.#retries = 0;
      const retryMs = nextDueMs === 0 ? retryPauseMs(this.#retries++, this.#platform.random()) : Infinity;
      return gapAfter({ jobs, nextDueMs }, retryMs);
    } catch (error) {
      const retryInMs = retryPauseMs(this.#retries++, this.#platform.random());
      await this.#report("Could not drain the queues", error, { retryInMs });
      // An `onError` that enqueues would otherwise repeat the drain without a pause.
      this.#isPoked = false;
      return retryInMs;
    }
  }

  #drain(broker: Broker, signal: AbortSignal): Promise<DrainReport> {
    const { queues, on, onElsewhere } = this.#options;
    const platform = this.#platform;
    const budget = {
      maxWait: 0,
      maxRequests: this.events.forHandlers,
      ...this.#options.budget,
    };
    const overflow =
      this.#options.overflow && new Overflow(platform, this.#options.overflow, () => this.poke());
    this.#overflow = overflow;
    // The drain's time counts from the start of its oldest running job, so a busy drain need not end.
    const deadlines = new Map<string, number>();
    const deadline = (): number => platform.now() + platform.limits.wallMs;
    const definition = withListener(this.#once.of(this.#options.definition()), (event) => {
      if (event.type === "started") deadlines.set(`${event.queue} ${event.jobId}`, deadline());
      if ("jobId" in event && JOB_ENDS.has(event.type)) deadlines.delete(`${event.queue} ${event.jobId}`);
      overflow?.hear(event);
    });
    const until = (): number => deadlines.values().next().value ?? deadline();
    const onStart = (poll: PollDrain): void => {
      this.#wake = (named) => poll(until(), named);
      // Polls no queue. Polling many would use up the new requests, and ask for yet another event.
      this.events.onGranted = () => poll(until(), []);
      if (this.#isPoked) poll();
    };
    const readyQueue = this.#readyQueue;
    this.#readyQueue = undefined;
    this.#isPoked = false;
    return hostedDrain(
      definition,
      { broker: this.events.pace(broker), platform, queues, budget, log: this.#log, on, signal },
      {
        countsLeft: false,
        readyQueue,
        onStart,
        onElsewhere,
        onQueues: overflow?.watch,
      },
    ).finally(() => overflow?.close());
  }

  async #report(message: string, error: unknown, fields: object = {}): Promise<void> {
    const [platform, log, { onError }] = [this.#platform, this.#log, this.#options];
    log("error", message, { error: describeThrown(error), ...fields });
    if (onError === undefined) return;
    const errors = new ErrorReports({ onError, platform, log, inContext: await platform.emptyContext?.() });
    errors.storeFailed(asError(error), false);
    await errors.flush();
  }
}
