/**
 * Sends pokes to the objects of one broker, and joins those that follow each other closely.
 *
 * @module
 */

import { type ObjectEvents, objectContext } from "../../../cloudflare/objects/shared/events.ts";
import { envContext } from "../../../platform/cloudflare/env_context.ts";
import type { WorkersHost } from "../host.ts";
import { BINDING_FIX, type Poke, stubOf } from "./binding.ts";
import { objectName, type Role } from "./roles.ts";

/** The least time between an isolate's pokes of an object, in milliseconds. Each takes a request. */
export const GAP_MS = 100;
/** The same for a queue's further objects. They are poked for as long as a backlog lasts. */
const FURTHER_GAP_MS = 500;
/** A planned poke that is this many milliseconds late was killed with its invocation. */
const LATE_MS = 1_000;
const FAILED = `Could not poke the object of EDDY_DRAINS, so jobs wait for the next cron. ${BINDING_FIX}`;

const muted = envContext("mutedPokes");

/** Runs work whose changes poke no object, even after an `await`. Its jobs wait for the next drain. */
export function withoutPokes(work: () => void): void {
  if (muted) muted.run(true, work);
  else work();
}

interface Planned {
  /** When the newest poke was sent or is planned, in Unix milliseconds. */
  at: number;
  /** The queues that wait for it. `undefined` stands for all. */
  readonly queues: Set<string | undefined>;
}

export class Pokes {
  readonly #host: WorkersHost;
  readonly #planned = new Map<string, Planned>();

  constructor(host: WorkersHost) {
    this.#host = host;
  }

  /**
   * Pokes an object soon, by default for all of its queues.
   *
   * @param isReady true if the queue has just got a job without a delay.
   */
  plan(role: Role, queue?: string, isReady = false): void {
    if (muted?.getStore()) return;
    const name = objectName(this.#host.settings, role);
    const local = (objectContext?.getStore() as ObjectEvents | undefined)?.localObject;
    if (local?.name === name) return local.poke(queue === undefined ? undefined : [queue]);
    const planned: Planned = this.#planned.get(name) ?? { at: -Infinity, queues: new Set() };
    this.#planned.set(name, planned);
    const now = Date.now();
    const isPlanned = planned.queues.size > 0 && now < planned.at + LATE_MS;
    planned.queues.add(queue);
    if (isPlanned) return;
    planned.at = Math.max(now, planned.at + (role.index > 0 ? FURTHER_GAP_MS : GAP_MS));
    this.after(planned.at - now, () => {
      const queues = [...planned.queues];
      planned.queues.clear();
      // If this poke had to wait, the drain of the last one may have run the job.
      const readyQueue = isReady && planned.at === now && queues.length === 1 ? queue : undefined;
      return this.send(role, queues.every((one) => one !== undefined) ? { queues, readyQueue } : undefined);
    });
  }

  /** Pokes an object now, by default for all of its queues. Returns false if that has failed. */
  async send(role: Role, given?: Poke): Promise<boolean> {
    const { settings, platform } = this.#host;
    const poke = given ?? (role.queue ? { queues: [role.queue] } : { except: [...settings.objects.keys()] });
    const events = objectContext?.getStore() as ObjectEvents | undefined;
    const call = (depth?: number): Promise<void> =>
      stubOf(settings, objectName(settings, role)).eddyPoke(depth, poke);
    try {
      await (events?.nested(call) ?? call());
      return true;
    } catch (error) {
      await settings.wakeFailed(platform(), FAILED, error);
      return false;
    }
  }

  /** Keeps the invocation alive for work that begins later. */
  after(ms: number, work: () => unknown): void {
    this.#host.waitUntil(new Promise((resolve) => setTimeout(resolve, ms)).then(work));
  }
}
