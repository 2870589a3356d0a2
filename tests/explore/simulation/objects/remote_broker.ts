/**
 * The memory broker as an object reaches Redis or NATS: at a distance, with surveys, and with the plan's fault.
 *
 * @module
 */
import { wrapQueue } from "../../../../adapters/kit/wrap_queue.ts";
import { MemoryBroker } from "../../../../adapters/memory.ts";
import type { Broker, BrokerQueue, QueueOutlook, SurveyedQueue } from "../../../../src/broker.ts";
import { defaultSettings, queue } from "../../../../src/define/queue.ts";
import { BrokerError, BrokerRefusedError } from "../../../../src/errors.ts";
import { Dice } from "../dice.ts";
import { SCHEDULE } from "./app.ts";
import type { ObjectPlan } from "./plan.ts";
import type { SimulatedObject } from "./runtime.ts";

export const SETTINGS = defaultSettings(queue("any"));

export class RemoteBroker {
  readonly engine: MemoryBroker;
  calls = 0;
  /** Called whenever a queue's schedule has been stored. */
  onScheduled: (queue: string) => void = () => {};
  readonly #plan: ObjectPlan;
  readonly #object: SimulatedObject;
  readonly #trace: (line: () => string) => void;
  readonly #dice: Dice;
  readonly #setUp = new Set<string>();
  readonly #queues = new Map<string, Required<BrokerQueue>>();
  #probes = 0;

  constructor(plan: ObjectPlan, object: SimulatedObject, trace: (line: () => string) => void) {
    const { clock } = object;
    this.engine = new MemoryBroker({ now: () => clock.now(), wallNow: () => clock.wallNow() });
    this.#plan = plan;
    this.#object = object;
    this.#trace = trace;
    this.#dice = new Dice(plan.seed, "broker");
  }

  /** Returns the connection of one drain. */
  connect(): Broker {
    const send = <T>(name: string, verb: string, call: () => Promise<T>): Promise<T> => {
      const travel = () => this.#travel(name, verb, call);
      if (this.#plan.isSocket && broker.requests > 0) return travel();
      broker.requests += 1;
      return this.#object.request(travel);
    };
    const broker: Broker & { requests: number } = {
      name: "simulated",
      requests: 0,
      capabilities: this.engine.capabilities,
      queue: (name, settings) =>
        wrapQueue(
          this.engine.queue(name, settings),
          (original) => ({
            writeRecords: async (writes, jobs) => {
              const isWritten = await original.writeRecords(writes, jobs);
              if (isWritten && writes.some((write) => write.name.includes(SCHEDULE))) this.onScheduled(name);
              return isWritten;
            },
          }),
          (verb, call) => send(name, verb, call),
        ),
      survey: (queues) => send("all", "survey", () => Promise.all(queues.map((one) => this.#outlook(one)))),
      close: async () => {},
    };
    return broker;
  }

  async hasJobs(): Promise<boolean> {
    for (const { name } of this.#plan.queues) {
      const { ready, delayed, held } = await (await this.#open(name)).sizes();
      if (ready + delayed + held > 0) return true;
    }
    return false;
  }

  async #open(name: string): Promise<Required<BrokerQueue>> {
    const opened = this.#queues.get(name) ?? (this.engine.queue(name, SETTINGS) as Required<BrokerQueue>);
    if (!this.#queues.has(name)) await opened.open();
    this.#queues.set(name, opened);
    return opened;
  }

  async #travel<T>(name: string, verb: string, call: () => Promise<T>): Promise<T> {
    const { clock } = this.#object;
    const { brokerFault: fault, latencyMs } = this.#plan;
    const now = clock.now();
    const isStruck = fault && now >= fault.fromMs && now < fault.toMs && this.#dice.chance(fault.share);
    this.calls += 1;
    this.#trace(() => `-> ${verb} ${name}${isStruck ? ` [${fault.kind}]` : ""}`);
    const oneWayMs = this.#dice.whole(...latencyMs);
    if (isStruck) {
      if (fault.kind === "lost reply") await call();
      await clock.sleep(fault.kind === "silence" ? SETTINGS.requestTimeoutMs : 2 * oneWayMs);
      const Failure = fault.kind === "refusal" ? BrokerRefusedError : BrokerError;
      throw new Failure("simulated", verb, `Planned fault: ${fault.kind}`);
    }
    await clock.sleep(oneWayMs);
    const reply = await call();
    await clock.sleep(oneWayMs);
    return reply;
  }

  async #outlook({ name, digest, isSetUp }: SurveyedQueue): Promise<QueueOutlook> {
    if (isSetUp) this.#setUp.add(name);
    if (!this.#setUp.has(name)) return { kind: "unknown" };
    const known = await this.#open(name);
    const { ready, held, delayed } = await known.sizes();
    if (ready + held > 0) return { kind: "busy" };
    // No job is ready, so this claim only reads the due times.
    const reply = await known.claim({ leaseId: `survey${this.#probes++}`, max: 1, maxBytes: 1, waitMs: 0 });
    const recordMs = reply.records?.dueInMs ?? Infinity;
    if (recordMs === 0) return { kind: "busy" };
    const dueMs = Math.min(reply.nextDueMs ?? Infinity, digest === "" ? Infinity : recordMs);
    return { kind: "idle", delayed, nextDueMs: dueMs < Infinity ? dueMs : undefined };
  }
}
