/**
 * A queue in a Durable Object. The object keeps the jobs and runs their handlers, so a Worker needs no
 * server.
 *
 * Handlers run in the object, next to the jobs:
 * - Claims, renewals and settlements are function calls. They cost no requests, so handlers can use the whole
 *   budget of an event (50 or 10,000 requests). Each event renews it (`shared/events.ts`).
 * - Enqueues are served while a handler waits for something, and between two claims.
 * - A job starts only after its claim is on disk (`queue/draining_broker.ts`). A job that crashes the object
 *   has used up an attempt.
 * - Each queue has an object of its own, so it never delays another queue. Within an object all jobs share a
 *   thread and 128 MB of memory. A handler that computes for a long time delays enqueues. A job that crashes
 *   the object interrupts the jobs next to it, which run again at once in its next instance.
 *
 * If handlers compute a lot, leave out `definition` here and drain from outside over a `DurableObjectBroker`:
 * in a cron, or with `POST /v1/drain`.
 *
 * @module
 */
import { DurableObject } from "cloudflare:workers";
import type { FollowUpRoute, OutboxBatch } from "../../../adapters/sqlite/enqueue/outbox.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { isScratchName } from "../../../src/diagnostics.ts";
import { describeThrown, messageOf } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import type { PlatformLimits } from "../../../src/platform.ts";
import { asError } from "../../../src/util/async.ts";
import { type BudgetOptions, hostedDrain } from "../../../src/worker/drain/drain.ts";
import { checkedBudget } from "../../../src/worker/drain/options.ts";
import { ErrorReports } from "../../../src/worker/error_reports.ts";
import type { EventListener } from "../../../src/worker/events.ts";
import type { WithListeners } from "../../../src/worker/listeners.ts";
import { WorkWatch } from "../../../src/worker/work_watch.ts";
import { consoleLog, harmless } from "../../platform/cloudflare/console_log.ts";
import type { WorkersPlan } from "../../platform/cloudflare/limits.ts";
import { workersPlatform } from "../../platform/cloudflare.ts";
import { type DefinitionSource, definitionOf } from "../definition.ts";
import type { ObjectContext, ObjectId, ObjectInstance } from "../types.ts";
import { ObjectDrains } from "./queue/drain_timing.ts";
import { DrainingBroker, tick } from "./queue/draining_broker.ts";
import { DueRecords } from "./queue/due_records.ts";
import { findObject, OutboxRelay, SEND_TIMEOUT_MS } from "./queue/outbox_relay.ts";
import {
  type CallDepth,
  type FollowUpReceiver,
  mayAddWork,
  type ObjectAnswer,
  type ObjectCall,
  type QueueObjectStub,
  replyTo,
} from "./queue/protocol.ts";
import { DurableObjectBroker } from "./queue/remote_broker.ts";
import { ObjectSockets, type SocketContext } from "./queue/sockets.ts";
import { ObjectQueues, OWN_LEASE } from "./queue/stored_queues.ts";
import { UndeclaredQueues } from "./queue/undeclared_queues.ts";
import { ObjectAlarm } from "./shared/alarm.ts";
import { ObjectEvents } from "./shared/events.ts";
import { objectPlatform } from "./shared/platform.ts";
import { SchedulesOnce } from "./shared/schedules_once.ts";

export interface QueueObjectOptions<Env> {
  /** The worker whose handlers run in the object. By default the object only keeps jobs. */
  readonly definition?: DefinitionSource;
  /** The account's plan. Default `"free"`. */
  readonly plan?: WorkersPlan;
  /** Replaces some limits of an event. */
  readonly limits?: Partial<PlatformLimits>;
  /** The budget of one event. Default: what the plan allows. */
  readonly budget?: BudgetOptions;
  /** Receives log lines. Default: prints JSON to the console. */
  readonly log?: LogSink;
  /** Receives the worker's events. */
  readonly on?: EventListener;
  /**
   * Returns the stub of the object that gets the follow-ups for another queue. Default: the object of this
   * class that is named after that queue. `source` is the queue that sends them.
   */
  readonly objectOf?: (queue: string, env: Env, ownId: ObjectId, source: string) => unknown;
  /** Returns the worker as this object runs it. Default: `definition` as it is. */
  readonly adapt?: (definition: WorkerDefinition, env: Env, ownId: ObjectId) => WorkerDefinition;
}

