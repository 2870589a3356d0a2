/**
 * Runs one enqueue and one cron against fixed replies while a Worker starts.
 *
 * V8 compiles each function at its first call, which is most of the first invocation's CPU time. Cloudflare
 * limits start-up separately, and on the free plan far less tightly. A rehearsal has jobs, a handler and a
 * broker of its own, so it calls nothing of the user's. `npm run bench -- edge` shows what it saves.
 *
 * @module
 */
import { queue } from "../../../../src/define/queue.ts";
import type { Platform } from "../../../../src/platform.ts";
import { type InvocationOptions, Invocations } from "../../../cloudflare/invocations.ts";
import type { InvocationContext } from "../../../cloudflare/types.ts";
import type { WorkersTrigger } from "../../../platform/cloudflare/limits.ts";
import { platformAlone } from "../../../platform/cloudflare.ts";
import { jobsOn } from "../../jobs.ts";
import type { Settings, Variables } from "../../options/options.ts";
import { variablesIn } from "../../options/partitions.ts";
import { drainsOf, env, namespaceOf, workersHost } from "../host.ts";
import { importedAdapters } from "./imported_adapters.ts";
import { type OpenRehearsed, Stage } from "./stage.ts";

/** Returns the rehearsal for the broker that a URL or the variables name, if it has one. */
export type ChooseRehearsed = (url: string | undefined, env: Variables) => OpenRehearsed | undefined;

/** The brokers that were rehearsed, and whether with a cron. Partitions would repeat that work. */
const rehearsed = new Map<OpenRehearsed, boolean>();

/** Starts the rehearsals for the broker of these settings. Never throws: a failure only costs time later. */
export function rehearse(settings: Settings, choose?: ChooseRehearsed): void {
  const { broker, partition } = settings;
  try {
    if (settings.plan === "paid" || !isStartingUp() || namespaceOf(settings) !== undefined) return;
    // An object has the time to compile its drain.
    const hasCron = settings.hasWorker && drainsOf(settings) === undefined;
    // The user's function may not be called, but it can only create a broker that it has imported.
    const brokers =
      typeof broker === "function" ? importedAdapters : [choose?.(broker, variablesIn(partition, env))];
    for (const open of brokers) {
      if (open === undefined || rehearsed.get(open) === true || rehearsed.get(open) === hasCron) continue;
      rehearsed.set(open, hasCron);
      perform(open, hasCron).catch(() => {});
    }
  } catch {
    // The first invocation reports what is wrong with the variables.
  }
}

/**
 * True in workerd's global scope, where the clock stands at zero. Anywhere else, such as in a request, under
 * `vite dev` or in a test, a rehearsal would only add work.
 */
function isStartingUp(): boolean {
  // Trying a call that this scope refuses would create an error, for which V8 parses the whole script again.
  return Date.now() === 0;
}

async function perform(open: OpenRehearsed, hasCron: boolean): Promise<void> {
  // The user's modules finish first, unless they await. So a rehearsal must change nothing that they use.
  await undefined;
  const stage = new Stage();
  class Confined extends Invocations {
    constructor(options: InvocationOptions) {
      super({ ...options, log() {} });
    }

    override platform(_: InvocationContext, trigger: WorkersTrigger): Platform {
      return stage.confine(platformAlone({ ctx: { waitUntil() {} }, trigger }));
    }
  }
  const handled = queue("rehearsal").handle(() => {});
  const { jobs } = jobsOn(
    (settings) => workersHost(settings, async (_, __, platform) => await open(stage, platform), Confined),
    { queues: [handled], broker: "rehearsal" },
    () => undefined,
  );
  await jobs.enqueue(handled, { text: "" });
  if (hasCron) await jobs.scheduled();
}
