/**
 * Makes a Worker poke the objects of `EDDY_DRAINS` after each change, and in place of a cron's drain.
 *
 * @module
 */
import { hostedDrain } from "../../../../src/worker/drain/drain.ts";
import type { NewWork } from "../../host.ts";
import { COMMIT_MS } from "../../waking/waker.ts";
import { brokerWarnings } from "../../warnings/broker.ts";
import { drainsOf, type WorkersHost } from "../host.ts";
import { GAP_MS, Pokes } from "./pokes.ts";
import { firstRole, firstRoles, queuesOf, withSlotsOf } from "./roles.ts";

const UNUSED =
  "The options objects and locationHint have no effect here. They need Redis, NATS or Postgres as the broker, " +
  "and jobs.QueueObject bound as EDDY_DRAINS";

/** Returns the host, which now leaves its drains to the objects if the Worker has the binding. */
export function pokingHost(host: WorkersHost): WorkersHost {
  const { settings } = host;
  const pokes = new Pokes(host);
  const warnIfUnused = (): void => {
    if (settings.objects.size > 0 || settings.locationHint) brokerWarnings(settings, [settings.log])(UNUSED);
  };
  const poke = ({ queue, isReady, isInTransaction }: NewWork = {}): void => {
    if (drainsOf(settings) === undefined) warnIfUnused();
    // Eddy does not see the commit.
    else if (isInTransaction) for (const ms of [GAP_MS, COMMIT_MS]) pokes.after(ms, () => poke({ queue }));
    else if (queue !== undefined) pokes.plan(firstRole(settings, queue), queue, isReady);
    else for (const role of firstRoles(settings)) pokes.plan(role);
  };

  return {
    ...host,
    poke,
    needsWake: () => drainsOf(settings) === undefined && host.needsWake(),
    drain: (...args) => host.drain(...args).finally(poke),
    drainInBackground: async (...args) =>
      drainsOf(settings) ? poke() : await host.drainInBackground(...args),
    async scheduled(event, via = hostedDrain) {
      if (drainsOf(settings) === undefined) {
        warnIfUnused();
        return await host.scheduled(event, via);
      }
      const sending = firstRoles(settings).map(async (role) => ((await pokes.send(role)) ? [] : role));
      const missed = (await Promise.all(sending)).flat();
      if (missed.length === 0) return;
      // The cron stands in for the objects that are out of reach, or have used up their daily allowance.
      await host.scheduled(event, (worker, deps, options) =>
        via(
          withSlotsOf(settings, 0, worker),
          { ...deps, queues: queuesOf(settings, missed, worker) },
          options,
        ),
      );
    },
  };
}
