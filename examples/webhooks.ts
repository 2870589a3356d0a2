/**
 * A worker that delivers webhooks. It posts each job's body to a URL, with a signature that the receiver can
 * check. `webhooks_worker.ts` runs it.
 *
 * @module
 */
import {
  type BackoffOptions,
  createJobs,
  type Job,
  type Jobs,
  PermanentError,
  queue,
} from "../runtimes/app/mod.ts";

/** The queue of payloads. A job's header `event` has the name of the event. */
export const webhooks = queue("webhooks");

export interface WebhookOptions {
  /** The receiver's URL. */
  readonly url: string;
  /** The key for signatures. The receiver has it too. */
  readonly secret: string;
  /** Delays before a payload is posted again. Default: 1 s, doubling to an hour, with full jitter. */
  readonly backoff?: BackoffOptions;
  /** The most times that a payload is posted. Default 40, which takes over a day. */
  readonly maxAttempts?: number;
}

/** The longest `Retry-After` that is respected, in milliseconds. */
const LONGEST_WAIT_MS = 3_600_000;

/**
 * Creates the worker. It retries after a failed connection and after the statuses 408, 425, 429 and 5xx, and
 * respects `Retry-After`. Any other status except 2xx makes the payload a dead letter.
 *
 * @throws {TypeError} when the URL is invalid or the secret is empty.
 */
export function deliverWebhooks(options: WebhookOptions): Jobs {
  const url = targetOf(options.url);
  if (options.secret === "") throw new TypeError("Missing secret to sign webhooks");
  const sign = signer(options.secret);
  const deliver = async (job: Job): Promise<void> => {
    const body = job.bytes.slice();
    const response = await job.fetch(url, {
      method: "POST",
      redirect: "manual",
      body,
      headers: {
        "Content-Type": "application/json",
        "X-GitHub-Event": job.headers.event ?? "unknown",
        "X-GitHub-Delivery": job.id,
        "X-Hub-Signature-256": await sign(body),
      },
    });
    await response.body?.cancel();
    if (response.ok) return;
    const reason = `The receiver responded with ${response.status}`;
    if (!worthAnotherTry(response.status)) throw new PermanentError(reason);
    const delay = retryAfterMs(response.headers.get("retry-after"));
    if (delay === undefined) throw new Error(reason);
    job.retry({ delay, reason });
  };
  return createJobs({
    queues: [
      webhooks.handle(deliver, {
        concurrency: 8,
        maxAttempts: options.maxAttempts ?? 40,
        timeout: "20s",
        backoff: options.backoff ?? { max: "1h" },
      }),
    ],
  });
}

function targetOf(text: string): string {
  if (!URL.canParse(text) || !/^https?:/i.test(text)) {
    throw new TypeError("Invalid URL to deliver webhooks to: expected https://…");
  }
  return text;
}

function worthAnotherTry(status: number): boolean {
  return status >= 500 || status === 408 || status === 425 || status === 429;
}

/** Only seconds are supported. A date would depend on the receiver's clock. */
function retryAfterMs(header: string | null): number | undefined {
  if (header === null || !/^\d{1,9}$/.test(header)) return undefined;
  return Math.min(Number(header) * 1_000, LONGEST_WAIT_MS);
}

/** Returns a function that signs a body: `sha256=` and the HMAC as hexadecimal. */
export function signer(secret: string): (body: Uint8Array<ArrayBuffer>) => Promise<string> {
  let key: Promise<CryptoKey> | undefined;
  return async (body) => {
    key ??= crypto.subtle.importKey(
      "raw",
      new TextEncoder().encode(secret),
      { name: "HMAC", hash: "SHA-256" },
      false,
      ["sign"],
    );
    const mac = new Uint8Array(await crypto.subtle.sign("HMAC", await key, body));
    return `sha256=${Array.from(mac, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
  };
}
