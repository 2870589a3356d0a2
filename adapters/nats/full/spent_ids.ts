/**
 * Message ids that a full stream has spent.
 *
 * Before 2.12, a cluster remembers a message's id even if it then refuses the message. Until the stream's
 * window ends, it reports each repeat as not committed yet. Such a message needs another id. All clients
 * derive the same one, so the stream still stores only one copy.
 *
 * @module
 */
import type { MsgHdrs } from "nats.ws";
import { byteLength } from "../../kit/core.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { NatsSession, OutgoingRequest } from "../connection/session.ts";
import { HEADER, type HeaderList, headerBytes, readEnvelope, toNats } from "../messages/envelope.ts";
import { exceededLimit, refusalOf } from "./refusal.ts";

export const WRONG_LAST_SEQUENCE = 10071;
/** No job's id has a space. */
const NEXT_ID_SUFFIX = " +";
/** The server's own bytes in a stored message, and those of a longer id. */
const FRAME_BYTES = 64;

export function spendsIds(session: NatsSession): boolean {
  return session.isClustered && session.isOlderThan("2.12");
}

/**
 * Examines messages that stay uncommitted. Returns an error for each that has no room, since it would only
 * spend its next id too. Returns true for each that is no longer in flight: it is stored, or its id is spent.
 */
export async function examineUncommitted(
  api: JetStreamApi,
  stream: string,
  messages: readonly OutgoingRequest[],
): Promise<(Error | boolean)[]> {
  const info = await api.streamInfo(stream);
  if (info.config.max_bytes <= 0 && info.config.max_msgs <= 0) return messages.map(() => false);
  let bytes = 0;
  let flushing: Promise<boolean> | undefined;
  const examining = messages.map(({ subject, payload, headers }, at) => {
    bytes += subject.length + headerBytes(listOf(headers)) + byteLength(payload) + FRAME_BYTES;
    const limit = exceededLimit(info, bytes, at + 1);
    if (limit !== undefined)
      return refusalOf(api.verb, stream, `maximum ${limit === "max_bytes" ? "bytes" : "messages"} exceeded`);
    flushing ??= flush(api, subject);
    return flushing;
  });
  return Promise.all(examining);
}

/** Sends a message that the stream rejects after it has applied all earlier ones. Returns true if it has. */
async function flush({ session, verb, timeoutMs }: JetStreamApi, subject: string): Promise<boolean> {
  const headers = toNats([["Nats-Expected-Last-Sequence", String(Number.MAX_SAFE_INTEGER)]]);
  const [reply] = await session.call(verb, timeoutMs, [{ subject, payload: "", headers }], true);
  return reply?.json<{ error?: { err_code?: number } }>().error?.err_code === WRONG_LAST_SEQUENCE;
}

/** True if a message may get another id. A producer's chosen id would be free again too early. */
export function mayChangeId(verb: string, { headers }: OutgoingRequest): boolean {
  return verb !== "enqueue" || !headers?.has(HEADER.request);
}

export function withNextId<T extends OutgoingRequest>(message: T): T {
  const { headers } = message;
  const changed: HeaderList = [
    [HEADER.messageId, `${headers?.get(HEADER.messageId)}${NEXT_ID_SUFFIX}`],
    [HEADER.id, readEnvelope(headers).id ?? ""],
  ];
  return { ...message, headers: toNats([...listOf(headers), ...changed]) };
}

function listOf(headers: MsgHdrs | undefined): HeaderList {
  return [...(headers ?? [])].map(([name, [value = ""]]) => [name, value]);
}
