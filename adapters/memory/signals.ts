import {
  ENDED_KNOWN_MS,
  type JobMessage,
  type JobState,
  PARENT_HEADER,
  type Signal,
  type SignalResult,
  type Wait,
} from "../../src/broker.ts";
import {
  carryOutMessage,
  fittedAnswer,
  isAwaited,
  isOverAlready,
  isUrgent,
  type MessageTarget,
  messagesOfDeleted,
  resultOfSignal,
  type SentMessage,
  signalsAfter,
} from "../kit/messages.ts";
import { Remembered } from "../kit/remembered.ts";
import { type MemoryJob, stateOf } from "./job.ts";

interface SignalsDeps {
  readonly queue: string;
  /** Returns the signals of any queue. */
  signalsOf(queue: string): MemorySignals;
  now(): number;
  /** Returns the job with this id, unless it is done. */
  find(id: string): MemoryJob | undefined;
  findAll(id: string): readonly MemoryJob[];
  isKept(id: string): boolean;
  cancel(id: string): void;
  /** Makes a delayed job or a dead letter ready. */
  makeReady(job: MemoryJob): void;
  /** Notifies the worker of a held job. */
  notify(id: string): void;
  /** Notes that the job has got an urgent signal. */
  urge(job: MemoryJob): void;
}

/** The signals of one queue's jobs, and the messages that these jobs send. */
export class MemorySignals {
  readonly #deps: SignalsDeps;
  readonly #acked = new Remembered<true>(ENDED_KNOWN_MS);
  /** The messages that are being delivered. A list, because a deep family would overflow the stack. */
  readonly #outgoing: SentMessage[] = [];
  readonly #target: MessageTarget;

  constructor(deps: SignalsDeps) {
    this.#deps = deps;
    this.#target = {
      stateOf: ({ id }): JobState | undefined => {
        const job = deps.find(id);
        return job && stateOf(job, deps.now());
      },
      answer: ({ id }, signal) => {
        const job =
          deps.findAll(id).find(({ wait }) => wait?.children.some((child) => child.id === signal[0])) ??
          deps.find(id);
        if (job !== undefined) this.#add(job, fittedAnswer(job.signals ?? [], signal));
      },
      cancel: ({ id }) => deps.cancel(id),
      runNow: ({ id }) => deps.makeReady(deps.find(id) as MemoryJob),
    };
  }

  signal(id: string, signal: Signal, reserve?: number, unlessDead?: boolean): SignalResult {
    const job = this.#deps.find(id);
    if (job === undefined)
      return this.#deps.isKept(id) || this.#acked.get(id, this.#deps.now()) ? "ended" : "unknown";
    const result = resultOfSignal(job.signals ?? [], signal, reserve, unlessDead && job.place === "dead");
    if (result === "delivered") this.#add(job, signal);
    return result;
  }

  #add(job: MemoryJob, signal: Signal): void {
    job.signals = [...(job.signals ?? []), signal];
    if (isUrgent([signal])) this.#deps.urge(job);
    if (job.place === "delayed" && isAwaited(job.wait?.names ?? [], signal[0])) this.#deps.makeReady(job);
    else if (stateOf(job, this.#deps.now()) === "held") this.#deps.notify(job.id);
  }

  /** Call for each retry. Returns true if the job must be ready at once. */
  retried(job: MemoryJob, wait: Wait | undefined): boolean {
    if (wait === undefined) {
      if (job.wait !== undefined) job.wait = { ...job.wait, names: [] };
      return false;
    }
    const { signals = [] } = job;
    job.wait = wait.keepsChildren ? { ...wait, children: job.wait?.children ?? [] } : wait;
    const left = signalsAfter(wait, signals);
    job.signals = left.length === 0 ? undefined : left;
    return isOverAlready(wait, signals);
  }

  acked({ id, signals }: MemoryJob): void {
    if (signals !== undefined) this.#acked.set(id, true, this.#deps.now());
  }

  forgetAcked(id: string): void {
    this.#acked.delete(id);
  }

  /** Tells the parent and the children of a deleted job. This may change other jobs, so call it last. */
  deleted({ id, headers, wait }: MemoryJob): void {
    if (wait !== undefined || PARENT_HEADER in headers)
      this.send(id, messagesOfDeleted({ queue: this.#deps.queue, id }, headers, wait?.children));
  }

  send(id: string, messages: readonly JobMessage[]): void {
    const { queue, signalsOf } = this.#deps;
    const isDelivering = this.#outgoing.length > 0;
    for (const message of messages) this.#outgoing.push({ ...message, sender: { queue, id } });
    if (isDelivering) return;
    for (const message of this.#outgoing) {
      const reply = carryOutMessage(signalsOf(message.queue).#target, message);
      if (reply !== undefined) this.#outgoing.push(reply);
    }
    this.#outgoing.length = 0;
  }
}
