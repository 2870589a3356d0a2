import { parseHttpDate } from "./http_date.ts";

/**
 * Returns how long a response asks its caller to wait, in milliseconds, or undefined if it does not say.
 * Reads the header `Retry-After`, which has seconds or a date.
 *
 * @example
 * ```ts
 * if (response.status === 429) {
 *   const delay = retryAfterMs(response) || "10s";
 *   await job.pauseQueue({ for: delay });
 *   return job.retry({ delay, free: true });
 * }
 * ```
 */
export function retryAfterMs({ headers }: { readonly headers: Pick<Headers, "get"> }): number | undefined {
  const value = headers.get("retry-after")?.trim() ?? "";
  if (/^\d{1,9}(\.\d+)?$/.test(value)) return Math.round(Number(value) * 1_000);
  // Both dates are the server's, so its clock need not be right.
  const ms = parseHttpDate(value) - parseHttpDate(headers.get("date") ?? "");
  return Number.isNaN(ms) ? undefined : Math.max(0, ms);
}
