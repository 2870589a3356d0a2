/**
 * Finds the groups whose final job waits for a dead letter. No worker ever changes that.
 *
 * @module
 */
import { type BrokerQueue, isFullQueue } from "../broker.ts";
import { type Finding, warning } from "../diagnostics.ts";
import { GROUPS_PER_PAGE, listGroups } from "../job/groups/lookup.ts";
import { counted } from "../util/counted.ts";

/** A finding names this many groups. */
const MAX_NAMED = 3;

/** Reads one page of groups, so that the number of requests is known. */
export async function checkGroups(queue: BrokerQueue): Promise<Finding | undefined> {
  if (!isFullQueue(queue)) return undefined;
  const groups = await listGroups(queue, { limit: GROUPS_PER_PAGE.most });
  const held = groups.filter(({ dead, onDead }) => dead > 0 && onDead === "wait");
  if (held.length === 0) return undefined;
  const named = held
    .slice(0, MAX_NAMED)
    .map(({ id, dead, size }) => `${JSON.stringify(id)} (${dead} of ${counted(size, "member")} failed)`);
  const more = held.length > MAX_NAMED ? ` and ${held.length - MAX_NAMED} more` : "";
  return warning(
    "groups",
    `Queue ${queue.name}: dead letters hold up the final job of group ${named.join(", ")}${more}`,
    `Fix the cause and redrive them, or drop the final job with \`eddy groups ${queue.name} ID --cancel\``,
  );
}
