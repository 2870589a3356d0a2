/**
 * Delivers the messages between jobs that a script has left. See `scripts/messages/deliver.ts`.
 *
 * @module
 */
import type { ScriptCaller } from "../connection/steps.ts";
import { DELIVER } from "../scripts/mod.ts";

/** After this many requests, the workers deliver the rest. A Worker on Cloudflare's free plan has 50. */
const MAX_REQUESTS = 20;
/** Each request has four times the steps of the last one, up to this many. */
const MAX_DELIVERY_STEPS = 64;

/** True if this part of a reply names queues with messages. */
export function hasMessages(queues: unknown): queues is string[] {
  return Array.isArray(queues) && queues.length > 0;
}

export async function deliverMessages(run: ScriptCaller, queues: unknown): Promise<void> {
  let left = queues;
  let asked: string[] = [];
  for (let sent = 0; sent < MAX_REQUESTS && hasMessages(left); sent++) {
    // Messages may go back to a queue that has none now.
    asked = [...new Set([...left, ...asked])];
    const replies = await run.all(DELIVER, Array(Math.min(4 ** sent, MAX_DELIVERY_STEPS)).fill(asked));
    const lists = replies.map(([, names]) => names as string[]);
    // The last step knows nothing of the other queues that an earlier one has sent to.
    left = lists.flat().filter((name) => !asked.includes(name) || lists.at(-1)?.includes(name));
  }
}
