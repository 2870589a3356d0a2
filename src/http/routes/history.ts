/**
 * `GET /v1/history`: what the workers did by minute, and the last drains.
 *
 * @module
 */
import { Hono } from "hono/tiny";
import * as v from "valibot";
import { BrokerError } from "../../errors.ts";
import type { Platform } from "../../platform.ts";
import { options, wholeText } from "../../util/validate.ts";
import { MAX_MINUTES, type StoredHistory } from "../../worker/history/entries.ts";
import type { WorkerHistory } from "../history/in_memory.ts";
import type { ReportHistory } from "../history/stored.ts";
import { readWithinLimit } from "../monitoring/request_limit.ts";
import type { QueueRegistry } from "../registry.ts";
import { parametersOf, READ_METHODS, refuseOtherMethods } from "../request.ts";

export const HISTORY_PARAMETERS = options({
  queue: v.optional(v.string("a queue's name")),
  minutes: v.optional(wholeText(1, MAX_MINUTES), "60"),
  cursor: v.optional(wholeText(0), "0"),
});

interface HistoryRouteOptions {
  readonly registry: QueueRegistry;
  readonly platform: Platform;
  /** Undefined if no worker runs beside the app. */
  readonly history: WorkerHistory | undefined;
  readonly reportHistory: ReportHistory;
}

/** Returns the route that shows what the workers did, and the last drains. */
export function historyRoute({ registry, platform, history, reportHistory }: HistoryRouteOptions): Hono {
  const read = async (name: string): Promise<[string, StoredHistory]> => [
    name,
    (await registry.read(name)).stored as StoredHistory,
  ];
  const routes = new Hono();
  routes.get("/history", async (c) => {
    const { queue, minutes, cursor } = parametersOf(c, HISTORY_PARAMETERS);
    const asked = queue === undefined ? registry.names.slice(cursor) : [queue];
    const names = asked.filter((name) => registry.hasHistory(name));
    try {
      const stored = new Map(await readWithinLimit(platform, names, read));
      const next = stored.size < names.length ? cursor + stored.size : undefined;
      return c.json({ ...reportHistory(stored, minutes, queue), cursor: next });
    } catch (error) {
      // The worker's own minutes need no broker.
      if (history === undefined || !(error instanceof BrokerError)) throw error;
      return c.json(reportHistory(new Map(), minutes, queue));
    }
  });
  refuseOtherMethods(routes, "/history", READ_METHODS);
  return routes;
}
