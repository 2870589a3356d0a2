/**
 * Jobs as AMQP messages.
 *
 * @module
 */
import type { AMQPMessage, AMQPProperties } from "@cloudamqp/amqp-client";
import {
  type Delivery,
  isHeaderName,
  isHeaderValue,
  isJobId,
  type NewJob,
  type PeekedJob,
  type RawBody,
} from "../../src/broker.ts";

type Headers = NonNullable<AMQPProperties["headers"]>;

/** Eddy's own headers. Those of jobs have no capital letters. */
const ATTEMPTS = "Eddy-Attempts";
const SUSPECT = "Eddy-Suspect";
const ENQUEUED_AT = "Eddy-Enqueued-At";
const ERROR = "Eddy-Error";
const DIED_AT = "Eddy-Died-At";

/** Headers that RabbitMQ adds to a delivery, or obeys in a publish. A copy must not have them. */
const SERVERS = /^(?:x-(?:first-|last-)?death.*|x-(?:delivery|acquired)-count|B?CC)$/;

/** The longest text of an AMQP property. */
const LONGEST_PROPERTY = 255;

/** Returns the properties of a new job's message. */
export function propertiesOf({ id, headers }: NewJob, nowMs: number): AMQPProperties {
  const { "content-type": contentType, ...others } = headers;
  const isProperty = contentType && contentType.length <= LONGEST_PROPERTY;
  return {
    messageId: id,
    deliveryMode: 2,
    timestamp: new Date(nowMs),
    ...(isProperty && { contentType }),
    headers: { ...(isProperty ? others : headers), [ENQUEUED_AT]: nowMs },
  };
}

/** The changes that a copy of a message has. */
interface Changes {
  /** For a message that came without one. */
  readonly id?: string;
  readonly attempts: number;
  readonly suspect?: boolean;
  readonly error?: string;
  readonly diedAt?: number;
}

/**
 * Returns the properties for a copy of a message. It never expires, because a job that has started must not
 * be lost.
 */
export function copied(message: AMQPMessage, changes: Changes): AMQPProperties {
  const { expiration: _, userId: __, headers: old = {}, ...properties } = message.properties;
  const headers: Headers = {};
  for (const [name, value] of Object.entries(old)) {
    if (SERVERS.test(name) || name === SUSPECT || name === ERROR || name === DIED_AT) continue;
    // The client would write such a number as another one.
    headers[name] = typeof value === "number" && (value | 0) !== value ? String(value) : value;
  }
  // Some programs send microseconds, which the client can read, but not write.
  if (Number.isNaN(properties.timestamp?.getTime())) delete properties.timestamp;
  headers[ATTEMPTS] = changes.attempts;
  if (changes.suspect) headers[SUSPECT] = true;
  if (changes.error !== undefined) headers[ERROR] = changes.error;
  if (changes.diedAt !== undefined) headers[DIED_AT] = String(changes.diedAt);
  const { id = properties.messageId } = changes;
  return { ...properties, ...(id && { messageId: id }), deliveryMode: 2, headers };
}

/** True if a classic queue delivers the message again. Only quorum queues count their deliveries. */
export function isUncounted({ redelivered, properties }: AMQPMessage): boolean {
  return redelivered && properties.headers?.["x-delivery-count"] === undefined;
}

/** Returns how often workers received the message before, in this copy and in earlier ones. */
export function attemptsBefore({ redelivered, properties: { headers = {} } }: AMQPMessage): number {
  const returns = headers["x-delivery-count"] ?? (redelivered ? 1 : 0);
  return (Number(headers[ATTEMPTS]) || 0) + (Number(returns) || 0);
}

export function isSuspect({ redelivered, properties }: AMQPMessage): boolean {
  return redelivered || properties.headers?.[SUSPECT] === true;
}

export function deliveryOf(message: AMQPMessage, leaseId: string): Delivery {
  return {
    ...jobOf(message),
    leaseId,
    token: String(message.deliveryTag),
    attempt: attemptsBefore(message) + 1,
    suspect: isSuspect(message),
  };
}

export function deadLetterOf(message: AMQPMessage): PeekedJob {
  const { headers = {}, timestamp } = message.properties;
  // RabbitMQ itself gives only a word, such as `delivery_limit`.
  const error = String(headers[ERROR] ?? headers["x-first-death-reason"] ?? "unknown");
  const attempts = Number(headers[ATTEMPTS]) || 0;
  const diedAt = Number(headers[DIED_AT]) || timestamp?.getTime() || 0;
  return { ...jobOf(message), state: "dead", attempts, error, diedAt };
}

/** Returns the part of a job that is the same in all states. Other producers may leave out anything. */
function jobOf({ properties, body }: AMQPMessage) {
  const { messageId = "", headers: given = {}, contentType, priority = 0, timestamp } = properties;
  const headers: Record<string, string> = {};
  for (const [name, value] of Object.entries({
    ...given,
    "content-type": contentType ?? given["content-type"],
  })) {
    const own = name.toLowerCase();
    const text = typeof value === "object" || value === undefined ? undefined : String(value);
    if (text === undefined || name.startsWith("Eddy-") || SERVERS.test(name)) continue;
    if ((own === name || isHeaderName(own)) && isHeaderValue(text)) headers[own] = text;
  }
  return {
    id: isJobId(messageId) ? messageId : crypto.randomUUID(),
    headers,
    priority: priority > 0 ? ("high" as const) : ("normal" as const),
    enqueuedAt: Number(given[ENQUEUED_AT]) || timestamp?.getTime() || Date.now(),
    body: textOf(body ?? new Uint8Array()),
  };
}

const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns the text of a body, or its bytes if they are not UTF-8. */
function textOf(bytes: Uint8Array): RawBody {
  try {
    return strictDecoder.decode(bytes);
  } catch {
    return bytes.slice();
  }
}
