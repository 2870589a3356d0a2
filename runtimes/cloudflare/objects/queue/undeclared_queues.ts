/**
 * Keeps an object's alarm for work that has no handler in this deploy.
 *
 * A deploy wakes no object. So the object has to poll, or its jobs would sleep on when their handler is back.
 * The object is evicted between two polls, so a table holds when they began.
 *
 * @module
 */
import type { LogSink } from "../../../../src/log.ts";
import type { AlarmStorage } from "../../types.ts";

/** The limits of a pause, in milliseconds. The shortest is long enough for the object to hibernate. */
const PAUSE_MS = { least: 30_000, most: 300_000 } as const;
/** After this time, work without a handler counts as a new problem, in milliseconds. */
const FORGET_MS = 86_400_000;

/** All times are Unix milliseconds. */
export class UndeclaredQueues {
  readonly #sql: AlarmStorage["sql"];
  readonly #log: LogSink;

  constructor(storage: AlarmStorage, log: LogSink) {
    this.#sql = storage.sql;
    this.#log = log;
  }

  /**
   * Returns in how many milliseconds to poll for the handler of a queue whose work is due in `dueMs`.
   *
   * @param isWoken true if the object has set out to do that work, which is the time to warn.
   */
  pollMs(queue: string, dueMs: number, now: number, isWoken: boolean): number {
    if (dueMs >= PAUSE_MS.most) return dueMs;
    const since = this.#since(queue, now);
    if (since === undefined && isWoken && dueMs === 0) {
      this.#sql.exec("INSERT OR REPLACE INTO eddy_unserved VALUES (?, ?)", queue, now);
      this.#log(
        "warn",
        "Jobs are due, but this deploy has no handler for their queue. They wait until it has one, unless another worker takes them",
        { queue },
      );
    }
    // Each pause is as long as the wait so far.
    return Math.max(dueMs, PAUSE_MS.least, Math.min(now - (since ?? now), PAUSE_MS.most));
  }

  #since(queue: string, now: number): number | undefined {
    this.#sql.exec("CREATE TABLE IF NOT EXISTS eddy_unserved (queue TEXT PRIMARY KEY, since) WITHOUT ROWID");
    const query = "SELECT since FROM eddy_unserved WHERE queue = ? AND since > ?";
    return this.#sql.exec(query, queue, now - FORGET_MS).toArray()[0]?.since as number | undefined;
  }
}
