/**
 * The app's context for one delivery of a job.
 *
 * @module
 */
import type { ContextRequest, CreateContext } from "../../define/context.ts";
import { describeThrown } from "../../errors.ts";
import type { Log } from "../../log.ts";

type Owner = ContextRequest & { readonly log: Pick<Log, "error"> };

export class ContextScope {
  value: unknown;
  readonly #create: CreateContext;
  readonly #job: Owner;
  #opening: Promise<void> | undefined;
  #isClosed = false;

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
    this.value = await this.#create({ queue, id, headers });
    if (this.#isClosed) await this.close();
  }

  /** Disposes the value, but not its fields, which other jobs may share. Never rejects. */
  async close(): Promise<void> {
    const { value } = this;
    this.value = undefined;
    this.#isClosed = true;
    try {
      await disposerOf(value)?.call(value);
    } catch (error) {
      this.#job.log.error("Could not dispose the job's context", { error: describeThrown(error) });
    }
  }
}

export function disposerOf(context: unknown): (() => unknown) | undefined {
  return Object(context)[Symbol.asyncDispose] ?? Object(context)[Symbol.dispose];
}

/** True if both are the same value, or plain objects with the same fields. Instances may hide fields. */
export function isSameContext(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (![a, b].every((one) => one && Object.getPrototypeOf(one) === Object.prototype)) return false;
  const field = (of: unknown, key: PropertyKey): PropertyDescriptor | undefined =>
    Object.getOwnPropertyDescriptor(of, key);
  return [a, b]
    .flatMap((one) => Reflect.ownKeys(one as object))
    .map((key) => [field(a, key), field(b, key)])
    .every(([one, other]) => one && other && one.value === other.value && one.get === other.get);
}
