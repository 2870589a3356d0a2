/**
 * Carries out a program's calls on one broker, and logs what its handlers see.
 *
 * @module
 */
import { createJobs, queue } from "../../../../runtimes/app/mod.ts";
import { rateFaults, timingClaims } from "../keys/rate_judge.ts";
import { FAR_MS, SOON_MS } from "./generate.ts";

export class Side {
  /** The handler's calls in the current step, in the order of their starts. */
  effects = [];
  /** When the last handler of each id has returned, in Unix milliseconds. */
  endedAt = new Map();
  #calls = new Map();
  #running = new Set();
  #keyLimits = new Map();
  /** The starts of each key since its limit has changed. */
  #starts = new Map();
  /** When each id was first claimed for its next start. A released job does not wait for the rate again. */
  #claimedAt = new Map();

  constructor(name, { perKey, concurrency, dedupeWindow, isTimed }, connect) {
    this.connect = () =>
      timingClaims(connect(), ({ id }, at) => this.#claimedAt.set(id, this.#claimedAt.get(id) ?? at));
    this.perKey = perKey;
    this.isTimed = isTimed;
    this.queue = queue(name, { dedupeWindow }).handle((job) => this.#handle(job), {
      concurrency,
      limits: perKey && { perKey },
      keyOptional: true,
      maxAttempts: 2,
      backoff: () => SOON_MS,
      lease: "10m",
      requestTimeoutMs: 20_000,
    });
    this.producer = this.newApp();
  }

  /** Returns an app with a connection of its own. */
  newApp() {
    // NATS stores a request twice if it is sent again after a short window.
    return createJobs({ queues: [this.queue], broker: this.connect, requestTimeout: "20s", log() {} });
  }

  async counts() {
    const { ready, delayed, running, failed } = await this.producer.counts(this.queue);
    // Under a rate, the clock decides whether a key's next job is ready or delayed.
    return { ...(this.isTimed ? { waiting: ready + delayed } : { ready, delayed }), running, failed };
  }

  rateFaults() {
    return [...this.#starts].flatMap(([key, starts]) => rateFaults(starts, this.#limitOf(key).rate));
  }

  #limitOf(key) {
    const { ordered, running = Infinity, rate } = { ...this.perKey, ...this.#keyLimits.get(key) };
    return { running: ordered ? 1 : running, rate };
  }

  /** Returns the part of the call's result that all brokers share. */
  async call({ call, jobs, id, ids, key, limit }, job = undefined) {
    const { producer, queue } = this;
    switch (call) {
      case "enqueue":
      case "comeDue":
        return (await producer.enqueueMany(queue, jobs)).map(({ duplicate }) => duplicate);
      case "followUp":
        return void (await job.enqueueMany(queue, jobs));
      case "cancel":
        // How soon a handler hears of its own cancel depends on the broker.
        return id === job?.id ? undefined : producer.cancel(queue, id);
      case "find":
        return (await producer.find(queue, id))?.body?.name;
      case "limitKey":
        this.#keyLimits.set(key, limit);
        this.#starts.delete(key);
        await producer.limitKey(queue, key, limit);
        return new Set(await producer.limitedKeys(queue));
      case "runNow":
        return producer.runNow(queue, id);
      case "redrive":
        return producer.redrive(queue, ids && { ids });
      case "cancelKey":
        return producer.bulk("cancel", { queue, key });
      case "redriveKey":
        return producer.bulk("redrive", { queue, key });
      default:
        throw new Error(`Unknown call "${call}"`);
    }
  }

  async #handle(job) {
    const { id, key, attempt, body } = job;
    const { name, makes, fails } = body;
    const earlier = this.#calls.get(name) ?? 0;
    this.#calls.set(name, earlier + 1);
    const effect = { name, key, isFirst: earlier === 0, text: `${name} attempt ${attempt}` };
    this.effects.push(effect);
    this.#running.add(effect);
    const { running, rate } = this.#limitOf(key);
    const start = { name, from: this.#claimedAt.get(id), to: Date.now() };
    this.#claimedAt.delete(id);
    if (key && rate) this.#starts.set(key, [...(this.#starts.get(key) ?? []), start]);
    if (key && [...this.#running].filter((one) => one.key === key).length > running)
      effect.text += " exceeds its key's limit";
    await Bun.sleep(Number(Bun.hash(name) % 8n));
    if (makes && (effect.isFirst || makes.call === "followUp"))
      effect.text += `, ${makes.call}: ${await this.call(makes, job).catch(String)}`;
    this.#running.delete(effect);
    const failure = fails?.[earlier];
    if (failure === "postpone") this.endedAt.delete(id);
    else this.endedAt.set(id, Date.now());
    if (failure === "throw") throw new Error("Planned failure");
    if (failure === "dead") job.deadLetter("Planned failure");
    if (failure === "free") job.retry({ delay: 0, free: true });
    if (failure === "postpone") job.retry({ delay: FAR_MS });
  }
}
