/**
 * Sends the requests that find or change jobs by their refs.
 *
 * @module
 */
import type { JobState, PeekedJob, RefAction } from "../../../src/broker.ts";
import { MAX_STEP_JOBS, type ScriptCaller } from "../connection/steps.ts";
import { hasMessages } from "../delivery/messages.ts";
import { readRef } from "../format/refs.ts";
import { REFS } from "../scripts/mod.ts";
import { readPeeked } from "./peek.ts";
import { buildIndex } from "./search.ts";

/** See `REFS`. */
type StepReply = [string, number, [number, string?][], unknown?];

interface Match {
  readonly ref: string;
  readonly state: JobState;
  readonly at: string;
  /** The stored job, unless it was changed. */
  readonly text: string;
}

/** @param maxBytes the most bytes of jobs in a reply, besides the first job. */
export async function findByRefs(
  run: ScriptCaller,
  prefix: string,
  refs: readonly string[],
  withBodies: boolean,
  maxBytes: number,
): Promise<PeekedJob[]> {
  const [matches] = await sendRefs(run, prefix, refs, withBodies ? "show" : "list", maxBytes);
  return matches.flatMap(({ state, text, at }) => readPeeked(prefix, state, [[text, at]]));
}

/** Returns the refs of the changed jobs, and the queues with messages. */
export async function changeByRefs(
  run: ScriptCaller,
  prefix: string,
  refs: readonly string[],
  action: RefAction,
): Promise<[string[], string[]]> {
  const [matches, receivers] = await sendRefs(run, prefix, refs, action, 0);
  return [matches.map(({ ref }) => ref), receivers];
}

/** A step may end early, and no later ref may overtake its rest. So each step is a request of its own. */
async function sendRefs(
  run: ScriptCaller,
  prefix: string,
  refs: readonly string[],
  deed: RefAction | "show" | "list",
  maxBytes: number,
): Promise<[Match[], string[]]> {
  const left = refs.flatMap((ref) => {
    const args = readRef(prefix, ref);
    return args ? [{ ref, args }] : [];
  });
  const matches: Match[] = [];
  const receivers = new Set<string>();
  for (let mayScan = false; left.length > 0;) {
    const some = left.slice(0, MAX_STEP_JOBS).flatMap(({ args }) => args);
    const reply = await run(REFS, [deed, mayScan ? "1" : "", String(maxBytes), ...some]);
    const [, read, found, queues] = reply as StepReply;
    for (const [index, text = ""] of found) {
      const { ref, args } = left[index] as (typeof left)[number];
      matches.push({ ref, state: args[0], at: args[1], text });
    }
    if (hasMessages(queues)) for (const name of queues) receivers.add(name);
    left.splice(0, read);
    mayScan = read === 0;
    // A failure is ignored: a full database has no room for an index, and deletes must still work there.
    if (mayScan) await buildIndex(run).catch(() => {});
  }
  return [matches, [...receivers]];
}
