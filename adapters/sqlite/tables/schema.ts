/**
 * The tables and their version. `mod.ts` explains them to other programs that write to them.
 *
 * @module
 */

import { REMEMBER_GROUP_MS } from "../../kit/remembered.ts";
import { type SqlDriver, SqlRefusal } from "../connection/driver.ts";
import { GROUP_TABLES } from "../messages/group_rows.ts";
import { MAILBOX_TABLE } from "../messages/mailbox_rows.ts";
import { RECORD_TABLE } from "./record_table.ts";
import { HAS_GENERATED_ID, ID_BLOCK, indexedPartOf, type Statements } from "./statements.ts";
import { NOTHING_BUFFERED, preparing } from "./uses.ts";

/** Increase this with every change of the tables. Eddy refuses a database with a higher version. */
const SCHEMA_VERSION = 7;

const NOW_MS = "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)";

const META = `
CREATE TABLE IF NOT EXISTS eddy_meta (
  key TEXT NOT NULL PRIMARY KEY,
  value TEXT NOT NULL
) STRICT, WITHOUT ROWID;
`;

// The checks avoid IN. With more than two values, SQLite builds a temporary table for it in each write.
const TABLES = `
CREATE TABLE IF NOT EXISTS eddy_queues (
  n INTEGER PRIMARY KEY,
  name TEXT NOT NULL UNIQUE,
  paused INTEGER NOT NULL DEFAULT 0,
  normal_passed INTEGER NOT NULL DEFAULT 0,
  low_passed INTEGER NOT NULL DEFAULT 0,
  memo TEXT,
  rules TEXT,
  recent TEXT,
  records TEXT
) STRICT;

CREATE TABLE IF NOT EXISTS eddy_jobs (
  seq INTEGER PRIMARY KEY,
  queue INTEGER NOT NULL,
  state TEXT NOT NULL DEFAULT 'ready'
    CHECK (state = 'ready' OR state = 'held' OR state = 'delayed' OR state = 'dead'),
  level INTEGER NOT NULL DEFAULT 1 CHECK (level BETWEEN 0 AND 2),
  attempts INTEGER NOT NULL DEFAULT 0,
  suspect INTEGER NOT NULL DEFAULT 0,
  enqueued_at INTEGER NOT NULL DEFAULT (${NOW_MS}),
  due_at INTEGER CHECK (due_at IS NOT NULL OR state <> 'delayed'),
  died_at INTEGER,
  id TEXT NOT NULL,
  headers TEXT NOT NULL DEFAULT '',
  error TEXT,
  body ANY NOT NULL CHECK (typeof(body) IN ('text', 'blob')),
  dedupe_ms INTEGER,
  saved TEXT,
  key TEXT,
  turn INTEGER,
  retry_at INTEGER,
  mailbox INTEGER,
  urgent INTEGER
) STRICT;

CREATE INDEX IF NOT EXISTS eddy_ready ON eddy_jobs (queue, level) WHERE state = 'ready';
CREATE INDEX IF NOT EXISTS eddy_delayed ON eddy_jobs (queue, due_at) WHERE state = 'delayed';
CREATE INDEX IF NOT EXISTS eddy_dead ON eddy_jobs (queue) WHERE state = 'dead';
CREATE INDEX IF NOT EXISTS eddy_dead_ids ON eddy_jobs (queue, id) WHERE state = 'dead';
CREATE INDEX IF NOT EXISTS eddy_ids ON eddy_jobs (queue, id) WHERE dedupe_ms IS NOT NULL;
CREATE INDEX IF NOT EXISTS eddy_turns ON eddy_jobs (queue, turn, key) WHERE turn IS NOT NULL;
CREATE INDEX IF NOT EXISTS eddy_urgent ON eddy_jobs (queue, state, turn) WHERE urgent = 1;
CREATE INDEX IF NOT EXISTS eddy_generated_ids ON eddy_jobs (queue, ${ID_BLOCK}, ${indexedPartOf("id")})
  WHERE ${HAS_GENERATED_ID};

CREATE TABLE IF NOT EXISTS eddy_appends (
  seq INTEGER NOT NULL,
  part INTEGER NOT NULL,
  text TEXT NOT NULL,
  PRIMARY KEY (seq, part)
) STRICT, WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS eddy_buffer (n INTEGER PRIMARY KEY, contents TEXT NOT NULL) STRICT;

CREATE TABLE IF NOT EXISTS eddy_history (
  queue INTEGER PRIMARY KEY,
  first TEXT NOT NULL,
  later TEXT NOT NULL DEFAULT '[]'
) STRICT;

CREATE TABLE IF NOT EXISTS eddy_leases (
  n INTEGER PRIMARY KEY,
  queue INTEGER NOT NULL,
  id TEXT NOT NULL,
  ended INTEGER NOT NULL DEFAULT 0,
  until INTEGER NOT NULL,
  held TEXT,
  cancelled TEXT,
  stopping TEXT,
  signalled INTEGER,
  UNIQUE (queue, id)
) STRICT;

CREATE INDEX IF NOT EXISTS eddy_lease_ends ON eddy_leases (queue, ended, until);
CREATE INDEX IF NOT EXISTS eddy_cancelled ON eddy_leases (queue) WHERE ended = 0 AND cancelled IS NOT NULL;

CREATE TABLE IF NOT EXISTS eddy_done (
  n INTEGER PRIMARY KEY,
  queue INTEGER NOT NULL,
  place INTEGER NOT NULL,
  until INTEGER NOT NULL,
  done_at INTEGER NOT NULL,
  level INTEGER NOT NULL,
  attempts INTEGER NOT NULL,
  enqueued_at INTEGER NOT NULL,
  id TEXT NOT NULL,
  headers TEXT NOT NULL,
  saved TEXT,
  result TEXT,
  body ANY NOT NULL,
  key TEXT,
  known_until INTEGER,
  UNIQUE (queue, id)
) STRICT;

CREATE INDEX IF NOT EXISTS eddy_done_places ON eddy_done (queue, place, until);

CREATE TABLE IF NOT EXISTS eddy_seen (
  queue INTEGER NOT NULL,
  kind TEXT NOT NULL,
  key TEXT NOT NULL,
  until INTEGER NOT NULL,
  answer TEXT,
  PRIMARY KEY (queue, kind, key)
) STRICT, WITHOUT ROWID;

CREATE INDEX IF NOT EXISTS eddy_seen_ends ON eddy_seen (until);
`;

