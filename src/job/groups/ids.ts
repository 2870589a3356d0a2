/**
 * The ids that users give to groups. A broker stores such a group under its id and a random seed. Otherwise the
 * members of a cancelled group, which still run, would count in the next group with that id.
 *
 * @module
 */
import { shownId, storedId } from "../../names.ts";

/** Stands before the seed. It begins with the lowest character, so that groups keep the order of their ids. */
const MARK = "!eddy!";

/** The most characters of an encoded id. The mark and the seed need the rest of 200. */
export const MAX_GROUP_ID_LENGTH = 180;

/** Returns how the stored id of each group with this id begins. */
export function beforeSeed(id: string): string {
  return storedId(id) + MARK;
}

/** Returns a group's id as users know it. */
export function shownGroupId(stored: string): string {
  const end = stored.lastIndexOf(MARK);
  return end < 0 ? stored : shownId(stored.slice(0, end));
}
