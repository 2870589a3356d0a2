/**
 * A queue's note of the last drain. It is one message in the stream of the jobs, so it needs no state stream.
 *
 * @module
 */
import { type JetStreamApi, STREAM_NOT_FOUND, unless } from "../connection/jetstream_api.ts";
import { HEADER, toNats } from "../messages/envelope.ts";
import { DRAIN_TAIL, type QueueNames } from "../streams/names.ts";
import { publish } from "../streams/publish.ts";

export async function writeDrainNote(
  { session, verb, timeoutMs }: JetStreamApi,
  { jobs, subject }: QueueNames,
  note: string,
): Promise<void> {
  const headers = toNats([[HEADER.rollup, "sub"]]);
  await publish(session, verb, timeoutMs, [
    { stream: jobs, subject: subject + DRAIN_TAIL, payload: note, headers },
  ]);
}

/** Returns `""` if there is none. */
export async function readDrainNote(api: JetStreamApi, { jobs, subject }: QueueNames): Promise<string> {
  const [stored] = (await unless(STREAM_NOT_FOUND, api.newest(jobs, [subject + DRAIN_TAIL]))) ?? [];
  return new TextDecoder().decode(stored?.data);
}
