/** A page that follows a stream in simulated time. It hangs up now and then, and resumes. */
import type { SimulatedPlatform } from "../../../../runtimes/simulated.ts";
import type { Broker, BrokerQueue } from "../../../../src/broker.ts";
import { follow } from "../../../../src/job/streams/follow.ts";
import { partsOf } from "../../../../src/job/streams/parts.ts";

interface Options {
  /** True to read as Eddy's client does, and false as an EventSource. */
  readonly sendsEdits: boolean;
  /** Returns how long the next connection lasts. */
  readonly lastsMs?: () => number;
  readonly onChange?: (shown: string) => void;
}

export class Page {
  /** The text, with each value as its JSON in braces. */
  shown = "";
  end: unknown;
  /** The characters that it has received, and those that its server has read from the store. */
  received = 0;
  read = 0;
  polls = 0;
  resets = 0;
  #stored = "";
  #lastEventId = "";

  async follow(broker: Broker, platform: SimulatedPlatform, options: Options, id = "r") {
    const raw = broker.queue("runs", { leaseMs: 1_000, requestTimeoutMs: 100, dedupeWindowMs: 0 });
    const { find, readRecords, watchJob, open } = raw as Required<BrokerQueue>;
    const queue = {
      name: "runs",
      open: () => open.call(raw),
      watchJob: (...args: Parameters<typeof watchJob>) => watchJob.apply(raw, args),
      find: async (...args: Parameters<typeof find>) => {
        const job = await find.apply(raw, args);
        this.polls += 1;
        this.read += job?.saved?.length ?? 0;
        return job;
      },
      readRecords: async (...args: Parameters<typeof readRecords>) => {
        const page = await readRecords.apply(raw, args);
        for (const { value } of page.records) this.read += value.length;
        return page;
      },
    } as BrokerQueue;
    const grant = { queue: "runs", id, issuedAt: platform.wallNow(), expiresAt: platform.wallNow() + 1e9 };
    const log = (_: string, message: string, fields: object) => {
      this.end = [message, fields];
    };
    while (this.end === undefined) {
      const hangUp = new AbortController();
      const cancel = platform.setTimer(options.lastsMs?.() ?? 1e9, () => hangUp.abort());
      const following = { ...options, broker, platform, queue, grant, log, signal: hangUp.signal };
      for await (const text of follow({ ...following, lastEventId: this.#lastEventId })) {
        this.received += text.length;
        for (const message of text.split("\n\n")) this.#receive(message);
        options.onChange?.(this.shown);
      }
      cancel();
    }
    return this;
  }

  #receive(message: string) {
    const {
      id,
      event,
      data = "0",
    } = Object.fromEntries(message.split("\n").map((one) => one.split(/: (.*)/s)));
    const value = JSON.parse(data);
    this.#lastEventId = id ?? this.#lastEventId;
    if (event === "done" || event === "failed") this.end = value;
    if (event === "text") this.shown += value;
    if (event === "value") this.shown += `{${data}}`;
    if (event === "reset") this.shown = value;
    if (event === "reset" || (event === "edit" && value.at < this.#stored.length)) this.resets += 1;
    if (event !== "edit") return;
    if (value.at > this.#stored.length) throw new Error("The edit leaves a gap");
    this.#stored = this.#stored.slice(0, value.at) + value.text;
    this.shown = partsOf(this.#stored)
      .map(({ part }) => (part.type === "text" ? part.text : `{${JSON.stringify(part.value)}}`))
      .join("");
  }
}
