/**
 * Ids in the paths of the HTTP API. URLs drop the segments `.` and `..`, even percent-encoded ones, so these
 * two ids get a prefix. So does an id that already looks like the result.
 *
 * @module
 */

const PREFIX = "~eddy~";
const DOTS = /^(?:~eddy~)*\.\.?$/;

/** Returns an id as a segment of a path. */
export function idToSegment(id: string): string {
  return DOTS.test(id) ? PREFIX + id : encodeURIComponent(id);
}

/** Returns the id of a segment that the router has percent-decoded. */
export function idFromSegment(segment: string): string {
  return DOTS.test(segment) ? segment.replace(PREFIX, "") : segment;
}
