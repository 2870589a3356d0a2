/**
 * Wakes an idle worker when jobs arrive.
 *
 * @module
 */
import type { RedisClient, WatchOptions } from "../connection/transport.ts";

/** Published by a silent subscription to test itself. It wakes nobody. */
export const PING = "ping";
/** Begins the news that a held job was cancelled or signalled. Its id follows. Other texts wake the workers. */
export const CANCELLED = "cancelled ";

/** Passes a message of the queue's channel on to the worker. */
export function passOnNews(text: string, watch: WatchOptions): void {
  if (text.startsWith(CANCELLED)) watch.onCancel(text.slice(CANCELLED.length));
  else if (text !== PING) watch.onWake(text);
}

/** How often an idle worker checks its source, in milliseconds. */
const SOURCE_EVERY_MS = 1_000;

/**
 * Wakes a worker while its source has elements, because the producers of a source publish nothing. Returns a
 * function that ends this.
 */
export function watchSource(client: RedisClient, list: string, onWake: () => void): () => void {
  let timer: ReturnType<typeof setTimeout> | undefined;
  let isOver = false;
  const check = async () => {
    // A failure is left to the subscription, which notices it too.
    const found = await client.command("watch", "EXISTS", list).catch(() => 0);
    if (isOver) return;
    if (found === 1) onWake();
    timer = setTimeout(check, SOURCE_EVERY_MS);
  };
  timer = setTimeout(check, SOURCE_EVERY_MS);
  return () => {
    isOver = true;
    clearTimeout(timer);
  };
}
