/**
 * The binding `EDDY_DRAINS`. With it, Durable Objects run the drains (`object.ts`), and the Worker only
 * pokes them (`poking_host.ts`).
 *
 * @module
 */
import type { Finding, ScratchName } from "../../../../src/diagnostics.ts";
import type { ObjectNamespace } from "../../../cloudflare/types.ts";
import type { Settings } from "../../options/options.ts";
import { drainsOf } from "../host.ts";

export interface Poke {
  /** The queues that may have new work. Default: all of the app. */
  readonly queues?: readonly string[];
  /** Set if that is one queue, which has just got a job without a delay. */
  readonly readyQueue?: string | undefined;
  /** The queues whose objects the caller pokes itself. */
  readonly except?: readonly string[];
  /** Set if the work is only due in so many milliseconds. */
  readonly dueInMs?: number;
}

export interface DrainsStub {
  /** @param depth the call's level of nesting, if an object makes it. */
  eddyPoke(depth?: number, poke?: Poke): Promise<void>;
  /** For the doctor. Returns the milliseconds of a round trip to the broker, which has this queue. */
  eddyRoundTrip(queue: ScratchName): Promise<number>;
  /** For the doctor. Resolves when the job in this queue has started. */
  eddyStartScratch(queue: ScratchName, partition: string | undefined): Promise<void>;
  /** For the doctor. Ends that drain, and tries with this URL whether an event renews the requests. */
  eddyCheckRenewal(url: string): Promise<Finding>;
}

export const BINDING_FIX =
  "Check that the Worker with the handlers has this broker, objects and locationHint, and binds jobs.QueueObject as EDDY_DRAINS";

/** Call only if the Worker has the binding. */
export function stubOf(settings: Settings, name: string): DrainsStub {
  const { locationHint } = settings;
  const objects = drainsOf(settings) as ObjectNamespace & { get(id: unknown, options?: object): unknown };
  return objects.get(objects.idFromName(name), locationHint && { locationHint }) as DrainsStub;
}
