import type { SqlDriver, SqlRow } from "./driver.ts";
import { GroupRows } from "./group_rows.ts";
import { MailboxRows } from "./mailbox_rows.ts";
import { recordStatements } from "./record_table.ts";
import { type QueueState, queueStateOf } from "./state.ts";

/** The column `turn` of a job that is the next one of its key. It is ready, or delayed. */
export const UP_NEXT = 0;
/** The column `turn` of a job that waits for others of its key. */
export const WAITS = 1;
/**
 * The column `turn` of a job with a key that a lease holds. A claim adds it to the column, and a release
 * subtracts it again. For a job without a key the column is NULL, and stays NULL.
 */
export const RUNS = 2;

/** The rows of the index `eddy_generated_ids`, and the block that each is in. See `find.ts`. */
export const HAS_GENERATED_ID = "dedupe_ms IS NULL AND died_at IS NULL";
export const ID_BLOCK = "CASE WHEN due_at IS NULL THEN seq >> 9 ELSE -1 END";
/** Returns the part of an id that this index holds. */
export const endOf = (id: string): string => `substr(${id}, -5)`;

/**
 * All statements of the adapter, prepared once per connection. Each uses one row's key, or names its index.
 * Otherwise SQLite may scan a table that an ANALYZE once found to be small.
 *
 * A job that goes to the end of a level gets the next `seq`. A released job keeps its own. So `seq` alone is
 * the order within a state and level.
 *
 * Durable Objects replace the most frequent statements. See `buffer/mod.ts` before you change one.
 */
