/**
 * Makes a Worker poke the object of `EDDY_DRAINS` after each change, and in place of a cron's drain.
 *
 * @module
 */
import { type ObjectEvents, objectContext } from "../../../workers/objects/events.ts";
import type { ObjectNamespace } from "../../../workers/types.ts";
import type { Settings } from "../../options.ts";
import { COMMIT_MS } from "../../waker.ts";
import { drainsOf, type WorkersHost } from "../host.ts";
import { BINDING_FIX, objectName, stubOf } from "./binding.ts";

/** The least time between an isolate's pokes, in milliseconds. Each takes a request of its invocation. */
const GAP_MS = 100;
/** A planned poke that is this many milliseconds late was killed with its invocation. */
const LATE_MS = 1_000;
const FAILED = `Could not poke the object of EDDY_DRAINS, so jobs wait for the next cron. ${BINDING_FIX}`;

/** The objects in this isolate, by their events. Their own handlers poke them without a request. */
export const localObjects: WeakMap<object, { readonly name: string; poke(): void }> = new WeakMap();

/** Returns the host, which now leaves its drains to the object if the Worker has the binding. */
export function pokingHost(host: WorkersHost, settings: Settings): WorkersHost {
  const name = objectName(settings.partition);
  /** When the newest poke was sent or is planned, in Unix milliseconds. */
  let pokeAt = -Infinity;
  let isPlanned = false;

  /** Returns false if the poke has failed. */
  const send = async (objects: ObjectNamespace): Promise<boolean> => {
    const events = objectContext?.getStore() as ObjectEvents | undefined;
    const call = (depth?: number): Promise<void> => stubOf(objects, name).eddyPoke(depth);
    try {
      await (events?.nested(call) ?? call());
      return true;
    } catch (error) {
      await settings.wakeFailed(host.platform(), FAILED, error);
      return false;
    }
  };
  const after = (ms: number, work: () => unknown): unknown =>
    host.waitUntil(new Promise((resolve) => setTimeout(resolve, ms)).then(work));

  const poke = (isInTransaction = false): void => {
    const objects = drainsOf(settings);
    if (objects === undefined) return;
    if (isInTransaction) {
      // Eddy does not see the commit.
      for (const ms of [GAP_MS, COMMIT_MS]) after(ms, () => poke());
      return;
    }
    const local = localObjects.get(objectContext?.getStore() as object);
    if (local?.name === name) return local.poke();
    const now = Date.now();
    if (isPlanned && now < pokeAt + LATE_MS) return;
    isPlanned = true;
    pokeAt = Math.max(now, pokeAt + GAP_MS);
    after(pokeAt - now, () => {
      isPlanned = false;
      return send(objects);
    });
  };

  return {
    ...host,
    poke,
    needsWake: () => drainsOf(settings) === undefined && host.needsWake(),
    drain: (...args) => host.drain(...args).finally(poke),
    drainInBackground: async (...args) =>
      drainsOf(settings) ? poke() : await host.drainInBackground(...args),
    async scheduled(...args) {
      const objects = drainsOf(settings);
      // Jobs also run if the object is out of reach, or has used up its daily allowance.
      if (objects === undefined || !(await send(objects))) await host.scheduled(...args);
    },
  };
}
