/**
 * The table of groups, and the messages that a transaction collects for them. `groups.ts` applies those.
 *
 * `record` is a `GroupRecord` as JSON. `target` and `job_id` name the pending job. They are NULL if a copy of
 * the group holds that job.
 *
 * @module
 */
import { MEMBER_HEADER, type MemberEvent } from "../../../src/broker.ts";
import { type GroupMessage, type GroupRecord, messagesOf } from "../../kit/groups.ts";
import type { SqlDriver, SqlRow, SqlStatement } from "../connection/driver.ts";

export const GROUP_TABLES = `
CREATE TABLE IF NOT EXISTS eddy_groups (
  queue TEXT NOT NULL,
  id TEXT NOT NULL,
  target TEXT,
  job_id TEXT,
  is_copy INTEGER NOT NULL,
  record TEXT NOT NULL
) STRICT;

CREATE UNIQUE INDEX IF NOT EXISTS eddy_group_ids ON eddy_groups (queue, id);
CREATE INDEX IF NOT EXISTS eddy_pending ON eddy_groups (target, job_id) WHERE target IS NOT NULL;
`;

const BY_ID = "eddy_groups INDEXED BY eddy_group_ids WHERE queue = ?";
const MEMBERSHIP = new RegExp(`"${MEMBER_HEADER}":"([^"]+)"`);

export class GroupRows {
  /** The messages of the current transaction. */
  readonly messages: GroupMessage[] = [];
  readonly statements: Record<"get" | "list" | "holding" | "set" | "delete", SqlStatement>;

  constructor(prepare: SqlDriver["prepare"]) {
    this.statements = {
      get: prepare(`SELECT record FROM ${BY_ID} AND id = ?`),
      list: prepare(`SELECT record FROM ${BY_ID} AND id > ? AND NOT is_copy ORDER BY id LIMIT ?`),
      holding: prepare(
        "SELECT record FROM eddy_groups INDEXED BY eddy_pending WHERE target = ? AND job_id = ? LIMIT 1",
      ),
      set: prepare(
        `INSERT INTO eddy_groups VALUES (?, ?, ?, ?, ?, ?)
          ON CONFLICT (queue, id) DO UPDATE SET record = excluded.record`,
      ),
      delete: prepare(`DELETE FROM ${BY_ID} AND id = ?`),
    };
  }

  /** Notes what happened to a job, if the `headers` of its row say that it is a member. Returns the row. */
  count(row: SqlRow | undefined, event: MemberEvent): SqlRow | undefined {
    if (row?.headers) this.messages.push(...messagesOf(MEMBERSHIP.exec(String(row.headers))?.[1], event));
    return row;
  }

  /** The same for a job that is cancelled or cleared. */
  countDeleted(row: SqlRow | undefined): SqlRow | undefined {
    return this.count(row, row?.state === "dead" ? "discarded" : "cancelled");
  }

  get(queue: string, id: string): GroupRecord | undefined {
    const row = this.statements.get.get(queue, id);
    return row && recordOf(row);
  }

  list(queue: string, after: string, limit: number): GroupRecord[] {
    return this.statements.list.all(queue, after, limit).map(recordOf);
  }

  /** Returns a group whose pending job is for this queue and has this id. */
  holding(queue: string, jobId: string): GroupRecord | undefined {
    const row = this.statements.holding.get(queue, jobId);
    return row && recordOf(row);
  }

  set(group: GroupRecord): void {
    const { queue, id, whenDone, hasCopy, home } = group;
    const pending = hasCopy ? [null, null] : [whenDone.queue, whenDone.job.id];
    this.statements.set.run(queue, id, ...pending, home === undefined ? 0 : 1, JSON.stringify(group));
  }

  delete({ queue, id }: GroupRecord): void {
    this.statements.delete.run(queue, id);
  }
}

function recordOf({ record }: SqlRow): GroupRecord {
  return JSON.parse(String(record));
}