export function prepareStatements(driver: Pick<SqlDriver, "prepare" | "replacements">) {
  // Bun's SQLite (3.54) prepares many statements again whenever a bare parameter gets a new value, because
  // that might change the plan. It takes 5 µs. The plus prevents it, and has no other effect.
  const prepare = (sql: string) => driver.prepare(sql.replaceAll("?", "+?"));
  const NEXT_SEQ = "(SELECT max(seq) + 1 FROM eddy_jobs)";
  // Puts a job behind the others of its level. If it has a key but no turn, it waits for others of its key.
  const APPEND = `seq = ${NEXT_SEQ},
    state = iif(key IS NULL OR turn IS NOT NULL, 'ready', 'held'),
    turn = iif(key IS NULL, NULL, iif(turn IS NULL, ${WAITS}, ${UP_NEXT}))`;
  // Takes a new saved text, and a text to add to the old one. Either may be null.
  const SAVED = "saved = coalesce(?, coalesce(saved, '') || ?, saved)";
  const JOB = "seq, level, attempts, suspect, enqueued_at, id, headers, body, dedupe_ms, saved, key, mailbox";
  // Large bodies have pages of their own, which SQLite reads only if the column is selected. So `peek`
  // selects all other columns.
  const LOOK = `seq, state, level, attempts, enqueued_at, due_at, died_at, id, headers, error, saved, key,
    turn, retry_at, mailbox`;
  const LOOK_DONE = "n, level, attempts, enqueued_at, done_at, id, headers, saved, result, key";
  // The texts that a search looks at, with a character in between that none of them has.
  const ID_AND_KEY = "id || char(65535) || coalesce(key, '')";
  const WITH_ERROR = `${ID_AND_KEY} || char(65535) || coalesce(error, '')`;
  // LIKE is twice as fast as lower(), but its pattern may not hold the whole text. See `wantedOf`.
  const matches = (text: string) => `${text} LIKE ? ESCAPE '\\' AND instr(lower(${text}), ?)`;
  // SQLite returns the length of a blob without reading it.
  const BYTES = `CASE typeof(body) WHEN 'blob' THEN length(body) ELSE length(CAST(body AS BLOB)) END
    + coalesce(length(CAST(saved AS BLOB)), 0)
    + iif(mailbox IS NULL, 0, (SELECT characters FROM eddy_mailboxes WHERE n = mailbox)) AS bytes`;
  const select = (columns: string, index: string, where: string, order: string) =>
    prepare(
      `SELECT ${columns} FROM eddy_jobs INDEXED BY ${index} WHERE queue = ? AND ${where} ORDER BY ${order} LIMIT ?`,
    );
  const count = (index: string, where: string) =>
    `(SELECT count(*) FROM eddy_jobs INDEXED BY ${index} WHERE queue = n AND ${where})`;

  // A search reads an index from one place to another. This returns the place after some rows.
  const border = (index: string, where: string, place: string, order = place) =>
    prepare(
      `SELECT ${place} AS place FROM eddy_jobs INDEXED BY ${index}
        WHERE queue = ? AND ${where} AND ${place} > ? AND ${place} <= ? ORDER BY ${order} LIMIT 1 OFFSET ?`,
    );
  const search = (index: string, where: string, place: string, order: string, text = ID_AND_KEY) =>
    select(LOOK, index, `${where} AND ${place} > ? AND ${place} <= ? AND ${matches(text)}`, order);

  const statements = {
    groups: new GroupRows(prepare),
    mailboxes: new MailboxRows(prepare),
    addQueue: prepare("INSERT INTO eddy_queues (name) VALUES (?) ON CONFLICT (name) DO NOTHING"),
    queueNumber: prepare("SELECT n FROM eddy_queues WHERE name = ?"),
    queueName: prepare("SELECT name FROM eddy_queues WHERE n = ?"),
    queueNames: prepare("SELECT name FROM eddy_queues ORDER BY name"),
    queueState: prepare(
      "SELECT paused, normal_passed, low_passed, memo, rules, recent, records FROM eddy_queues WHERE n = ?",
    ),
    // A watcher reads this often. Each entry of the two lists ends with a space and a job's id.
    watched: prepare(
      `SELECT paused, rules, recent, records, (
          SELECT json_group_array(eddy_leases.id || ' ' || json_each.value)
          FROM eddy_leases INDEXED BY eddy_cancelled CROSS JOIN json_each(eddy_leases.cancelled)
          WHERE queue = eddy_queues.n AND ended = 0 AND cancelled IS NOT NULL
        ) AS cancelled, (
          SELECT json_group_array(entry) FROM (
            SELECT eddy_leases.id || ' ' || (
              SELECT (SELECT characters FROM eddy_mailboxes WHERE n = mailbox) || ' ' || id
              FROM eddy_jobs WHERE seq = json_each.value
            ) AS entry FROM eddy_leases INDEXED BY eddy_lease_ends CROSS JOIN json_each(eddy_leases.held)
            WHERE queue = eddy_queues.n AND ended = 0 AND signalled = 1
          ) WHERE entry IS NOT NULL
        ) AS signalled FROM eddy_queues WHERE n = ?`,
    ),
    records: recordStatements(prepare),
    setPaused: prepare("UPDATE eddy_queues SET paused = ? WHERE n = ?"),
    setPassed: prepare("UPDATE eddy_queues SET normal_passed = ?, low_passed = ? WHERE n = ?"),
    setMemo: prepare("UPDATE eddy_queues SET memo = ? WHERE n = ?"),
    setRules: prepare("UPDATE eddy_queues SET rules = ? WHERE n = ?"),
    setRecent: prepare("UPDATE eddy_queues SET recent = ? WHERE n = ?"),

    history: prepare("SELECT first, later FROM eddy_history WHERE queue = ?"),
    setFirstEntry: prepare("INSERT OR REPLACE INTO eddy_history (first, queue) VALUES (?, ?)"),
    setLaterEntries: prepare("UPDATE eddy_history SET later = ? WHERE queue = ?"),

    schema: prepare("SELECT value FROM eddy_meta WHERE key = 'schema'"),
    // Changes nothing, but makes a transaction one that writes.
    beginToWrite: prepare("DELETE FROM eddy_meta WHERE key = ''"),
    // This is `spare`, if it is there. To search for it, SQLite would read its whole value each time.
    lastMeta: prepare("SELECT max(key) AS key FROM eddy_meta"),
    // 64 pages of the usual size.
    addSpare: prepare("INSERT INTO eddy_meta (key, value) VALUES ('spare', hex(zeroblob(131072)))"),
    dropSpare: prepare("DELETE FROM eddy_meta WHERE key = 'spare'"),

    addJob: prepare(
      `INSERT INTO eddy_jobs (queue, state, level, enqueued_at, due_at, id, headers, body, dedupe_ms, saved, key, turn)
        VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
    ),
    addMoved: prepare(
      `INSERT INTO eddy_jobs
          (queue, state, level, enqueued_at, due_at, id, headers, body, dedupe_ms, saved, key, turn,
            attempts, error, died_at, retry_at, mailbox)
        VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
    ),
    wholeJob: prepare("SELECT * FROM eddy_jobs WHERE seq = ?"),
    putAside: prepare(
      `UPDATE eddy_jobs SET queue = -queue WHERE seq = ? RETURNING id, dedupe_ms, key, coalesce(length(headers), 0) + ${BYTES}`,
    ),
    batch: prepare(
      "SELECT n, id, held FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 0",
    ),
    readyOf: select(`seq, ${BYTES}`, "eddy_ready", "level = ? AND state = 'ready' AND seq > ?", "seq"),
    firstReady: select("seq", "eddy_ready", "level = ? AND state = 'ready'", "seq"),
    hold: prepare(
      `UPDATE eddy_jobs INDEXED BY eddy_ready SET state = 'held', attempts = attempts + 1, turn = turn + ${RUNS}
        WHERE queue = ? AND level = ? AND state = 'ready' AND seq <= ? RETURNING ${JOB}`,
    ),
    job: prepare(`SELECT ${JOB} FROM eddy_jobs WHERE seq = ?`),
    remove: prepare("DELETE FROM eddy_jobs WHERE seq = ?"),
    release: prepare(
      `UPDATE eddy_jobs SET state = 'ready', attempts = attempts - 1, turn = turn - ${RUNS} WHERE seq = ?`,
    ),
    takeBack: prepare(
      `UPDATE eddy_jobs SET state = 'ready', suspect = 1, turn = turn - ${RUNS} WHERE seq = ? RETURNING ${BYTES}`,
    ),
    save: prepare("UPDATE eddy_jobs SET saved = ? WHERE seq = ?"),
    // A late copy of an older save changes nothing.
    saveNewer: prepare("UPDATE eddy_jobs SET saved = max(coalesce(saved, ''), ?) WHERE seq = ?"),
    anyAppended: prepare("SELECT max(seq) AS seq FROM eddy_appends"),
    appended: prepare("SELECT text FROM eddy_appends WHERE seq = ? ORDER BY part"),
    lastAppended: prepare("SELECT part, text FROM eddy_appends WHERE seq = ? ORDER BY part DESC LIMIT 1"),
    append: prepare(
      `INSERT INTO eddy_appends (seq, part, text) VALUES (?, ?, ?)
        ON CONFLICT (seq, part) DO UPDATE SET text = text || excluded.text`,
    ),
    saveAppended: prepare("UPDATE eddy_jobs SET saved = coalesce(saved, '') || ? WHERE seq = ?"),
    appendToSmall: prepare(
      `UPDATE eddy_jobs SET saved = saved || ? WHERE seq = ? AND length(body) + length(saved) < ?
        AND seq NOT IN (SELECT seq FROM eddy_appends) RETURNING seq`,
    ),
    forgetAppended: prepare("DELETE FROM eddy_appends WHERE seq = ?"),
    mailboxOf: prepare("SELECT id, mailbox FROM eddy_jobs WHERE seq = ?"),
    setMailbox: prepare("UPDATE eddy_jobs SET mailbox = ? WHERE seq = ?"),
    retryNow: prepare(
      `UPDATE eddy_jobs SET ${APPEND}, suspect = 0, attempts = attempts - ?, error = ?, ${SAVED} WHERE seq = ?`,
    ),
    retryLater: prepare(
      `UPDATE eddy_jobs SET seq = ${NEXT_SEQ}, state = 'delayed', turn = turn - ${RUNS}, suspect = 0,
        attempts = attempts - ?, error = ?, due_at = ?, retry_at = ?, ${SAVED} WHERE seq = ?`,
    ),
    bury: prepare(
      `UPDATE eddy_jobs SET seq = ${NEXT_SEQ}, state = 'dead', turn = NULL, error = ?, died_at = ?,
        attempts = coalesce(?, attempts) WHERE seq = ?`,
    ),
    dueRows: select("seq", "eddy_delayed", "state = 'delayed' AND due_at <= ?", "due_at, seq"),
    becomeReady: prepare(
      `UPDATE eddy_jobs SET ${APPEND}, due_at = NULL, retry_at = NULL WHERE seq = ?
        RETURNING ${BYTES}, key, turn`,
    ),
    nextDue: prepare(
      "SELECT due_at, seq FROM eddy_jobs INDEXED BY eddy_delayed WHERE queue = ? AND state = 'delayed' ORDER BY due_at, seq LIMIT 1",
    ),
    anyReady: prepare(
      "SELECT 1 FROM eddy_jobs INDEXED BY eddy_ready WHERE queue = ? AND state = 'ready' LIMIT 1",
    ),

    // The queue and the key are given twice.
    lineOfKey: prepare(
      `SELECT
        EXISTS (SELECT 1 FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND turn = ${UP_NEXT} AND key = ?) AS has_next,
        (SELECT seq FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND turn = ${WAITS} AND key = ?
          ORDER BY seq LIMIT 1) AS first`,
    ),
    runningOfKey: prepare(
      `SELECT count(*) AS n FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND turn = ${RUNS} AND key = ?`,
    ),
    nextKey: prepare(
      `SELECT key FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND turn = ${WAITS} AND key > ?
        ORDER BY key LIMIT 1`,
    ),
    call: prepare(
      `UPDATE eddy_jobs SET seq = ${NEXT_SEQ}, state = ?, due_at = ?, turn = ${UP_NEXT} WHERE seq = ?`,
    ),
    paced: prepare(
      `SELECT seq, key, due_at FROM eddy_jobs INDEXED BY eddy_turns
        WHERE queue = ? AND turn = ${UP_NEXT} AND state = 'delayed' AND due_at IS NOT retry_at`,
    ),
    setDue: prepare("UPDATE eddy_jobs SET due_at = ? WHERE seq = ?"),
    endTurn: prepare("UPDATE eddy_jobs SET turn = NULL WHERE seq = ?"),

    lease: prepare(`SELECT n, ended, held, stopping, signalled,
        (SELECT max(seq) FROM eddy_appends) AS any_appended FROM eddy_leases WHERE queue = ? AND id = ?`),
    leaseId: prepare("SELECT id FROM eddy_leases WHERE n = ?"),
    addLease: prepare("INSERT INTO eddy_leases (queue, id, ended, until, held) VALUES (?, ?, ?, ?, ?)"),
    setHeld: prepare("UPDATE eddy_leases SET held = ? WHERE n = ?"),
    endLease: prepare("UPDATE eddy_leases SET ended = 1, until = ?, held = ? WHERE n = ?"),
    extendLease: prepare(
      "UPDATE eddy_leases SET until = ? WHERE queue = ? AND id = ? AND ended = 0 RETURNING cancelled",
    ),
    runOut: prepare(
      `SELECT n, until, held, stopping FROM eddy_leases INDEXED BY eddy_lease_ends
        WHERE queue = ? AND ended = 0 AND until <= ? ORDER BY until LIMIT ?`,
    ),
    nextEnd: prepare(
      "SELECT until FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 0 ORDER BY until LIMIT 1",
    ),
    oldLeases: prepare(
      "SELECT n FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 1 AND until <= ? LIMIT ?",
    ),
    forgetLease: prepare("DELETE FROM eddy_leases WHERE n = ?"),
    setStopping: prepare("UPDATE eddy_leases SET stopping = ?, cancelled = ? WHERE n = ?"),
    // Takes a `seq` as text. It does no harm if that is only a part of another one.
    markSignalled: prepare(
      `UPDATE eddy_leases INDEXED BY eddy_lease_ends SET signalled = 1
        WHERE queue = ? AND ended = 0 AND signalled IS NULL AND instr(held, ?)`,
    ),
    // No index of ids has the row afterwards.
    markCancelled: prepare(
      `UPDATE eddy_jobs SET died_at = ?, dedupe_ms = NULL, headers = '', body = '', saved = NULL,
        mailbox = NULL WHERE seq = ?`,
    ),
    heldLists: prepare(
      "SELECT n, id, held, stopping FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 0",
    ),

    seen: prepare("SELECT until, answer FROM eddy_seen WHERE queue = ? AND kind = ? AND key = ?"),
    see: prepare("INSERT OR REPLACE INTO eddy_seen (queue, kind, key, until, answer) VALUES (?, ?, ?, ?, ?)"),
    keepId: prepare("INSERT OR REPLACE INTO eddy_seen (queue, kind, key, until) VALUES (?, 'job', ?, ?)"),
    oldSeen: prepare(
      "SELECT queue, kind, key FROM eddy_seen INDEXED BY eddy_seen_ends WHERE until <= ? LIMIT ?",
    ),
    forgetSeen: prepare("DELETE FROM eddy_seen WHERE queue = ? AND kind = ? AND key = ?"),

    // A job that is unique only while it waits does not hold its id when it runs.
    holdersOfId: prepare(
      `SELECT seq, dedupe_ms >= 0 AS lasts FROM eddy_jobs INDEXED BY eddy_ids
        WHERE queue = ? AND id = ? AND dedupe_ms IS NOT NULL AND state <> 'dead'
          AND (dedupe_ms >= 0 OR state <> 'held' OR turn = ${WAITS})`,
    ),
    heldId: prepare("SELECT id, dedupe_ms FROM eddy_jobs WHERE seq = ?"),

    deadWithId: prepare(
      "SELECT seq FROM eddy_jobs INDEXED BY eddy_dead_ids WHERE queue = ? AND id = ? AND state = 'dead' ORDER BY seq LIMIT 1",
    ),
    withChosenId: prepare(
      "SELECT seq FROM eddy_jobs INDEXED BY eddy_ids WHERE queue = ? AND id = ? AND dedupe_ms IS NOT NULL",
    ),
    // Jumps from block to block.
    withGeneratedId: prepare(
      `WITH RECURSIVE blocks (n, wanted, block) AS (
          SELECT ?, ?, -1 UNION ALL SELECT n, wanted, (
            SELECT min(${ID_BLOCK}) FROM eddy_jobs INDEXED BY eddy_generated_ids
            WHERE queue = n AND ${ID_BLOCK} > block AND ${HAS_GENERATED_ID}
          ) FROM blocks WHERE block IS NOT NULL
        ) SELECT seq FROM blocks CROSS JOIN eddy_jobs INDEXED BY eddy_generated_ids
        WHERE queue = n AND ${ID_BLOCK} = block AND ${endOf("id")} = ${endOf("wanted")}
          AND +id = wanted AND ${HAS_GENERATED_ID}`,
    ),

    keepDone: prepare(
      `INSERT OR REPLACE INTO eddy_done
          (queue, place, until, done_at, level, attempts, enqueued_at, id, headers, saved, result, body, key)
        SELECT queue, (SELECT coalesce(max(place), 0) + 1 FROM eddy_done WHERE queue = eddy_jobs.queue),
          ?, ?, level, attempts, enqueued_at, id, headers, coalesce(?, saved), ?, body, key
        FROM eddy_jobs WHERE seq = ? RETURNING place`,
    ),
    trimDone: prepare(
      `DELETE FROM eddy_done WHERE (place <= ? OR until <= ?) AND n IN (
        SELECT n FROM eddy_done INDEXED BY eddy_done_places WHERE queue = ? ORDER BY place LIMIT ?
      )`,
    ),
    doneJob: prepare(`SELECT ${LOOK_DONE} FROM eddy_done WHERE queue = ? AND id = ? AND until > ?`),
    forgetDone: prepare("DELETE FROM eddy_done WHERE queue = ? AND id = ?"),
    doneBody: prepare("SELECT body FROM eddy_done WHERE n = ?"),
    peekDone: prepare(
      `SELECT ${LOOK_DONE} FROM eddy_done INDEXED BY eddy_done_places WHERE queue = ? AND until > ?
        AND ${matches(ID_AND_KEY)} ORDER BY place DESC LIMIT ?`,
    ),
    countDone: prepare(
      `SELECT count(CASE WHEN until > ? THEN 1 END) AS count, max(place) AS last
        FROM eddy_done INDEXED BY eddy_done_places WHERE queue = ?`,
    ),
    doneUpTo: prepare(
      "SELECT n AS seq FROM eddy_done INDEXED BY eddy_done_places WHERE queue = ? AND place <= ? ORDER BY place LIMIT ?",
    ),
    clearDone: prepare("DELETE FROM eddy_done WHERE n = ? RETURNING length(CAST(body AS BLOB)) AS bytes"),

    counts: prepare(
      `SELECT ${count("eddy_ready", "state = 'ready'")} AS ready,
        ${count("eddy_delayed", "state = 'delayed'")} AS delayed,
        ${count("eddy_turns", `turn = ${WAITS}`)} AS waiting,
        ${count("eddy_dead", "state = 'dead'")} AS dead
      FROM eddy_queues WHERE n = ?`,
    ),
    countDue: prepare(
      `SELECT count(*) AS jobs FROM eddy_jobs INDEXED BY eddy_delayed
        WHERE queue = ? AND state = 'delayed' AND due_at <= ?`,
    ),
    nextReady: select("seq, level", "eddy_ready", "state = 'ready'", "level, seq"),
    held: prepare(
      `SELECT total(json_array_length(held)) AS jobs, total(json_array_length(stopping)) AS stopping
        FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 0`,
    ),
    look: prepare(`SELECT ${LOOK} FROM eddy_jobs WHERE seq = ?`),
    body: prepare("SELECT body FROM eddy_jobs WHERE seq = ?"),
    peekReady: select(LOOK, "eddy_ready", "level = ? AND state = 'ready'", "seq"),
    // Only the numbers, because all of them are sorted.
    firstWaiting: select("seq", "eddy_turns", `turn = ${WAITS}`, "seq"),
    peekDue: select(LOOK, "eddy_delayed", "level = ? AND state = 'delayed' AND due_at <= ?", "due_at, seq"),
    peekDelayed: select(LOOK, "eddy_delayed", "state = 'delayed' AND due_at > ?", "due_at, seq"),
    peekDead: select(LOOK, "eddy_dead", "state = 'dead'", "seq"),
    readyBorder: border("eddy_ready", "level = ? AND state = 'ready'", "seq"),
    searchReady: search("eddy_ready", "level = ? AND state = 'ready'", "seq", "seq"),
    delayedBorder: border("eddy_delayed", "state = 'delayed'", "due_at"),
    searchDelayed: search("eddy_delayed", "state = 'delayed'", "due_at", "due_at, seq"),
    waitingBorder: border("eddy_turns", `turn = ${WAITS}`, "key"),
    searchWaiting: search("eddy_turns", `turn = ${WAITS}`, "key", "key, seq"),
    deadBorder: border("eddy_dead", "state = 'dead'", "seq"),
    searchDead: search("eddy_dead", "state = 'dead'", "seq", "seq", WITH_ERROR),
    newestDeadBorder: border("eddy_dead", "state = 'dead'", "seq", "seq DESC"),
    searchNewestDead: search("eddy_dead", "state = 'dead'", "seq", "seq DESC", WITH_ERROR),

    lastSeq: prepare("SELECT max(seq) AS seq FROM eddy_jobs"),
    addLine: prepare(
      "INSERT INTO eddy_jobs (queue, state, id, body) VALUES (0, 'dead', 'line', '') RETURNING seq",
    ),
    moveLine: prepare(
      `UPDATE eddy_jobs INDEXED BY eddy_dead SET seq = ${NEXT_SEQ} WHERE queue = 0 AND state = 'dead' RETURNING seq`,
    ),
    clear: prepare(
      `DELETE FROM eddy_jobs WHERE seq = ? RETURNING id, dedupe_ms, key, turn, state, headers, mailbox,
        ${BYTES}`,
    ),
    waitingUpTo: select("seq", "eddy_turns", `turn = ${WAITS} AND seq <= ?`, "key, seq"),
    readyUpTo: select("seq", "eddy_ready", "state = 'ready' AND seq <= ?", "level, seq"),
    dueUpTo: select("seq", "eddy_delayed", "state = 'delayed' AND due_at <= ? AND seq <= ?", "due_at, seq"),
    delayedUpTo: select(
      "seq",
      "eddy_delayed",
      "state = 'delayed' AND due_at > ? AND seq <= ?",
      "due_at, seq",
    ),
    deadUpTo: select("seq", "eddy_dead", "state = 'dead' AND seq <= ?", "seq"),
    deadNamed: select(
      "seq",
      "eddy_dead",
      "state = 'dead' AND seq <= ? AND id IN (SELECT value FROM json_each(?))",
      "seq",
    ),
    revive: prepare(
      `UPDATE eddy_jobs SET ${APPEND}, attempts = 0, suspect = 0, error = NULL, died_at = NULL
        WHERE seq = ? RETURNING ${BYTES}, key, turn, headers`,
    ),
  };
  return { ...statements, ...driver.replacements };
}

