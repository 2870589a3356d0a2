/**
 * The ref of a listed job: its state, its message's place, and a hash, as in `ready-jobs-17-1x9k3f0a2bq`.
 * Each turn of a job has its own message, so the place also names the turn.
 *
 * @module
 */
import type { JobState } from "../../../src/broker.ts";
import { hashOf } from "../../kit/core.ts";
import type { StoredMessage } from "../connection/jetstream_api.ts";
import type { QueueNames } from "../streams/names.ts";
import { readEnvelope } from "./envelope.ts";
import { uidOf } from "./identity.ts";

const REF = /^(ready|delayed|held|dead)-(jobs|dead|source)-([1-9]\d{0,14})-\w+$/;

export type StreamKind = "jobs" | "dead" | "source";

export interface ParsedRef {
  readonly ref: string;
  readonly state: JobState;
  readonly streamKind: StreamKind;
  readonly sequence: number;
}

/** The hash is needed because other queues, and streams that are created again, use the same sequences. */
export function refOf(names: QueueNames, stored: StoredMessage, state: JobState): string {
  const { sequence, storedAt } = stored;
  const uid = uidOf(readEnvelope(stored.headers), sequence, storedAt);
  const hash = hashOf(`${names.jobs} ${uid} ${storedAt} ${state}`);
  return `${state}-${streamKindOf(names, stored)}-${sequence}-${hash}`;
}

export function parseRef(ref: string): ParsedRef | undefined {
  const [, state, streamKind, sequence] = REF.exec(ref) ?? [];
  if (sequence === undefined) return undefined;
  return { ref, state: state as JobState, streamKind: streamKind as StreamKind, sequence: Number(sequence) };
}

export function streamKindOf(names: QueueNames, { subject }: StoredMessage): StreamKind {
  if (subject === names.deadSubject) return "dead";
  return `${subject}.`.startsWith(`${names.subject}.`) ? "jobs" : "source";
}
