/**
 * One Worker in one case: sets up its queue, and measures its invocations.
 *
 * @module
 */
import { sleep } from "../support/here.ts";
import type { EdgeBroker } from "./brokers.ts";
import { Isolate, type IsolateOptions } from "./isolate.ts";

export interface Work {
  /** The jobs that a cron finds. Without them, the invocation is one enqueue. */
  readonly jobs?: number;
  readonly isWarm: boolean;
  /** Default `"free"`. */
  readonly plan?: "paid";
}

/** CPU times in milliseconds. */
export interface Sample {
  readonly invocationMs: number;
  readonly startUpMs: number;
}

/** A warm sample is the mean of so many invocations. As many run before the first sample. */
const WARM_INVOCATIONS = 5;

export class Contender implements AsyncDisposable {
  /** The requests of one invocation. A bare Worker is told this number. */
  requests = 0;
  readonly #options: IsolateOptions;
  readonly #broker: EdgeBroker;
  readonly #work: Work;
  /** Fills the queue, so that the measured isolate runs nothing else. */
  readonly #producer: Isolate;
  #warm: Isolate | undefined;

  private constructor(options: IsolateOptions, broker: EdgeBroker, work: Work, producer: Isolate) {
    this.#options = options;
    this.#broker = broker;
    this.#work = work;
    this.#producer = producer;
  }

  static async start(given: IsolateOptions, broker: EdgeBroker, work: Work): Promise<Contender> {
    const options = {
      ...given,
      variables: {
        ...given.variables,
        QUEUE: `q${crypto.randomUUID().slice(0, 8)}`,
        PLAN: work.plan ?? "free",
      },
    };
    return new Contender(options, broker, work, await Isolate.start(options));
  }

  /** Creates the queue and its consumer, and lets Redis learn the scripts. */
  async setUp(): Promise<void> {
    await this.#producer.call("/fill?jobs=1");
    await this.#producer.call("/cron?requests=2");
    await this.#invoke(this.#producer);
  }

  /** Counts the requests of one invocation at the server. */
  async countRequests(): Promise<number> {
    await this.#fill();
    await sleep(this.#broker.lingerMs);
    const before = await this.#broker.requests();
    await this.#call(this.#producer);
    return (await this.#broker.requests()) - before;
  }

  async sample(): Promise<Sample> {
    if (!this.#work.isWarm) {
      await using isolate = await Isolate.start(this.#options);
      return await this.#measure(isolate, 1);
    }
    if (this.#warm === undefined) {
      this.#warm = await Isolate.start(this.#options);
      await this.#measure(this.#warm, WARM_INVOCATIONS);
    }
    return await this.#measure(this.#warm, WARM_INVOCATIONS);
  }

  async #measure(isolate: Isolate, invocations: number): Promise<Sample> {
    const startUpMs = await isolate.cpuMs();
    for (let done = 0; done < invocations; done++) await this.#invoke(isolate);
    await sleep(this.#broker.lingerMs);
    return { startUpMs, invocationMs: ((await isolate.cpuMs()) - startUpMs) / invocations };
  }

  async #invoke(isolate: Isolate): Promise<void> {
    await this.#fill();
    await this.#call(isolate);
  }

  async #fill(): Promise<void> {
    if (this.#work.jobs) await this.#producer.call(`/fill?jobs=${this.#work.jobs}`);
  }

  async #call(isolate: Isolate): Promise<void> {
    const { jobs } = this.#work;
    const ran = await isolate.call(`/${jobs === undefined ? "enqueue" : "cron"}?requests=${this.requests}`);
    if (jobs !== undefined && ran !== jobs) throw new Error(`A cron ran ${ran} jobs instead of ${jobs}`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#producer[Symbol.asyncDispose]();
    await this.#warm?.[Symbol.asyncDispose]();
  }
}
