/**
 * Sends the requests that list and change groups.
 *
 * @module
 */

import type { GroupChange, GroupQuery, StoredGroup } from "../../../src/broker.ts";
import { writeCounts } from "../../kit/core.ts";
import { type GroupFields, readGroup } from "../../kit/group_fields.ts";
import type { ScriptCaller } from "../connection/steps.ts";
import { groupText } from "../enqueue_parts.ts";
import { MAX_BYTES_PER_SCRIPT } from "../scripts/base/head.ts";
import { CHANGE_GROUP, LIST_GROUPS } from "../scripts/mod.ts";

export async function listGroups(run: ScriptCaller, query: GroupQuery): Promise<StoredGroup[]> {
  const [min, max, limit] =
    "id" in query ? [`[${query.id}`, `[${query.id}`, 1] : [`(${query.after}`, "+", query.limit];
  const [, found, more] = await run(LIST_GROUPS, [min, max, String(limit), String(MAX_BYTES_PER_SCRIPT)]);
  const groups = (found as GroupFields[]).map(readGroup).map(withoutStandIn);
  const last = groups.at(-1);
  if (more !== 1 || last === undefined) return groups;
  return [...groups, ...(await listGroups(run, { after: last.id, limit: limit - groups.length }))];
}

/** Drops the field that `groupText` has added for the scripts. */
function withoutStandIn({ standIn: _, ...group }: StoredGroup & { readonly standIn?: string }): StoredGroup {
  return group;
}

export async function changeGroup(run: ScriptCaller, change: GroupChange): Promise<boolean> {
  const counts = change.kind === "arrive" ? writeCounts(change.counts) : "";
  const text = change.kind === "open" ? groupText(change.group) : counts;
  return (await run(CHANGE_GROUP, [change.kind, change.id, text]))[1] === 1;
}
