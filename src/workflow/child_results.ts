/**
 * Reads the result of a child that was too large to travel to its parent. The child's record has it.
 *
 * @module
 */
import type { BrokerQueue } from "../broker.ts";
import { readResult } from "../define/result.ts";
import { BrokerRefusedError } from "../errors.ts";
import { JournalLostError } from "../job/pages.ts";
import { readSaved } from "../job/saved.ts";
import { entriesOf } from "./journal/details.ts";

/** Returns the result as JSON, or undefined if it was not kept. Rejects if a later try may find it. */
export async function keptResult(opening: Promise<BrokerQueue>, id: string): Promise<string | undefined> {
  try {
    const queue = await opening;
    const job = await queue.find?.(id);
    if (job?.state === "held") throw new Error("The child's end is not stored yet");
    if (job?.result === undefined || readResult(job.result).resultLost === undefined) return job?.result;
    const last = (await entriesOf(queue, readSaved(job.saved))).at(-1);
    return last?.type === "finish" ? last.value : undefined;
  } catch (error) {
    if (error instanceof BrokerRefusedError || error instanceof JournalLostError) return undefined;
    throw error;
  }
}
