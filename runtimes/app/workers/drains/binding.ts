/**
 * The binding `EDDY_DRAINS`. With it, one Durable Object for each broker runs the drains (`object.ts`), and
 * the Worker only pokes it (`pokes.ts`).
 *
 * @module
 */
import type { Finding, ScratchName } from "../../../../src/diagnostics.ts";
import type { ObjectNamespace } from "../../../workers/types.ts";

export interface DrainsStub {
  /** @param depth the call's level of nesting, if an object makes it. */
  eddyPoke(depth?: number): Promise<void>;
  /** For the doctor. Resolves when the job in this queue has started. */
  eddyStartScratch(queue: ScratchName, partition: string | undefined): Promise<void>;
  /** For the doctor. Ends that drain, and tries with this URL whether an event renews the requests. */
  eddyCheckRenewal(url: string): Promise<Finding>;
}

export const BINDING_FIX =
  "Check that the Worker with the handlers has this broker, and binds jobs.QueueObject as EDDY_DRAINS";

/** Returns the name of a partition's object. No queue can have it. */
export function objectName(partition: string | undefined): string {
  return `eddy drains ${partition ?? ""}`;
}

export function stubOf(objects: ObjectNamespace, name: string): DrainsStub {
  return objects.get(objects.idFromName(name)) as DrainsStub;
}
