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
  // `Date.parse` would read `-1` or `5, 5` as a day in 2001.
  if (!value.includes(":")) return undefined;
  // Both dates are the server's, so its clock need not be right.
  const ms = Date.parse(value) - Date.parse(headers.get("date") ?? "");
  return Number.isNaN(ms) ? undefined : Math.max(0, ms);
}
