/**
 * Keeps the stream's `duplicate_window` in line with the `dedupeWindow` of the programs that share it.
 *
 * Only a worker lowers the window, and notes that in the stream's description. Producers leave such a window
 * alone. If another program raises it again, the longer window stays, so the two never take turns.
 *
 * @module
 */
import type { StreamConfig } from "nats.ws";
import type { Enqueued, NewJob, QueueSettings } from "../../../src/broker.ts";
import { BrokerRefusedError, InvalidOptionError } from "../../kit/core.ts";
import { type JetStreamApi, JetStreamError } from "../connection/jetstream_api.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { NS_PER_MS } from "./config.ts";

/** The range of JetStream's `duplicate_window`, which is stored in nanoseconds with 63 bits. */
export const MIN_WINDOW_MS = 100;
export const MAX_WINDOW_MS = 9_000_000_000_000;

/** The default of `queue()`. A worker that has it may not know of its producers' longer window. */
const DEFAULT_WINDOW_MS = 600_000;
/** An enqueue with an id reads the window again after this time, in milliseconds. */
const RECHECK_MS = 60_000;

const NOTE = / ?\(Eddy lowered duplicate_window to (\d+) ms\)/;

/** A `sender` adds the follow-ups of another queue. It relies on its window to repeat them after a crash. */
export type OpenerRole = "worker" | "producer" | "sender";

export class DedupeWindow {
  readonly #queue: NatsQueueState;
  #readAt = 0;

  constructor(queue: NatsQueueState) {
    this.#queue = queue;
  }

  /**
   * Changes the stream's window as far as the opener may. Returns the stream's configuration.
   *
   * @throws {BrokerRefusedError} if the window has to grow, and the server refuses that.
   */
  async adjust(
    api: JetStreamApi,
    config: StreamConfig,
    wantedMs: number,
    opener: OpenerRole,
  ): Promise<StreamConfig> {
    const storedMs = config.duplicate_window / NS_PER_MS;
    const { name, description = "" } = config;
    const loweredToMs = Number(NOTE.exec(description)?.[1]);
    const update = async (changes: Partial<StreamConfig>): Promise<StreamConfig> => {
      const changed = { ...config, ...changes, duplicate_window: wantedMs * NS_PER_MS };
      return (await api.ask<{ config: StreamConfig }>(`STREAM.UPDATE.${name}`, changed)).config;
    };
    if (wantedMs > storedMs && (opener !== "producer" || loweredToMs !== storedMs)) {
      return update({}).catch((error) => {
        if (!(error instanceof JetStreamError)) throw error;
        const why = `the stream ${name} has a duplicate_window shorter than dedupeWindow, and the server refused to change it (${error.description}). Set it to ${wantedMs} ms`;
        throw new BrokerRefusedError("nats", "open", `Cannot open queue ${this.#queue.name}: ${why}`);
      });
    }
    if (wantedMs >= storedMs || opener !== "worker" || wantedMs === DEFAULT_WINDOW_MS) return config;
    if (loweredToMs === wantedMs) {
      this.#warn(
        storedMs,
        wantedMs,
        `Another program, or a workflow that enqueues to it, has raised it again. ${this.#fix(wantedMs)}`,
      );
      return config;
    }
    try {
      const note = `(Eddy lowered duplicate_window to ${wantedMs} ms)`;
      const lowered = await update({ description: `${description.replace(NOTE, "")} ${note}`.trim() });
      this.#queue.link.warn(
        `Queue ${this.#queue.name} now keeps ids for ${wantedMs} ms instead of ${storedMs} ms, for all programs that use it`,
      );
      return lowered;
    } catch (error) {
      if (!(error instanceof JetStreamError || error instanceof BrokerRefusedError)) throw error;
      this.#warn(storedMs, wantedMs, `This worker may not change the stream. ${this.#fix(wantedMs)}`);
      return config;
    }
  }

  /** Remembers the stream's window. */
  read(config: StreamConfig): void {
    this.#queue.dedupeWindowMs = config.duplicate_window / NS_PER_MS;
    this.#readAt = this.#queue.now();
  }

  /** Runs an enqueue. Warns if a window longer than the caller's may have kept a job out. */
  async around(
    { dedupeWindowMs: wantedMs, requestTimeoutMs }: QueueSettings,
    jobs: readonly NewJob[],
    enqueuing: Promise<readonly Enqueued[]>,
  ): Promise<readonly Enqueued[]> {
    if (wantedMs === 0 || !jobs.some(({ dedupe }) => dedupe)) return enqueuing;
    // A failed read must not fail an enqueue that has stored its jobs.
    const [results] = await Promise.all([enqueuing, this.#refresh(requestTimeoutMs).catch(() => {})]);
    const storedMs = this.#queue.dedupeWindowMs;
    // A kept id has its own window, as long as its job's record lasts. See `freeIfPastWindow`.
    if (storedMs > Math.max(wantedMs, DEFAULT_WINDOW_MS) && results.some(({ duplicate }) => duplicate))
      this.#warn(storedMs, wantedMs, `So a new job can count as a duplicate. ${this.#fix(wantedMs)}`);
    return results;
  }

  async #refresh(timeoutMs: number): Promise<void> {
    const queue = this.#queue;
    if (queue.now() - this.#readAt < RECHECK_MS) return;
    this.#readAt = queue.now();
    this.read((await (await queue.api("enqueue", timeoutMs)).streamInfo(queue.names.jobs)).config);
  }

  #fix(wantedMs: number): string {
    return `Give all programs the same dedupeWindow, and run nats stream edit ${this.#queue.names.jobs} --dupe-window ${wantedMs}ms`;
  }

  #warn(storedMs: number, wantedMs: number, more: string): void {
    const { name, link } = this.#queue;
    link.warn(
      `Queue ${name} keeps ids for ${storedMs} ms, but its dedupeWindow here is ${wantedMs} ms. ${more}`,
    );
  }
}

/** Returns the window that a queue's stream needs. For 0, see `reused_ids.ts`. */
export function streamWindowMs(dedupeWindowMs: number): number {
  return dedupeWindowMs || DEFAULT_WINDOW_MS;
}

/** @throws {InvalidOptionError} if JetStream cannot keep ids for this time. */
export function checkWindow(queue: string, windowMs: number): void {
  if (windowMs >= MIN_WINDOW_MS && windowMs <= MAX_WINDOW_MS) return;
  throw new InvalidOptionError(
    `Cannot open queue ${queue}: dedupeWindow is ${windowMs} ms; JetStream keeps ids for ${MIN_WINDOW_MS} to ${MAX_WINDOW_MS} ms. To free an id when its job ends, use 0`,
  );
}
