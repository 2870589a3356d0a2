/**
 * Pauses that a move sets. A record of the queue marks each one, so that a later move can tell
 * it from a user's pause.
 *
 * @module
 */

import type { FullQueue, QueueRecord } from "../broker.ts";
import type { Platform } from "../platform.ts";

/** Its value is the end of the user's own pause, in Unix milliseconds. */
const MARKER = "move-pause";

/** Writes a record, unless it exists. */
export async function addRecord(
  queue: FullQueue,
  platform: Platform,
  name: string,
  value: string,
): Promise<void> {
  await queue.writeRecords([{ name, ifVersion: undefined, version: platform.randomId(), value }], []);
}

export async function deleteRecord(queue: FullQueue, { name, version }: QueueRecord): Promise<void> {
  await queue.writeRecords([{ name, ifVersion: version, version, value: undefined }], []);
}

/** Returns the milliseconds until a queue's pause ends: 0 without one, `Infinity` if it has no end. */
export async function pauseLeftMs(queue: FullQueue): Promise<number> {
  const { paused, pauseEndsInMs = Infinity } = await queue.sizes();
  return paused ? pauseEndsInMs : 0;
}

/** Pauses a queue until `endPause`, or for at most `forMs`. */
export async function beginPause(queue: FullQueue, platform: Platform, forMs?: number): Promise<void> {
  const wallNow = platform.wallNow();
  const leftMs = await pauseLeftMs(queue);
  if (leftMs === Infinity) return;
  await addRecord(queue, platform, MARKER, String(leftMs && wallNow + leftMs));
  await queue.pause(forMs);
}

/** Ends the pause of this move or an earlier one. A pause that the queue had before goes on. */
export async function endPause(queue: FullQueue, wallNow: number): Promise<void> {
  const [marker] = (await queue.readRecords({ kind: "named", names: [MARKER] })).records;
  if (marker === undefined) return;
  await queue.resume();
  const leftMs = Math.ceil(Number(marker.value) - wallNow);
  if (leftMs > 0) await queue.pause(leftMs);
  await deleteRecord(queue, marker);
}
