/**
 * Signs and checks the tokens that let a browser follow one job.
 *
 * @module
 */
import { isJobId, isQueueName, storedId } from "../../names.ts";
import type { Platform } from "../../platform.ts";
import { fromBase64, toBase64 } from "../../util/base64.ts";
import { type Duration, durationMs } from "../../util/duration.ts";
import { assertKnownFields, invalid } from "../../util/validate.ts";

export interface StreamSigner {
  /** Signs the tokens. Use a long random text, because anyone with a token can test guesses of it. */
  readonly secret: string;
  readonly platform: Pick<Platform, "wallNow">;
  /** The partition of the jobs. Tokens name it, and open no other. */
  readonly partition?: string | undefined;
}

export interface StreamTokenOptions {
  /** For how long the token is valid. Default `"1h"`. */
  readonly expiresIn?: Duration | undefined;
}

/** The content of a token. Its id is the stored one, and its times are Unix milliseconds. */
export interface Grant {
  readonly queue: string;
  readonly id: string;
  readonly issuedAt: number;
  readonly expiresAt: number;
  readonly partition?: string | undefined;
}

const PURPOSE = "for a stream token";
const FIELDS: ReadonlySet<string> = new Set<keyof StreamTokenOptions>(["expiresIn"]);
const encoder = new TextEncoder();

/**
 * Returns a token for one job's stream. It needs no escaping in a URL. Sends no request.
 *
 * @throws {InvalidOptionError} when an argument cannot be used.
 */
export async function streamToken(
  { secret, platform, partition }: StreamSigner,
  queue: { readonly name: string },
  id: string,
  options: StreamTokenOptions = {},
): Promise<string> {
  if (!isQueueName(queue?.name))
    throw invalid("queue", queue, PURPOSE, 'expected what queue("NAME") returns');
  if (!isJobId(storedId(id))) throw invalid("id", id, PURPOSE, "expected the id of a job");
  assertKnownFields("create a stream token", "", options, FIELDS);
  const validMs = durationMs("expiresIn", options.expiresIn ?? "1h", PURPOSE);
  const now = platform.wallNow();
  const fields = [queue.name, storedId(id), now, now + validMs, ...(partition ? [partition] : [])];
  const content = toBase64Url(encoder.encode(JSON.stringify(fields)));
  const signature = await crypto.subtle.sign("HMAC", await keyOf(secret), encoder.encode(content));
  return `${content}.${toBase64Url(new Uint8Array(signature))}`;
}

/** Returns a token's content, or undefined if this secret did not sign it. It may have expired. */
export async function readToken(secret: string, token: string): Promise<Grant | undefined> {
  const key = await keyOf(secret);
  const [, content, signature] = /^([\w-]+)\.([\w-]{43})$/.exec(token) ?? [];
  if (content === undefined || signature === undefined) return undefined;
  if (!(await crypto.subtle.verify("HMAC", key, fromBase64Url(signature), encoder.encode(content))))
    return undefined;
  const [queue, id, issuedAt, expiresAt, partition] = fieldsOf(content);
  return { queue, id, issuedAt, expiresAt, partition } as Grant;
}

/** Returns the partition that a token names, without checking its signature. */
export function partitionOfToken(token: string): unknown {
  try {
    return fieldsOf(token.split(".")[0] as string)[4];
  } catch {
    return undefined;
  }
}

function fieldsOf(content: string): unknown[] {
  return JSON.parse(new TextDecoder().decode(fromBase64Url(content)));
}

function keyOf(secret: string): Promise<CryptoKey> {
  if (typeof secret !== "string" || secret === "")
    throw invalid("secret", undefined, PURPOSE, "expected a long random text");
  // The prefix keeps these signatures apart from others that an application makes with the same secret.
  const bytes = encoder.encode(`eddy-stream:${secret}`);
  return crypto.subtle.importKey("raw", bytes, { name: "HMAC", hash: "SHA-256" }, false, ["sign", "verify"]);
}

function toBase64Url(bytes: Uint8Array): string {
  return toBase64(bytes).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

function fromBase64Url(text: string): Uint8Array<ArrayBuffer> {
  return new Uint8Array(fromBase64(text.replaceAll("-", "+").replaceAll("_", "/")));
}
