/**
 * Copies the records of the groups' ids, so that an enqueue can be repeated at the new broker. The old broker
 * keeps its own, for the producers that still use it.
 *
 * @module
 */
import { GROUP_IDS, groupIdWrite, readGroupId } from "../job/groups/id_records.ts";
import type { MovingQueue } from "../job/groups/moving.ts";
import type { Platform } from "../platform.ts";

export async function copyGroupIds({ source, target }: MovingQueue, platform: Platform): Promise<void> {
  for (let after: string | undefined = GROUP_IDS.after; after !== undefined;) {
    const { records, hasMore } = await source.readRecords({ kind: "range", ...GROUP_IDS, after });
    if (records.length === 0) return;
    const known = await target.readRecords({ kind: "named", names: records.map(({ name }) => name) });
    const copies = new Map(known.records.map((copy) => [copy.name, copy]));
    const writes = records.flatMap((one) => {
      const [record, copy] = [readGroupId(one), copies.get(one.name)];
      const other = copy && readGroupId(copy);
      if (other !== undefined && (other.seed !== record.seed || other.stored >= record.stored)) return [];
      // The taken ids that keep out copies of uncounted members do not move.
      // With 0, a repeat at the new broker is refused instead of adding such a member twice.
      const repeatUntil = record.repeatUntil && 0;
      return groupIdWrite({ ...record, repeatUntil }, copy?.version, platform.randomId());
    });
    if (writes.length > 0 && !(await target.writeRecords(writes, []))) continue;
    after = hasMore ? records.at(-1)?.name : undefined;
  }
}
