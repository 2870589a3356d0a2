/**
 * The mark on a job whose body has passed its producer's schema. If a worker's schema refuses that body, the
 * worker may have older code, so it leaves the job to others for a while.
 *
 * @module
 */

type Headers = Readonly<Record<string, string>>;

/** Earlier releases show it to handlers, which could not pass on a name that begins with `eddy-`. */
export const CHECKED_HEADER = "eddy_checked";

export function withoutMark(headers: Headers): Headers {
  if (!(CHECKED_HEADER in headers)) return headers;
  const { [CHECKED_HEADER]: _, ...others } = headers;
  return others;
}
