/**
 * Delivers the messages between jobs that a script has left. See `scripts/messages.ts`.
 *
 * @module
 */
import { DELIVER } from "./scripts/mod.ts";
import type { ScriptCaller } from "./search.ts";

/** After this many requests, the workers deliver the rest. A Worker on Cloudflare's free plan has 50. */
const MAX_REQUESTS = 20;

/** True if this part of a reply names queues with messages. */
export function hasMessages(queues: unknown): queues is string[] {
  return Array.isArray(queues) && queues.length > 0;
}

export async function deliverMessages(run: ScriptCaller, queues: unknown): Promise<void> {
  let left = queues;
  for (let sent = 0; sent < MAX_REQUESTS && hasMessages(left); sent++) [, left] = await run(DELIVER, left);
}
