/**
 * Follow-up jobs on their way from one database to another. Durable Objects need this, because each queue has
 * a database of its own. Messages to groups and jobs travel the same way.
 *
 * The ack's transaction adds a row to `eddy_outbox`. The rows of a route, which leads from one queue to
 * another, have rising numbers. The receiver stores the last one in `eddy_cursors`, in the transaction that
 * adds the jobs, and never forgets it. So a batch that arrives again adds nothing, however late it is.
 *
 * The first follow-up creates both tables. They are not a part of the schema's version.
 *
 * @module
 */

import type { FollowUp, NewJob } from "../../../src/broker.ts";
import { SEED_HEADER } from "../../kit/core.ts";
import type { GroupMessage } from "../../kit/groups.ts";
import type { Forwarding, SqlDriver, SqlValue } from "../connection/driver.ts";
import { deliverMessages, dropMessages } from "../messages/deliver.ts";
import type { MessageToJob } from "../messages/mailbox_rows.ts";
import { bodyOf, storedBody } from "../tables/rows.ts";
import { keepSpare, type Statements } from "../tables/statements.ts";
import { NOTHING_BUFFERED, type Prepare, preparing } from "../tables/uses.ts";
import { addFollowUp } from "./enqueue.ts";

const TABLES = `
CREATE TABLE IF NOT EXISTS eddy_outbox (
  source TEXT NOT NULL,
  target TEXT NOT NULL,
  seq INTEGER NOT NULL,
  added_at INTEGER NOT NULL,
  dedupe_ms INTEGER NOT NULL,
  job TEXT NOT NULL,
  body ANY NOT NULL,
  PRIMARY KEY (source, target, seq)
) STRICT, WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS eddy_cursors (
  sender TEXT NOT NULL,
  source TEXT NOT NULL,
  target TEXT NOT NULL,
  seq INTEGER NOT NULL,
  PRIMARY KEY (sender, source, target)
) STRICT, WITHOUT ROWID;`;

const ON_ROUTE = "source = ? AND target = ?";

/** The `sender` of the cursors that say how far this database's own follow-ups have arrived. */
const SELF = "";

/** A batch ends with the job that reaches one of these. */
const BATCH = { jobs: 1_000, characters: 1_000_000 } as const;

/** The names of the queue whose jobs enqueue follow-ups, and of the queue that gets them. */
export interface FollowUpRoute {
  readonly source: string;
  readonly target: string;
}

/** A message to a group, or to a job. */
type Envelope = { readonly message: GroupMessage } | { readonly toJob: MessageToJob };

/** A follow-up, or a message. */
type OutboxEntry = (Pick<FollowUp, "job" | "dedupeWindowMs"> | Envelope) & {
  readonly seq: number;
  /** Milliseconds since the ack. */
  readonly waitedMs: number;
};

/** The oldest follow-ups of a route. */
export interface OutboxBatch extends FollowUpRoute {
  /** Identifies the database that they come from. */
  readonly sender: string;
  readonly entries: readonly OutboxEntry[];
}

export class FollowUpOutbox {
  readonly #driver: Omit<SqlDriver, "prepare">;
  readonly #prepare: Prepare;

  constructor(driver: SqlDriver) {
    this.#driver = driver;
    this.#prepare = preparing(driver, NOTHING_BUFFERED);
  }

  /** Stores a follow-up of a job of the queue `source`. Call within the transaction of its ack. */
  add(source: string, { queue: target, job, dedupeWindowMs }: FollowUp, now: number): void {
    const { body, ...fields } = job;
    this.#insert({ source, target }, now, [dedupeWindowMs, JSON.stringify(fields), storedBody(body)]);
  }

  /** Stores a message for another queue. Call within the transaction that caused it. */
  addMessage(source: string, envelope: Envelope, now: number): void {
    const { queue: target } = "toJob" in envelope ? envelope.toJob : envelope.message;
    this.#insert({ source, target }, now, [0, JSON.stringify(envelope), ""]);
  }

  #insert({ source, target }: FollowUpRoute, now: number, content: readonly SqlValue[]): void {
    this.#driver.exec(TABLES);
    const newest = this.#prepare(`SELECT max(seq) AS seq FROM eddy_outbox WHERE ${ON_ROUTE}`);
    const last = Number(newest.get(source, target)?.seq ?? this.#cursor(SELF, { source, target }));
    // The clock keeps the numbers rising after the database was deleted, or restored from a backup.
    const seq = Math.max(last + 1, now * 1_000);
    const insert = this.#prepare("INSERT INTO eddy_outbox VALUES (?, ?, ?, ?, ?, ?, ?)");
    insert.run(source, target, seq, now, ...content);
  }

