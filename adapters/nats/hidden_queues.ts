/**
 * Finds the queues that a prefix may hide. Up to 0.5.0, Eddy ignored the prefix in a URL, so an unchanged app
 * may have its jobs under the default one.
 *
 * @module
 */
import type { JetStreamApi } from "./api.ts";
import { DEFAULT_PREFIX, queuesAmong } from "./names.ts";

/**
 * Returns a warning if the default prefix has queues of the same names. Never rejects, because a user may
 * lack the permission to list streams.
 *
 * @param queues Default: all queues of the prefix, or any if it has none yet.
 */
export async function hiddenQueues(
  api: JetStreamApi,
  prefix: string,
  queues?: readonly string[],
): Promise<{ readonly message: string; readonly fix: string } | undefined> {
  if (prefix === DEFAULT_PREFIX) return undefined;
  const streams = await api.streamNames().catch(() => []);
  const own = queues ?? queuesAmong(streams, prefix);
  const hidden = queuesAmong(streams, DEFAULT_PREFIX).filter(
    (name) => own.length === 0 || own.includes(name),
  );
  if (hidden.length === 0) return undefined;
  return {
    message: `The prefix ${prefix} hides any jobs of ${hidden.join(", ")} under the default prefix ${DEFAULT_PREFIX}`,
    fix: "If those belong to this app, remove the prefix, or run `eddy move` and delete the old streams",
  };
}
