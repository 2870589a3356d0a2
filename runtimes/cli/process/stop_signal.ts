/**
 * Ends a command early when a stop signal arrives.
 *
 * @module
 */
import type { Platform } from "../../../src/platform.ts";

/** A stop signal arrived before the command was done. */
export class StoppedError extends Error {
  override name = "StoppedError";
  /** The exit code of the signal: 130 or 143. */
  readonly code: number;

  /** @param when completes the sentence "SIGINT came …", for example "before the end of standard input". */
  constructor(signal: string, when: string) {
    super(`Stopped: ${signal} came ${when}`);
    this.code = signal === "SIGINT" ? 130 : 143;
  }
}

/**
 * Yields the items of a source until a stop signal arrives. Does not wait for the item that is being read
 * then.
 *
 * @param when see {@linkcode StoppedError}.
 * @throws {StoppedError} when a signal has arrived.
 */
export async function* unlessStopped<T>(
  source: AsyncIterable<T>,
  platform: Pick<Platform, "onStop">,
  when: string,
): AsyncGenerator<T> {
  const { promise: stopped, reject } = Promise.withResolvers<never>();
  // Only the race below handles it.
  stopped.catch(() => {});
  const forget = platform.onStop((reason) => reject(new StoppedError(reason, when)));
  const items = source[Symbol.asyncIterator]();
  try {
    for (;;) {
      const item = await Promise.race([stopped, items.next()]);
      if (item.done === true) return;
      yield item.value;
    }
  } finally {
    // The source is not closed, because that would wait for the item that is being read.
    forget();
  }
}
