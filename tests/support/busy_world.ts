/**
 * A simulated host with five connections for handlers, as on Workers, and a service that they call.
 *
 * @module
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { createJobs } from "../../runtimes/app/mod.ts";
import { hostedDrain } from "../../src/worker/drain/drain.ts";
import { World } from "./world.ts";

export class BusyWorld extends World {
  /** The requests that have reached the service. */
  sent = [];
  /** Makes the running drain claim again. */
  poke;
  #meter = new AsyncLocalStorage();

  constructor(kind = "bounded") {
    const fetch = (...request) => this.#serve(...request);
    super({ roundTripMs: 10, simulated: { fetch, limits: { connections: 6 } } });
    const intercept = (one, run) => this.#meter.run(one, run);
    this.platform.requestMeter = { intercept, isLimitError: () => false };
    if (kind === "lasting") this.platform.renewal = { shared: { used: 0, spend() {} }, async renew() {} };
  }

  #serve(input, init) {
    const { url, signal } = new Request(input, init);
    signal.throwIfAborted();
    const [name, ms] = url.split("/").slice(3);
    this.sent.push({ name, at: this.platform.now() });
    return new Promise((resolve, reject) => {
      if (ms !== "Infinity") this.platform.setTimer(Number(ms), () => resolve(new Response()));
      signal.addEventListener("abort", () => reject(signal.reason));
    });
  }

  /** Calls the service through the global `fetch`. It answers after this many milliseconds. */
  call(name, ms, timeoutMs) {
    const url = `http://127.0.0.1/${name}/${ms}`;
    if (timeoutMs === undefined) return this.fetch(url);
    const client = new AbortController();
    const cancel = this.platform.setTimer(timeoutMs, () => client.abort());
    return this.fetch(url, { signal: client.signal }).finally(cancel);
  }

  /** The global `fetch` in a handler. */
  fetch(input, init) {
    return this.#meter.getStore()((...request) => this.#serve(...request), input, init);
  }

  /** Calls the broker from a handler, as `jobs.enqueue` does. */
  callBroker() {
    return this.#meter.getStore().toBroker((url) => this.#serve(url), "http://127.0.0.1/broker/10");
  }

  /** Returns when the service got the requests with this name. */
  timesOf(name) {
    return this.sent.filter((one) => one.name === name).map(({ at }) => at);
  }

  /** Adds jobs after this many milliseconds, and pokes the drain. */
  addIn(ms, name, count = 1) {
    this.platform.setTimer(ms, () => void this.add(count, {}, name).then(() => this.poke()));
  }

  drain(options, budget = {}, broker = this.broker) {
    const { platform, on } = this;
    const worker = createJobs({ log() {}, ...options }).worker();
    const deps = { broker, platform, on, budget: { maxTime: 900_000, ...budget } };
    return platform.run(hostedDrain(worker, deps, { onStart: (poll) => (this.poke = poll) }));
  }
}
