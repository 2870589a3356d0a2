/** Returns the date in an HTTP header in Unix milliseconds, or NaN. */
export function parseHttpDate(text: string): number {
  // `Date.parse` would read `-1` or `5, 5` as a day in 2001.
  if (!text.includes(":")) return Number.NaN;
  // It would read `Tue Jan  5 08:02:00 2027` as local time, but HTTP means GMT.
  return Date.parse(text.replace(/:\d\d \d{4}$/, "$& GMT"));
}
