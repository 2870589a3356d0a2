import type { StoredGroup } from "../../src/broker.ts";
import { readCounts } from "./core.ts";

/** A group in a server's reply: the JSON that it was opened with, and what the server has added. */
export type GroupFields = readonly [
  source: string,
  counts: string,
  moving: string | null,
  createdAt: number | string,
];

export function readGroup([source, counts, moving, createdAt]: GroupFields): StoredGroup {
  return {
    ...JSON.parse(source),
    counts: readCounts(counts),
    moving: moving || undefined,
    createdAt: Number(createdAt),
  };
}
