/**
 * Finds the queue that a prefix may hide. An app whose URL has a prefix may have stored its jobs under the
 * default one, as the warning explains.
 *
 * @module
 */
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { DEFAULT_PREFIX, queueNamesOf } from "./names.ts";

/**
 * Returns a warning if the default prefix has a queue of this name. Never rejects, because a user may lack the
 * permission to list streams.
 */
export async function hiddenQueueWarning(
  api: JetStreamApi,
  prefix: string,
  name: string,
): Promise<string | undefined> {
  if (prefix === DEFAULT_PREFIX) return undefined;
  const { jobs, subject } = queueNamesOf(DEFAULT_PREFIX, name);
  const found = await api.ask<{ streams: string[] | null }>("STREAM.NAMES", { subject }).catch(() => {});
  if (!found?.streams?.includes(jobs)) return undefined;
  return `Created queue ${name} with the prefix ${prefix}, and it also exists without that prefix. For a second app, such as staging, this means nothing. But Eddy 0.5.0 and earlier ignored ?prefix= in the URL. If this app ran on such a release, remove the prefix to see its old jobs again`;
}