/** Upgrades to version 2. The ids of earlier jobs stay taken until the time in `eddy_seen`. */
const TO_VERSION_2 = `
ALTER TABLE eddy_jobs ADD COLUMN dedupe_ms INTEGER;
DROP TABLE IF EXISTS eddy_crowd;
`;

/** Upgrades to version 3. SQLite checks all rows then, which takes a few seconds for a million jobs. */
const TO_VERSION_3 = `
ALTER TABLE eddy_jobs ADD COLUMN saved TEXT;
ALTER TABLE eddy_leases ADD COLUMN cancelled TEXT;
`;

/** Upgrades to version 4. */
const TO_VERSION_4 = `
ALTER TABLE eddy_queues ADD COLUMN rules TEXT;
ALTER TABLE eddy_queues ADD COLUMN recent TEXT;
ALTER TABLE eddy_jobs ADD COLUMN key TEXT;
ALTER TABLE eddy_jobs ADD COLUMN turn INTEGER;
`;

/** Upgrades to version 5. A delayed job that may have run keeps its time when its key's rate changes. */
const TO_VERSION_5 = `
ALTER TABLE eddy_queues ADD COLUMN records TEXT;
ALTER TABLE eddy_leases ADD COLUMN stopping TEXT;
ALTER TABLE eddy_jobs ADD COLUMN retry_at INTEGER;
UPDATE eddy_jobs SET retry_at = due_at
  WHERE turn IS NOT NULL AND state = 'delayed' AND (attempts > 0 OR coalesce(error, saved) IS NOT NULL);
`;

/** Upgrades to version 6. */
const TO_VERSION_6 = `
ALTER TABLE eddy_jobs ADD COLUMN mailbox INTEGER;
ALTER TABLE eddy_leases ADD COLUMN signalled INTEGER;
`;

/**
 * Does what {@linkcode prepareSchema} does, at little cost if the tables are there. For a transaction that
 * others began.
 */
export function ensureSchema(driver: SqlDriver, sql: Statements): void {
  try {
    // SQLite refuses the first write of a transaction if others have written since its first read.
    sql.beginToWrite.run();
    if (sql.schema.get()?.value === String(SCHEMA_VERSION)) return;
  } catch (error) {
    if (!String(error).includes("no such table")) throw error;
  }
  prepareSchema(driver);
}

/**
 * Creates missing tables and upgrades older ones, in one transaction, so that several processes can open the
 * same file at once.
 *
 * @throws {SqlRefusal} when a newer version of Eddy created the database.
 */
export function prepareSchema(driver: SqlDriver): void {
  const prepare = preparing(driver, NOTHING_BUFFERED);
  driver.transaction(() => {
    driver.exec(META);
    const stored = prepare("SELECT value FROM eddy_meta WHERE key = 'schema'").get();
    const version = Number(stored?.value ?? SCHEMA_VERSION);
    if (![1, 2, 3, 4, 5, 6, SCHEMA_VERSION].includes(version)) {
      throw new SqlRefusal(
        `its tables have version ${stored?.value}, but this Eddy supports version ${SCHEMA_VERSION}. Update Eddy`,
      );
    }
    if (version < 2) driver.exec(TO_VERSION_2);
    if (version < 3) driver.exec(TO_VERSION_3);
    if (version < 4) driver.exec(TO_VERSION_4);
    if (version < 5) driver.exec(TO_VERSION_5);
    if (version < 6) driver.exec(TO_VERSION_6);
    if (version < 7) driver.exec("ALTER TABLE eddy_jobs ADD COLUMN urgent INTEGER");
    // Before version 3, this table did not exist.
    if (version === 3) driver.exec("ALTER TABLE eddy_done ADD COLUMN key TEXT");
    if (version >= 3 && version < 7) driver.exec("ALTER TABLE eddy_done ADD COLUMN known_until INTEGER");
    driver.exec(TABLES);
    driver.exec(GROUP_TABLES);
    // In these versions, the counter of a group expired after 30 days.
    if (version < 5)
      driver.exec(`UPDATE eddy_seen SET until = until + ${REMEMBER_GROUP_MS} WHERE kind = 'group'`);
    driver.exec(RECORD_TABLE);
    driver.exec(MAILBOX_TABLE);
    if (stored?.value === String(SCHEMA_VERSION)) return;
    prepare("INSERT OR REPLACE INTO eddy_meta (key, value) VALUES ('schema', ?)").run(String(SCHEMA_VERSION));
  });
}
