/**
 * Room for the verdict of a job that has come back.
 *
 * If a drain ends before the server accepts a verdict, the server delivers that job again. A nearly full
 * storage often has room for the job's record, but not for its result or its follow-up. Without this check,
 * the job would run in each drain.
 *
 * @module
 */
import { batched } from "../connection/batched_requests.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { StateStore } from "../state/store.ts";
import { StreamFullError } from "./refusal.ts";

/** The size of a refused verdict is unknown, so this many bytes count as room for it. */
export const SPARE_BYTES = 16_384;
const PROBE_KEY = "room";

const probe = batched<StateStore, void>(async (api, _, [store]) => {
  await store?.remove(api, await store.put(api, PROBE_KEY, " ".repeat(SPARE_BYTES)));
  return [];
});

/**
 * Stores a value and removes it, once for all the jobs of a claim.
 *
 * @throws {StreamFullError} unless the limit is `max_bytes`, which workers raise. The job's own writes report
 * other errors.
 */
export async function checkSpareRoom(api: JetStreamApi, store: StateStore): Promise<void> {
  try {
    await probe(api, store.subjectOf(PROBE_KEY), store);
  } catch (error) {
    if (error instanceof StreamFullError && error.limit !== "max_bytes") throw error;
  }
}
