/**
 * A child inherits no key, but it holds its parent's data. So its id ends with a mark for the key of each run
 * above it, by which `erase` finds it even after those runs are gone. Pure.
 *
 * @module
 */
import type { Delivery } from "../broker.ts";
import { hashOf } from "../util/hash.ts";

const MARKED_ID = /^run-[a-z\d]{22}((?:\.[a-z\d]{11})+)$/;
/** An id has room for the marks of this many keys. Those of the outermost runs come first. */
const MAX_MARKS = 8;

/** Returns the mark of a stored key. */
export function keyMark(key: string): string {
  return `.${hashOf(key).padStart(11, "0")}`;
}

export function marksIn(id: string): string[] {
  return MARKED_ID.exec(id)?.[1]?.split(/(?=\.)/) ?? [];
}

export function withoutMarks(id: string): string {
  return id.slice(0, id.length - marksIn(id).join("").length);
}

/** Returns the end of the ids of a run's children. It is empty if no key is above them. */
export function marksForChildren({ id, key }: Pick<Delivery, "id" | "key">): string {
  const marks = new Set([...marksIn(id), ...(key === undefined ? [] : [keyMark(key)])]);
  return [...marks].slice(0, MAX_MARKS).join("");
}