/** The class of an object that keeps a queue. */
export type QueueObjectClass<Env> = new (ctx: ObjectContext, env: Env) => QueueObjectStub & ObjectInstance;

/**
 * Returns the class of an object that keeps a queue. Export it from the Worker and name it in
 * `new_sqlite_classes`.
 *
 * @example
 * ```ts
 * export class EddyQueue extends queueObject<Env>({ definition: jobs.worker }) {}
 * ```
 */
export function queueObject<Env>(options: QueueObjectOptions<Env> = {}): QueueObjectClass<Env> {
  return class extends DurableObject<Env> {
    readonly #storage: ObjectContext["storage"];
    readonly #queues: ObjectQueues;
    readonly #relay: OutboxRelay;
    readonly #alarm: ObjectAlarm;
    readonly #events = new ObjectEvents(
      (at) => this.#alarm.setBy(at),
      () => Date.now(),
    );
    readonly #drains: ObjectDrains | undefined;
    /** Receives the failures of the object's own work, if the app has `onError`. */
    #errors: ErrorReports | undefined;

    constructor(ctx: ObjectContext, env: Env) {
      super(ctx, env);
      this.#storage = ctx.storage;
      this.#queues = new ObjectQueues(
        ctx.storage,
        () => Date.now(),
        () => this.#relay.added(),
        new ObjectSockets(ctx as ObjectContext & SocketContext, this),
      );
      const log = harmless(options.log ?? consoleLog);
      const failed = (error: unknown): void => this.#errors?.storeFailed(asError(error), false);
      this.#alarm = new ObjectAlarm(
        ctx.storage,
        (error) => {
          log("error", "Could not set the alarm", { error: describeThrown(error) });
          failed(error);
        },
        workersPlatform({ ctx }),
        () => Math.min(this.#relay.dueAt, this.#events.wantedAt),
      );
      const stubOf = (route: FollowUpRoute): unknown =>
        options.objectOf?.(route.target, env, ctx.id as ObjectId, route.source) ??
        findObject(ctx, env, route);
      this.#relay = new OutboxRelay({
        outbox: this.#queues.outbox,
        sender: String(ctx.id),
        platform: workersPlatform({ ctx }),
        send: (batch) =>
          this.#events.nested((depth) =>
            replyTo(
              (stubOf(batch) as FollowUpReceiver).eddyFollowUps({ ...batch, depth }),
              "enqueue",
              SEND_TIMEOUT_MS,
            ),
          ),
        wakeBy: (at) => this.#alarm.bringForward(at),
        log,
        failed,
      });
      if (options.definition !== undefined) {
        this.#alarm.recall();
        const given = definitionOf(options.definition);
        const definition: WithListeners = options.adapt?.(given, env, ctx.id as ObjectId) ?? given;
        const { onError } = definition;
        this.#errors = onError && new ErrorReports({ onError, platform: workersPlatform({ ctx }), log });
        this.#drains = makeDrains(
          options,
          definition,
          ctx,
          this.#queues,
          this.#alarm,
          this.#events,
          stubOf,
          failed,
        );
      }
    }

    /** Carries out a call from a `DurableObjectBroker`. Never rejects. */
    async eddy(call: ObjectCall): Promise<ObjectAnswer> {
      this.#events.began(call.depth);
      if (call.verb === "deleteScratch" && isScratchName(call.queue)) {
        // Cloudflare removes an object only if it has no tables at all.
        await this.#storage.deleteAll();
        return { ok: true, value: undefined };
      }
      this.#relay.eventBegan();
      if (mayAddWork(call) && this.#drains?.beginAhead(call.queue)) this.#queues.connection.expectClaim();
      const { awaitedEntries } = this.#queues;
      const answer = await this.#queues.answer(call);
      // These two verbs make no job due, so they skip reading the due times.
      if (call.verb !== "watchJob" && call.verb !== "publish") this.#drains?.touched();
      // Otherwise the caller's next lookup could miss a child, a parent or a group's job in another object.
      if (this.#queues.awaitedEntries !== awaitedEntries) await this.#relay.flushed();
      return answer;
    }

    /** Takes follow-up jobs from the object of another queue. Never rejects. */
    async eddyFollowUps(batch: OutboxBatch & CallDepth): Promise<ObjectAnswer> {
      this.#events.began(batch.depth);
      this.#relay.eventBegan();
      const answer = this.#queues.receive(batch, options.log ?? consoleLog);
      this.#drains?.touched();
      return answer;
    }

    /** Called by the runtime when work is due. */
    async alarm(): Promise<void> {
      await this.#alarm.during(() =>
        this.#relay.duringAlarm(() => this.#events.alarm(() => this.#drains?.alarmed())),
      );
    }
  };
}

