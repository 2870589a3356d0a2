/**
 * Returns how long a response asks its caller to wait, in milliseconds, or undefined if it does not say.
 * Reads the header `Retry-After`, which has seconds or a date.
 *
 * @example
 * ```ts
 * if (response.status === 429) {
 *   await job.pauseQueue({ for: retryAfterMs(response) || "10s" });
 *   return job.retry({ delay: retryAfterMs(response), free: true });
 * }
 * ```
 */
export function retryAfterMs({ headers }: { readonly headers: Pick<Headers, "get"> }): number | undefined {
  const value = headers.get("retry-after")?.trim() ?? "";
  if (/^\d{1,9}$/.test(value)) return Number(value) * 1_000;
  // Both dates are the server's, so its clock need not be right.
  const ms = Date.parse(value) - Date.parse(headers.get("date") ?? "");
  return Number.isNaN(ms) ? undefined : Math.max(0, ms);
}
