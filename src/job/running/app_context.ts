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

function disposerOf(context: unknown): (() => unknown) | undefined {
  return Object(context)[Symbol.asyncDispose] ?? Object(context)[Symbol.dispose];
}

export type ContextTest = (later: unknown) => boolean;

/**
 * Takes a snapshot of a context's fields, which the app may replace while a kept function still uses them.
 * Returns a test that passes if this context and a later one match the snapshot, or undefined if none can.
 */
export function sameAsNow(context: unknown): ContextTest | undefined {
  const noted = partsOf(context);
  if (noted === undefined) return undefined;
  const isAsNoted = (parts: unknown[] | undefined): boolean =>
    parts?.length === noted.length && parts.every((part, index) => Object.is(part, noted[index]));
  return (later) => isAsNoted(partsOf(context)) && isAsNoted(partsOf(later));
}

/** Returns the values by which two contexts are compared. Undefined if it has a disposer or a getter. */
function partsOf(context: unknown): unknown[] | undefined {
  if (Object(context) !== context) return [context];
  const object = context as object;
  try {
    if (disposerOf(object) || hasAccessor(object)) return undefined;
    const keys = Reflect.ownKeys(object);
    const values = keys.map((key) => Object.getOwnPropertyDescriptor(object, key)?.value);
    // An instance may hide values, and so may a proxy that shows none.
    const isPlain =
      Object.getPrototypeOf(object) === Object.prototype && values.some((one) => one !== undefined);
    return [isPlain || object, ...keys, ...values];
  } catch {
    // A proxy may refuse names that it does not know.
    return undefined;
  }
}

function hasAccessor(object: object | null): boolean {
  if (object === null || object === Object.prototype || object === Function.prototype) return false;
  const isAccessor = (key: PropertyKey): boolean =>
    "get" in Object(Object.getOwnPropertyDescriptor(object, key));
  return Reflect.ownKeys(object).some(isAccessor) || hasAccessor(Object.getPrototypeOf(object));
}