  /** Returns the routes on which follow-ups wait. */
  routes(): FollowUpRoute[] {
    try {
      // Jumps from route to route. DISTINCT would read all rows.
      const next = this.#prepare(
        `SELECT source, target FROM eddy_outbox WHERE (source, target, seq) > (?, ?, 1e18)
          ORDER BY source, target, seq LIMIT 1`,
      );
      const routes: FollowUpRoute[] = [];
      for (let row = next.get("", ""); row !== undefined;) {
        const route = { source: String(row.source), target: String(row.target) };
        routes.push(route);
        row = next.get(route.source, route.target);
      }
      return routes;
    } catch (error) {
      // A look into `sqlite_master` would read rows, which Cloudflare bills.
      if (String(error).includes("no such table")) return [];
      throw error;
    }
  }

  /** Returns how many follow-ups of a queue wait. Call only if there are routes. */
  count(source: string): number {
    return Number(this.#prepare("SELECT count(*) AS n FROM eddy_outbox WHERE source = ?").get(source)?.n);
  }

  /** Returns the entries of a route's next batch. */
  oldest({ source, target }: FollowUpRoute, now: number): OutboxEntry[] {
    const next = this.#prepare(
      `SELECT * FROM eddy_outbox WHERE ${ON_ROUTE} AND seq > ? ORDER BY seq LIMIT 1`,
    );
    const entries: OutboxEntry[] = [];
    let characters = 0;
    while (entries.length < BATCH.jobs && characters < BATCH.characters) {
      const row = next.get(source, target, entries.at(-1)?.seq ?? 0);
      if (row === undefined) break;
      const body = bodyOf(row.body);
      characters += body.length + String(row.job).length;
      const fields = JSON.parse(String(row.job));
      const isEnvelope = "message" in fields || "toJob" in fields;
      entries.push({
        seq: Number(row.seq),
        waitedMs: Math.max(0, now - Number(row.added_at)),
        ...(isEnvelope ? fields : { dedupeWindowMs: Number(row.dedupe_ms), job: { ...fields, body } }),
      });
    }
    return entries;
  }

  /** Deletes a batch that has arrived. */
  remove(batch: OutboxBatch): void {
    const remove = this.#prepare(`DELETE FROM eddy_outbox WHERE ${ON_ROUTE} AND seq <= ?`);
    this.#driver.transaction(() => {
      remove.run(batch.source, batch.target, lastSeq(batch));
      this.#advance(SELF, batch);
    });
  }

  /**
   * Adds the jobs of another database's batch to their queue, except those that arrived before. Returns the
   * plain duplicates, if a user chose their ids.
   */
  receive(sql: Statements, batch: OutboxBatch, now: number, forwarding: Forwarding): NewJob[] {
    const duplicates: NewJob[] = [];
    this.#driver.transaction(() => {
      this.#driver.exec(TABLES);
      const cursor = this.#cursor(batch.sender, batch);
      const entries = batch.entries.filter(({ seq }) => seq > cursor);
      if (entries.length === 0) return;
      keepSpare(sql);
      dropMessages(sql);
      for (const entry of entries) {
        if ("message" in entry) sql.groups.messages.push(entry.message);
        else if ("toJob" in entry) sql.mailboxes.messages.push(entry.toJob);
        else {
          const { job, waitedMs, dedupeWindowMs } = entry;
          const delayMs = Math.max(0, job.delayMs - waitedMs);
          const added = addFollowUp(
            sql,
            { queue: batch.target, job: { ...job, delayMs }, dedupeWindowMs },
            now,
          );
          if (added === "duplicate" && job.headers[SEED_HEADER] !== job.id) duplicates.push(job);
        }
        deliverMessages(sql, batch.target, forwarding, now);
      }
      this.#advance(batch.sender, batch);
    }, true);
    return duplicates;
  }

  #cursor(sender: string, { source, target }: FollowUpRoute): number {
    const cursor = this.#prepare(`SELECT seq FROM eddy_cursors WHERE sender = ? AND ${ON_ROUTE}`);
    return Number(cursor.get(sender, source, target)?.seq ?? 0);
  }

  #advance(sender: string, batch: OutboxBatch): void {
    const set = this.#prepare("INSERT OR REPLACE INTO eddy_cursors VALUES (?, ?, ?, ?)");
    set.run(sender, batch.source, batch.target, lastSeq(batch));
  }
}

function lastSeq({ entries }: OutboxBatch): number {
  return (entries.at(-1) as OutboxEntry).seq;
}
