/**
 * Serves the HTTP apps of all partitions at one address: each below `/partitions/NAME`, and below `/for/KEY`
 * for its keys. So any client of the API can reach a partition by its URL alone.
 *
 * @module
 */

import { isEddyError } from "../errors.ts";
import { partitionOfToken } from "../job/streams/token.ts";
import type { PartitionList } from "../partitions/list.ts";
import type { Verify } from "../partitions/list_check.ts";
import { queryOf } from "../util/query.ts";
import { customerIn, FOR_A_KEY, forwarded } from "./customers.ts";
import { withoutFinalSlashes } from "./path.ts";
import { partitionOf } from "./routes/streams.ts";

export interface PartitionApps {
  readonly list: PartitionList;
  readonly verify: Verify;
  appOf(name: string): (request: Request) => Response | Promise<Response>;
}

/** The paths that every partition's app answers alike, even if its store is down. */
const WITHOUT_STORE = /^\/(?:dashboard(?:\/.*)?|openapi\.json|v1\/access)?$/;

/** Splits a path into the part that selects a partition, if it has one, and the path within the app. */
export function splitPath(path: string): [scope: string, rest: string] {
  const scope = /^\/(?:partitions|for)\/[^/]+/.exec(path)?.[0] ?? "";
  return [scope, path.slice(scope.length)];
}

export function partitionsApp({
  list,
  appOf,
  verify,
}: PartitionApps): (request: Request) => Promise<Response> {
  return async (request) => {
    const url = new URL(request.url);
    const [scope, rest] = splitPath(url.pathname);
    url.pathname = rest;
    const path = withoutFinalSlashes(rest);
    const forward = async (name: string): Promise<Response> => {
      const own = forwarded(request, url, customerIn(scope));
      partitionOf.set(own, name);
      return await appOf(name)(own);
    };
    const fromAnyApp = async (own: URL, method: string): Promise<Response> => {
      const ask = async (name: string) =>
        await appOf(name)(new Request(own, { method, headers: request.headers }));
      for (const name of list.names.slice(0, -1)) {
        const response = await ask(name).catch(() => undefined);
        if (response !== undefined && response.status < 500) return response;
      }
      return await ask(list.names.at(-1) as string);
    };
    // Only callers with a token may learn the partitions' names.
    const answer = async (status: number, body: object): Promise<Response> => {
      const access = await fromAnyApp(new URL("/v1/access", url), "GET");
      return access.ok ? Response.json(body, { status }) : access;
    };

    // Only the signed token may choose here, because ids repeat between partitions.
    if (path === "/v1/stream") return await forward(streamPartition(list, request));
    const isTooWide = scope.startsWith("/for/") && !FOR_A_KEY.test(path);
    if (WITHOUT_STORE.test(path) && !isTooWide) return await fromAnyApp(url, request.method);
    let names = list.names;
    try {
      if (scope !== "") names = [chosen(list, scope)];
    } catch (error) {
      if (!isEddyError(error)) throw error;
      return await answer(404, { error: error.message, code: "unknown-partition" });
    }
    if (path === "/health") return await health(names.map((name) => verify(name).then(() => forward(name))));
    if (path === "/v1/partitions" && request.method === "GET")
      return await answer(200, { partitions: names });
    if (scope === "" || isTooWide) {
      const error =
        "This app has partitions. Begin the path with /partitions/NAME. /for/KEY only enqueues, or reaches one job or group";
      return await answer(400, { error, code: "partition-required", partitions: names });
    }
    const name = names[0] as string;
    try {
      await verify(name);
    } catch (error) {
      if (!isEddyError(error)) throw error;
      const code = error.code === "invalid-option" ? "not-configured" : error.code;
      return await answer(503, { error: error.message, code });
    }
    return await forward(name);
  };
}

function chosen(list: PartitionList, scope: string): string {
  const [, kind, text] = scope.split("/") as [string, string, string];
  // A key that cannot be decoded is refused like a missing one.
  return kind === "partitions" ? list.named(text) : list.of(customerIn(scope) ?? "");
}

/** Returns the partition that answers a stream request. It refuses a token that was not signed for it. */
export function streamPartition(list: PartitionList, request: Request): string {
  const named = partitionOfToken(queryOf(request).get("token") ?? "");
  return list.names.find((name) => name === named) ?? list.first;
}

/** A restart does not help a partition that is down, so the app counts as healthy while any is up. */
async function health(probes: readonly Promise<Response>[]): Promise<Response> {
  const results = await Promise.allSettled(probes);
  const responses = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
  const up = responses.filter(({ ok }) => ok).length;
  if (up > 0) return Response.json({ status: up < probes.length ? "partial" : "ok" });
  return responses[0] ?? Response.json({ status: "broker-unreachable" }, { status: 503 });
}