function makeDrains<Env>(
  options: QueueObjectOptions<Env>,
  definition: WorkerDefinition,
  ctx: ObjectContext,
  queues: ObjectQueues,
  alarm: ObjectAlarm,
  events: ObjectEvents,
  stubOf: (route: FollowUpRoute) => unknown,
  report: (error: unknown) => void,
): ObjectDrains {
  const { plan, limits, budget, on } = options;
  const log = options.log ?? consoleLog;
  const platform = objectPlatform(events, { ctx, plan, limits });
  const broker = new DrainingBroker(
    queues.broker,
    async () => {
      const { hasJoined } = queues.connection;
      await ctx.storage.sync();
      // Lets the enqueue's reply leave first. Otherwise a job that blocks or crashes the object holds it up.
      if (hasJoined) await tick();
    },
    () => drains.touched(),
  );
  const served = new Set(definition.queues.map((one) => one.handler.queue.name));
  const undeclared = new UndeclaredQueues(ctx.storage, harmless(log));
  const once = new SchedulesOnce();
  const dueRecords = new DueRecords();
  const drains: ObjectDrains = new ObjectDrains({
    alarm,
    wallNow: () => Date.now(),
    dueMs(now, isWoken = false) {
      const due = queues.dueMs(now, (queue, records, dueAt) => {
        if (!served.has(queue)) return records.dueInMs;
        return definition.schedules === undefined
          ? Math.max(records.dueInMs ?? Infinity, dueRecords.drainAt(queue, dueAt) - now)
          : once.dueMs(definition, queue, records);
      });
      for (const [queue, ms] of due) {
        if (served.has(queue)) continue;
        if (isScratchName(queue)) due.delete(queue);
        else due.set(queue, undeclared.pollMs(queue, ms, now, isWoken));
      }
      return due;
    },
    drain: async (due) => {
      dueRecords.draining(due, Date.now());
      // The alarm waits for later jobs, and the object sleeps meanwhile.
      const own = { maxWait: 0, ...checkedBudget(budget) };
      const deps = { broker, platform, queues: due, budget: own, log, on };
      return hostedDrain(once.of(definition), deps, {
        watch: WorkWatch,
        leasePrefix: OWN_LEASE,
        // Older compatibility dates have no WeakRef, which the cache needs.
        functionOwner: typeof WeakRef === "undefined" ? undefined : broker,
        countsLeft: false,
        onStart: (wake) => (events.onGranted = wake),
        readerFor: (source) =>
          new DurableObjectBroker({
            namespace: {
              idFromName: (name) => name,
              get: (target) => stubOf({ source, target: String(target) }),
            },
          }),
      });
    },
    failed(error, retryInMs) {
      log("error", "Could not drain the queue", { retryInMs, error: messageOf(error) });
      report(error);
    },
  });
  return drains;
}
