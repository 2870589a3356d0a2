/**
 * The app's context for one delivery of a job.
 *
 * @module
 */
import type { ContextRequest, CreateContext } from "../../define/context.ts";
import { describeThrown } from "../../errors.ts";
import type { Log } from "../../log.ts";
import type { Platform } from "../../platform.ts";
import { settledWithin } from "../../util/async.ts";
import { captureContext } from "../../util/capture_context.ts";

/** The longest time that a job which has ended waits for its disposer, in milliseconds. */
const MAX_WAIT_MS = 30_000;

type Owner = ContextRequest & { readonly log: Pick<Log, "error"> };

export class ContextScope {
  value: unknown;
  readonly #create: CreateContext;
  readonly #job: Owner;
  #opening: Promise<void> | undefined;
  #isClosed = false;
  #endWait: (() => void) | undefined;
  /** True if the job has stopped waiting for its disposer, because of an abort. */
  wasCutShort = false;

  constructor(create: CreateContext, job: Owner) {
    this.#create = create;
    this.#job = job;
  }

  /** Creates the value once. */
  open(): Promise<void> {
    this.#opening ??= this.#open();
    return this.#opening;
  }

  async #open(): Promise<void> {
    const { queue, id, headers } = this.#job;
    // Keeps `enterWith` from reaching the handler, which may serve several jobs or several deliveries.
    this.value = await captureContext()(() => this.#create({ queue, id, headers }));
    if (this.#isClosed) await this.close();
  }

  /**
   * Disposes the value once, but not its fields, which other jobs may share. Never rejects.
   *
   * @param inUse resolves when no code uses the value. A pool would give a released client to the next job.
   */
  async close(inUse?: Promise<unknown>): Promise<void> {
    this.#isClosed = true;
    try {
      const dispose = disposerOf(this.value);
      if (dispose === undefined) return;
      await inUse;
      const { value } = this;
      this.value = undefined;
      if (value !== undefined) await dispose.call(value);
    } catch (error) {
      this.#job.log.error("Could not dispose the job's context", { error: describeThrown(error) });
    }
  }

  /** Lets the job wait for `closing`, until {@linkcode ContextScope.cutShort} is called at the latest. */
  async waitFor(platform: Platform, closing: Promise<unknown>, ms: number = MAX_WAIT_MS): Promise<void> {
    const cut = new Promise<void>((resolve) => (this.#endWait = resolve));
    await settledWithin(platform, ms, Promise.race([closing, cut]));
    if (this.wasCutShort) platform.keepAlive(closing);
    else this.#endWait = undefined;
  }

  /**
   * Ends the wait for the disposer, which goes on by itself. Returns false if the job does not wait for it.
   */
  cutShort(): boolean {
    this.#endWait?.();
    this.wasCutShort = this.#endWait !== undefined;
    return this.wasCutShort;
  }
}

export function disposerOf(context: unknown): (() => unknown) | undefined {
  return Object(context)[Symbol.asyncDispose] ?? Object(context)[Symbol.dispose];
}
