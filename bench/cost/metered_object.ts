/**
 * Runs inside workerd. Counts the rows that one Durable Object is billed for, and skips its idle time.
 *
 * The alarm is kept here and not in the runtime, so that it follows the moved clock.
 *
 * @module
 */
import { progress } from "./worker.ts";

export interface Rows {
  readonly rowsWritten: number;
  readonly rowsRead: number;
}

interface Context {
  readonly storage: { readonly sql: object; readonly kv: object; sync(): Promise<void> };
  abort(): void;
}

export type ObjectClass = new (ctx: never, env: never) => { alarm(): Promise<void> };

export interface MeteredNamespace {
  idFromName(name: string): unknown;
  get(id: unknown): { fireAlarm(): Promise<void>; evict(): Promise<void> };
}

/** Cloudflare may evict an object that was idle for this long, in milliseconds. */
const EVICTED_AFTER_MS = 10_000;
/** An object is idle if it has not used its storage for this long, in milliseconds. */
const QUIET_MS = 25;
const ONE_WRITE: Rows = { rowsWritten: 1, rowsRead: 0 };

/** The cursors of all statements, and the other writes. A cursor's counts are final once it has been read. */
const billed: Rows[] = [];
let alarmAt: number | null = null;
let skippedMs = 0;
let isInstalled = false;

const realNow = Date.now;
Date.now = () => realNow() + skippedMs;

/** Moves the clock to five seconds after the next full minute. Returns the milliseconds that it skipped. */
export function skipMinute(): number {
  const ms = 65_000 - (Date.now() % 60_000);
  skippedMs += ms;
  return ms;
}

type Method = (...args: unknown[]) => unknown;

function replace(object: object, name: string, around: (inner: Method, args: unknown[]) => unknown): void {
  const prototype = Object.getPrototypeOf(object) as Record<string, Method>;
  const inner = prototype[name] as Method;
  prototype[name] = function (...args) {
    return around(inner.bind(this), args);
  };
}

function install({ storage }: Context, movesClock: boolean): void {
  isInstalled = true;
  replace(storage.sql, "exec", (exec, args) => {
    billed.push(exec(...args) as Rows);
    return billed.at(-1);
  });
  if (movesClock) {
    replace(storage, "getAlarm", async () => alarmAt);
    replace(storage, "setAlarm", async (_, [at]) => {
      alarmAt = Number(at);
    });
    replace(storage, "deleteAlarm", async () => {
      alarmAt = null;
    });
  }
  replace(storage, "setAlarm", (set, args) => {
    billed.push(ONE_WRITE);
    return set(...args);
  });
  for (const store of [storage, storage.kv]) {
    for (const name of ["put", "delete"]) {
      replace(store, name, (write, args) => {
        const [keys] = args;
        billed.push(
          ...(typeof keys === "string" ? [keys] : Object.keys(keys as object)).map(() => ONE_WRITE),
        );
        return write(...args);
      });
    }
  }
}

/** @param movesClock false to leave the alarm to the runtime. */
export function metered(Base: ObjectClass, movesClock = true): ObjectClass {
  return class extends Base {
    readonly #ctx: Context;

    constructor(ctx: never, env: never) {
      if (!isInstalled) install(ctx, movesClock);
      super(ctx, env);
      this.#ctx = ctx;
    }

    fireAlarm(): Promise<void> {
      alarmAt = null;
      return this.alarm();
    }

    async evict(): Promise<void> {
      await this.#ctx.storage.sync();
      this.#ctx.abort();
    }
  };
}

/** Returns the rows since the last call. */
export function takeRows(): Rows {
  const taken = billed.splice(0);
  const sum = (name: keyof Rows) => taken.reduce((total, rows) => total + rows[name], 0);
  return { rowsWritten: sum("rowsWritten"), rowsRead: sum("rowsRead") };
}

/** Waits until `ran` jobs have run, then lets `ms` milliseconds pass for the object with this name. */
export async function pass(namespace: MeteredNamespace, name: string, query: URLSearchParams): Promise<void> {
  const stub = () => namespace.get(namespace.idFromName(name));
  const endAt = Date.now() + Number(query.get("ms"));
  for (;;) {
    const seen = billed.length;
    if (alarmAt !== null && alarmAt <= Date.now()) await stub().fireAlarm();
    await new Promise((resolve) => setTimeout(resolve, QUIET_MS));
    if (billed.length > seen || progress.ran < Number(query.get("ran"))) continue;
    if (Date.now() >= endAt) return;
    const idleMs = Math.max(0, Math.min(alarmAt ?? endAt, endAt) - Date.now());
    // The call ends its own object, so it always rejects.
    if (idleMs > EVICTED_AFTER_MS)
      await stub()
        .evict()
        .catch(() => {});
    skippedMs += idleMs;
  }
}