export type Statements = ReturnType<typeof prepareStatements>;

/** Keeps some pages free for running the jobs, in case the database cannot grow. */
export function keepSpare(sql: Statements): void {
  if (sql.lastMeta.get()?.key !== "spare") sql.addSpare.run();
}

/** The numbers of the queues whose watchers have to learn what messages did. */
export interface MessageNews {
  /** These have new jobs to claim. */
  readonly ready: number[];
  /** These have held jobs that were cancelled or got a signal. */
  readonly held: Set<number>;
}

/** The statements for one queue, in one transaction. */
export class Tables {
  readonly sql: Statements;
  /** The queue's number. */
  readonly queue: number;
  /** True if a job became ready because it was its turn, so idle workers may claim it. */
  hasNews = false;
  readonly messageNews: MessageNews = { ready: [], held: new Set() };
  #name: string | undefined;
  #state: QueueState | undefined;

  /** @param row the queue's row, if it was read already. */
  constructor(sql: Statements, queue: number, row?: SqlRow) {
    this.sql = sql;
    this.queue = queue;
    this.#state = row && queueStateOf(row);
  }

  get name(): string {
    this.#name ??= String(this.sql.queueName.get(this.queue)?.name);
    return this.#name;
  }

  /** The queue's row. It is read only once. */
  get state(): QueueState {
    this.#state ??= queueStateOf(this.sql.queueState.get(this.queue));
    return this.#state;
  }

  /** Call when the row was changed. */
  reread(): void {
    this.#state = undefined;
  }
}
