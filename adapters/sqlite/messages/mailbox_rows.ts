/**
 * The table of mailboxes. A job gets one with its first signal, or when it first waits for a signal or a
 * child. The job's own row has no room for that in a Durable Object, and is rewritten whole by each change.
 *
 * `signals` has a line `NAME VALUE` for each signal, and `characters` is the length of those names and
 * values. `names` and `children` are those of the job's last wait, as JSON.
 *
 * @module
 */
import type { JobRef, Signal, Wait } from "../../../src/broker.ts";
import type { SentMessage } from "../../kit/messages.ts";
import type { SqlDriver, SqlRow, SqlStatement } from "../connection/driver.ts";

export const MAILBOX_TABLE = `
CREATE TABLE IF NOT EXISTS eddy_mailboxes (
  n INTEGER PRIMARY KEY,
  characters INTEGER NOT NULL,
  names TEXT NOT NULL,
  children TEXT NOT NULL,
  signals TEXT NOT NULL
) STRICT;
`;

/** A deleted sender gets no reply, because a later job with its id would receive that. */
export type MessageToJob = SentMessage & { readonly isSenderDeleted?: boolean };

export type StoredWait = Pick<Wait, "names" | "children">;

const NO_WAIT: StoredWait = { names: [], children: [] };

export class MailboxRows {
  /** The messages of the current transaction. `deliver.ts` delivers them. */
  readonly messages: MessageToJob[] = [];
  readonly statements: Record<
    "add" | "signals" | "wait" | "characters" | "append" | "setWait" | "delete",
    SqlStatement
  >;

  constructor(prepare: SqlDriver["prepare"]) {
    this.statements = {
      add: prepare("INSERT INTO eddy_mailboxes VALUES (NULL, ?, ?, ?, ?) RETURNING n"),
      signals: prepare("SELECT signals FROM eddy_mailboxes WHERE n = ?"),
      wait: prepare("SELECT names, children FROM eddy_mailboxes WHERE n = ?"),
      characters: prepare("SELECT characters FROM eddy_mailboxes WHERE n = ?"),
      append: prepare(
        "UPDATE eddy_mailboxes SET characters = characters + ?, signals = signals || ? WHERE n = ?",
      ),
      setWait: prepare(
        `UPDATE eddy_mailboxes SET names = ?, children = coalesce(?, children),
          characters = coalesce(?, characters), signals = coalesce(?, signals) WHERE n = ?`,
      ),
      delete: prepare("DELETE FROM eddy_mailboxes WHERE n = ? RETURNING characters, children"),
    };
  }

  /** Returns the number of the new mailbox. */
  add(signals: readonly Signal[] = [], { names, children }: StoredWait = NO_WAIT): number {
    const wait = [JSON.stringify(names), JSON.stringify(children)];
    return Number(this.statements.add.get(charactersIn(signals), ...wait, linesOf(signals))?.n);
  }

  append(n: number, signal: Signal): void {
    this.statements.append.run(charactersIn([signal]), linesOf([signal]), n);
  }

  /** Replaces the wait. The children and the signals stay as they are if they are left out. */
  setWait(n: number, names: Wait["names"], children?: Wait["children"], signals?: readonly Signal[]): void {
    this.statements.setWait.run(
      JSON.stringify(names),
      children ? JSON.stringify(children) : null,
      signals ? charactersIn(signals) : null,
      signals ? linesOf(signals) : null,
      n,
    );
  }

  signalsOf(job: SqlRow): Signal[] {
    const lines = String(this.#run("signals", job)?.signals ?? "").split("\n");
    return lines.slice(0, -1).map((line) => {
      const space = line.indexOf(" ");
      return [line.slice(0, space), line.slice(space + 1)];
    });
  }

  /** Returns a job's row with a list `signals`, if it has any. */
  withSignals(job: SqlRow): SqlRow {
    if (typeof job.mailbox !== "number") return job;
    const signals = this.signalsOf(job);
    return signals.length === 0 ? job : { ...job, signals };
  }

  waitOf(job: SqlRow): StoredWait {
    const row = this.#run("wait", job);
    return row
      ? { names: JSON.parse(String(row.names)), children: JSON.parse(String(row.children)) }
      : NO_WAIT;
  }

  /** Returns how many characters a job's signals have, together with `more`. */
  charactersOf(job: SqlRow, ...more: Signal[]): number {
    return Number(this.#run("characters", job)?.characters ?? 0) + charactersIn(more);
  }

  /** Deletes a job's mailbox. Returns undefined if it has none. */
  delete(job: SqlRow): { hadSignals: boolean; children: JobRef[] } | undefined {
    const row = this.#run("delete", job);
    return row && { hadSignals: row.characters !== 0, children: JSON.parse(String(row.children)) };
  }

  #run(statement: keyof MailboxRows["statements"], { mailbox }: SqlRow): SqlRow | undefined {
    return typeof mailbox === "number" ? this.statements[statement].get(mailbox) : undefined;
  }
}

function linesOf(signals: readonly Signal[]): string {
  return signals.map(([name, value]) => `${name} ${value}\n`).join("");
}

function charactersIn(signals: readonly Signal[]): number {
  return signals.flat().join("").length;
}
