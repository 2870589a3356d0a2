/**
 * Retries without their errors, for a full stream.
 *
 * A retry stores its errors, with about 1 kB for a stack: in the job's record, or else in its copy. Small jobs
 * would so outgrow the headroom, and then no due retry has room for the write that makes it ready.
 *
 * @module
 */
import type { RawBody, Save, Verdict } from "../../../src/broker.ts";
import { byteLength, readSaved } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { HeadroomGuard } from "./headroom.ts";

/** The headroom has room for errors of up to this share of the rest of a message. */
const MAX_ERROR_SHARE = 1 / 2;

/** A verdict, with the text and the body that its message will store. */
interface VerdictWrite {
  readonly verdict: Verdict | Save;
  readonly saved: string | undefined;
  /** Undefined for a record. */
  readonly body?: RawBody;
}

/** Returns the saved text to store for each write. Never rejects. */
export async function textsThatFit(
  api: JetStreamApi,
  headroom: HeadroomGuard,
  writes: readonly VerdictWrite[],
): Promise<(string | undefined)[]> {
  const payloads = writes
    .filter(hasErrors)
    .flatMap(({ saved = "", body = "" }) => [{ payload: saved }, { payload: body }]);
  const fits = await headroom.fits(api, payloads);
  return writes.map((write) => (fits || !hasErrors(write) ? write.saved : withoutLargeErrors(write)));
}

function hasErrors({ verdict, saved }: VerdictWrite): boolean {
  return verdict.kind === "retry" && saved?.includes('"failure":') === true;
}

/** Keeps all else that is saved. */
function withoutLargeErrors({ verdict, saved = "", body }: VerdictWrite): string | undefined {
  const { failure, failures: _, ...rest } = readSaved(saved);
  // A run's failure is a part of its state.
  if (failure === undefined || rest.run !== undefined) return saved;
  // A free retry counts no attempt. Only its list of failures tells it from a job that was enqueued with a
  // delay.
  const kept = verdict.kind === "retry" && verdict.isFree ? { ...rest, failures: [] } : rest;
  const bare = JSON.stringify(kept);
  if (saved.length - bare.length <= (bare.length + byteLength(body ?? "")) * MAX_ERROR_SHARE) return saved;
  // Only a record compares versions.
  return body !== undefined && Object.keys(kept).every((name) => name === "version") ? undefined : bare;
}
