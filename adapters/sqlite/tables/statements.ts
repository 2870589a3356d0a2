import type { SqlDriver, SqlRow } from "../connection/driver.ts";
import { GroupRows } from "../messages/group_rows.ts";
import { MailboxRows } from "../messages/mailbox_rows.ts";
import { type QueueRow, queueStateOf } from "../state.ts";
import { recordStatements } from "./record_table.ts";
import * as Use from "./uses.ts";

/** The column `turn` of a job that is the next one of its key. It is ready, or delayed. */
export const TURN_NEXT = 0;
/** The column `turn` of a job that waits for others of its key. */
export const TURN_WAITING = 1;
/**
 * The column `turn` of a job with a key that a lease holds. A claim adds it to the column, and a release
 * subtracts it again. For a job without a key the column is NULL, and stays NULL.
 */
export const TURN_HELD = 2;

/** The rows of the index `eddy_generated_ids`, and the block that each is in. See `admin/find.ts`. */
export const HAS_GENERATED_ID = "dedupe_ms IS NULL AND died_at IS NULL";
export const ID_BLOCK = "CASE WHEN due_at IS NULL THEN seq >> 9 ELSE -1 END";
/** Returns the part of an id that this index holds. */
export const indexedPartOf = (id: string): string => `substr(${id}, -5)`;

/**
 * All statements of the adapter, prepared once per connection. Each uses one row's key, or names its index.
 * Otherwise SQLite may scan a table that an ANALYZE once found to be small.
 *
 * A job that goes to the end of a level gets the next `seq`. A released job keeps its own. So `seq` alone is
 * the order within a state and level.
 *
 * Durable Objects replace the most frequent statements. See `buffer/mod.ts` before you change one.
 */
export function prepareStatements(driver: Use.Preparer & Pick<SqlDriver, "replacements">) {
  // Bun's SQLite (3.54) prepares many statements again whenever a bare parameter gets a new value, because
  // that might change the plan. It takes 5 µs. The plus prevents it, and has no other effect.
  const using = (uses: number) => (sql: string) => Use.preparing(driver, uses)(sql.replaceAll("?", "+?"));
  const [plain, onJobs, onLeases] = [using(Use.NOTHING_BUFFERED), using(Use.JOBS), using(Use.LEASES)];
  const [onSeen, onQueues, updateJob] = [using(Use.SEEN), using(Use.QUEUES), using(Use.JOBS | Use.UPDATES)];
  const onIndex = (index: string) => (index === "eddy_ready" ? onJobs : plain);
  const NEXT_SEQ = "(SELECT max(seq) + 1 FROM eddy_jobs)";
  // Puts a job behind the others of its level. If it has a key but no turn, it waits for others of its key.
  const APPEND = `seq = ${NEXT_SEQ},
    state = iif(key IS NULL OR turn IS NOT NULL, 'ready', 'held'),
    turn = iif(key IS NULL, NULL, iif(turn IS NULL, ${TURN_WAITING}, ${TURN_NEXT}))`;
  // Takes a new saved text, and a text to add to the old one. Either may be null.
  const TEXT = "coalesce(?, coalesce(saved, '') || ?, saved)";
  // Also takes the number of a new mailbox, or null.
  const SAVED = `saved = ${TEXT}, mailbox = coalesce(?, mailbox)`;
  const JOB = "seq, level, attempts, suspect, enqueued_at, id, headers, body, dedupe_ms, saved, key, mailbox";
  // Large bodies have pages of their own, which SQLite reads only if the column is selected. So `peek`
  // selects all other columns.
  const LOOK = `seq, state, level, attempts, enqueued_at, due_at, died_at, id, headers, error, saved, key,
    turn, retry_at, mailbox`;
  const LOOK_DONE = "n, level, attempts, enqueued_at, done_at, id, headers, saved, result, key";
  const DELAYED_AFTER = "state = 'delayed' AND (due_at, seq) > (?, ?)";
  // The texts that a search looks at, with a character in between that none of them has.
  const ID_AND_KEY = "id || char(65535) || coalesce(key, '') || char(65535)";
  const WITH_ERROR = `${ID_AND_KEY} || coalesce(error, '')`;
  // LIKE is twice as fast as lower(), but its pattern may not hold the whole text. See `wantedOf`.
  const matches = (text: string) => `${text} LIKE ? ESCAPE '\\' AND instr(lower(${text}), ?)`;
  // SQLite returns the length of a blob without reading it.
  const BYTES = `CASE typeof(body) WHEN 'blob' THEN length(body) ELSE length(CAST(body AS BLOB)) END
    + coalesce(length(CAST(saved AS BLOB)), 0)
    + iif(mailbox IS NULL, 0, (SELECT characters FROM eddy_mailboxes WHERE n = mailbox)) AS bytes`;
  const URGENT = "eddy_jobs AS j INDEXED BY eddy_urgent WHERE queue = ? AND urgent = 1";
  const RUNNING_OF_KEY = `(SELECT count(*) FROM eddy_jobs INDEXED BY eddy_turns
    WHERE queue = j.queue AND turn = ${TURN_HELD} AND key = j.key)`;
  // See `limits/key_limits.ts`.
  const HAS_KEY_LIMITS =
    "EXISTS (SELECT 1 FROM eddy_records WHERE queue = -n AND name = '') AS has_key_limits";
  // How many jobs of a key may run. Takes 1 under `ordered` or else null, and then the queue's rule.
  const MAX_OF_KEY = `coalesce(?, (SELECT json_extract(value, '$.running') FROM eddy_records
    WHERE queue = -j.queue AND name = j.key), ?)`;
  // True for a job that only the rate of its key delays.
  const IS_PACED = `turn = ${TURN_NEXT} AND state = 'delayed' AND due_at IS NOT retry_at`;
  const PACED = `SELECT seq, key, due_at FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND ${IS_PACED}`;
  const UNPACED = `state = 'delayed' AND due_at > ? AND (${IS_PACED}) IS NOT 1`;
  const select = (columns: string, index: string, where: string, order: string) =>
    onIndex(index)(
      `SELECT ${columns} FROM eddy_jobs INDEXED BY ${index} WHERE queue = ? AND ${where} ORDER BY ${order} LIMIT ?`,
    );
  const seqs = (index: string, where: string, order = "seq") => select("seq", index, where, order);
  const count = (index: string, where: string) =>
    `(SELECT count(*) FROM eddy_jobs INDEXED BY ${index} WHERE queue = n AND ${where})`;

  // A search reads an index from one place to another. This returns the place after some rows.
  const border = (index: string, where: string, place: string, order = place) =>
    onIndex(index)(
      `SELECT ${place} AS place FROM eddy_jobs INDEXED BY ${index}
        WHERE queue = ? AND ${where} AND ${place} > ? AND ${place} <= ? ORDER BY ${order} LIMIT 1 OFFSET ?`,
    );
  const search = (index: string, where: string, place: string, order: string, text = ID_AND_KEY) =>
    select(LOOK, index, `${where} AND ${place} > ? AND ${place} <= ? AND ${matches(text)}`, order);

  const statements = {
    groups: new GroupRows(plain),
    mailboxes: new MailboxRows(plain),
    addQueue: plain("INSERT INTO eddy_queues (name) VALUES (?) ON CONFLICT (name) DO NOTHING"),
    queueNumber: plain("SELECT n FROM eddy_queues WHERE name = ?"),
    queueName: plain("SELECT name FROM eddy_queues WHERE n = ?"),
    queueNames: plain("SELECT name, n FROM eddy_queues ORDER BY name"),
    queueState: onQueues(
      `SELECT paused, normal_passed, low_passed, memo, rules, recent, records, ${HAS_KEY_LIMITS}
        FROM eddy_queues WHERE n = ?`,
    ),
    // A watcher reads this often. Each entry of the two lists ends with a space and a job's id.
    watched: using(Use.JOBS | Use.LEASES | Use.QUEUES)(
      `SELECT paused, rules, recent, records, ${HAS_KEY_LIMITS}, (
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
    records: recordStatements(plain),
    setPaused: plain("UPDATE eddy_queues SET paused = ? WHERE n = ?"),
    setPassed: onQueues("UPDATE eddy_queues SET normal_passed = ?, low_passed = ? WHERE n = ?"),
    setMemo: onQueues("UPDATE eddy_queues SET memo = ? WHERE n = ?"),
    setRules: plain("UPDATE eddy_queues SET rules = ? WHERE n = ?"),
    setRecent: onQueues("UPDATE eddy_queues SET recent = ? WHERE n = ?"),

    history: onQueues("SELECT first, later FROM eddy_history WHERE queue = ?"),
    setFirstEntry: plain("INSERT OR REPLACE INTO eddy_history (first, queue) VALUES (?, ?)"),
    setLaterEntries: onQueues("UPDATE eddy_history SET later = ? WHERE queue = ?"),

    schema: plain("SELECT value FROM eddy_meta WHERE key = 'schema'"),
    // Changes nothing, but makes a transaction one that writes.
    beginToWrite: plain("DELETE FROM eddy_meta WHERE key = ''"),
    // Returns "spare" if that row exists. A search by key would read its large value each time.
    lastMeta: plain("SELECT max(key) AS key FROM eddy_meta"),
    // 64 pages of the usual size.
    addSpare: plain("INSERT INTO eddy_meta (key, value) VALUES ('spare', hex(zeroblob(131072)))"),
    dropSpare: plain("DELETE FROM eddy_meta WHERE key = 'spare'"),

    addJob: using(Use.JOBS | Use.ADDS)(
      `INSERT INTO eddy_jobs (queue, state, level, enqueued_at, due_at, id, headers, body, dedupe_ms, saved, key, turn)
        VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
    ),
    addMoved: using(Use.JOBS | Use.ADDS)(
      `INSERT INTO eddy_jobs
          (queue, state, level, enqueued_at, due_at, id, headers, body, dedupe_ms, saved, key, turn,
            attempts, error, died_at, retry_at, mailbox)
        VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)`,
    ),
    wholeJob: onJobs("SELECT * FROM eddy_jobs WHERE seq = ?"),
    putAside: updateJob(
      `UPDATE eddy_jobs SET queue = -queue WHERE seq = ? RETURNING id, dedupe_ms, key, coalesce(length(headers), 0) + ${BYTES}`,
    ),
    batch: onLeases(
      "SELECT n, id, held FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 0",
    ),
    readyOf: select(`seq, ${BYTES}`, "eddy_ready", "level = ? AND state = 'ready' AND seq > ?", "seq"),
    firstReady: seqs("eddy_ready", "level = ? AND state = 'ready'"),
    hold: using(Use.JOBS | Use.CLAIMS)(
      `UPDATE eddy_jobs INDEXED BY eddy_ready SET state = 'held', attempts = attempts + 1, turn = turn + ${TURN_HELD}
        WHERE queue = ? AND level = ? AND state = 'ready' AND seq <= ? RETURNING ${JOB}`,
    ),
    job: onJobs(`SELECT ${JOB} FROM eddy_jobs WHERE seq = ?`),
    remove: onJobs("DELETE FROM eddy_jobs WHERE seq = ?"),
    release: updateJob(
      `UPDATE eddy_jobs SET state = 'ready', attempts = attempts - 1, turn = turn - ${TURN_HELD} WHERE seq = ?`,
    ),
    takeBack: updateJob(
      `UPDATE eddy_jobs SET state = 'ready', suspect = 1, turn = turn - ${TURN_HELD} WHERE seq = ? RETURNING ${BYTES}`,
    ),
    save: updateJob("UPDATE eddy_jobs SET saved = ? WHERE seq = ?"),
    // A late copy of an older save changes nothing.
    saveNewer: updateJob("UPDATE eddy_jobs SET saved = max(coalesce(saved, ''), ?) WHERE seq = ?"),
    anyAppended: plain("SELECT max(seq) AS seq FROM eddy_appends"),
    appended: plain("SELECT text FROM eddy_appends WHERE seq = ? ORDER BY part"),
    lastAppended: plain("SELECT part, text FROM eddy_appends WHERE seq = ? ORDER BY part DESC LIMIT 1"),
    append: plain(
      `INSERT INTO eddy_appends (seq, part, text) VALUES (?, ?, ?)
        ON CONFLICT (seq, part) DO UPDATE SET text = text || excluded.text`,
    ),
    saveAppended: updateJob("UPDATE eddy_jobs SET saved = coalesce(saved, '') || ? WHERE seq = ?"),
    appendToSmall: updateJob(
      `UPDATE eddy_jobs SET saved = saved || ? WHERE length(body) + length(saved) < ? AND seq = ?
        AND seq NOT IN (SELECT seq FROM eddy_appends) RETURNING seq`,
    ),
    forgetAppended: plain("DELETE FROM eddy_appends WHERE seq = ?"),
    mailboxOf: onJobs("SELECT id, mailbox FROM eddy_jobs WHERE seq = ?"),
    setMailbox: updateJob("UPDATE eddy_jobs SET mailbox = ? WHERE seq = ?"),
    retryNow: updateJob(
      `UPDATE eddy_jobs SET ${APPEND}, suspect = 0, attempts = attempts - ?, error = ?, ${SAVED} WHERE seq = ?`,
    ),
    retryLater: updateJob(
      `UPDATE eddy_jobs SET seq = ${NEXT_SEQ}, state = 'delayed', turn = turn - ${TURN_HELD}, suspect = 0,
        attempts = attempts - ?, error = ?, due_at = ?, retry_at = ?, ${SAVED} WHERE seq = ?`,
    ),
    bury: updateJob(
      `UPDATE eddy_jobs SET seq = ${NEXT_SEQ}, state = 'dead', turn = NULL, error = ?, died_at = ?,
        attempts = coalesce(?, attempts) WHERE seq = ?`,
    ),
    dueRows: seqs("eddy_delayed", "state = 'delayed' AND due_at <= ?", "due_at, seq"),
    becomeReady: updateJob(
      `UPDATE eddy_jobs SET ${APPEND}, due_at = NULL, retry_at = NULL WHERE seq = ?
        RETURNING ${BYTES}, key, turn`,
    ),
    nextDue: plain(
      "SELECT due_at, seq FROM eddy_jobs INDEXED BY eddy_delayed WHERE queue = ? AND state = 'delayed' ORDER BY due_at, seq LIMIT 1",
    ),
    anyReady: onJobs(
      "SELECT 1 FROM eddy_jobs INDEXED BY eddy_ready WHERE queue = ? AND state = 'ready' LIMIT 1",
    ),

    // The queue and the key are given twice.
    lineOfKey: plain(
      `SELECT
        EXISTS (SELECT 1 FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND turn = ${TURN_NEXT} AND key = ?) AS has_next,
        (SELECT seq FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND turn = ${TURN_WAITING} AND key = ?
          ORDER BY seq LIMIT 1) AS first`,
    ),
    runningOfKey: plain(
      `SELECT count(*) AS n FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND turn = ${TURN_HELD} AND key = ?`,
    ),
    nextKey: plain(
      `SELECT key FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND turn = ${TURN_WAITING} AND key > ?
        ORDER BY key LIMIT 1`,
    ),
    call: updateJob(
      `UPDATE eddy_jobs SET seq = ${NEXT_SEQ}, state = ?, due_at = ?, turn = ${TURN_NEXT} WHERE seq = ?`,
    ),
    paced: plain(PACED),
    pacedOfKey: plain(`${PACED} AND key = ?`),
    keyLimits: plain("SELECT name, value FROM eddy_records WHERE queue = ? AND name > ''"),
    countKeyLimits: plain("SELECT count(*) AS n FROM eddy_records WHERE queue = ? AND name > ''"),
    setDue: updateJob("UPDATE eddy_jobs SET due_at = ? WHERE seq = ?"),
    endTurn: updateJob("UPDATE eddy_jobs SET turn = NULL WHERE seq = ?"),

    setUrgent: updateJob("UPDATE eddy_jobs SET urgent = ? WHERE seq = ?"),
    anyUrgent: plain(`SELECT 1 FROM ${URGENT} AND state > 'dead' LIMIT 1`),
    urgentInTurn: plain(
      `SELECT seq FROM ${URGENT} AND state IN ('ready', 'delayed') AND ${RUNNING_OF_KEY} < ${MAX_OF_KEY}
        AND (state = 'ready' OR turn = ${TURN_NEXT} AND due_at IS NOT retry_at) LIMIT 1`,
    ),
    urgentInLine: plain(
      `SELECT seq FROM ${URGENT} AND state = 'held' AND turn = ${TURN_WAITING}
        AND ${RUNNING_OF_KEY} < ${MAX_OF_KEY} LIMIT 1`,
    ),
    urgentDue: plain(`SELECT min(due_at) AS due_at FROM ${URGENT} AND state = 'delayed'`),
    overtaken: plain(
      `SELECT seq FROM eddy_jobs INDEXED BY eddy_turns WHERE queue = ? AND turn = ${TURN_NEXT} AND state = 'ready'
        AND key IN (SELECT key FROM ${URGENT} AND state = 'held' AND turn = ${TURN_HELD}
          AND ${RUNNING_OF_KEY} >= ${MAX_OF_KEY})`,
    ),
    holdUrgent: updateJob(
      `UPDATE eddy_jobs SET state = 'held', attempts = attempts + 1, due_at = NULL,
        turn = iif(key IS NULL, NULL, ${TURN_HELD}) WHERE seq = ? RETURNING ${JOB}`,
    ),

    lease: onLeases(`SELECT n, ended, held, stopping, signalled,
        (SELECT max(seq) FROM eddy_appends) AS any_appended FROM eddy_leases WHERE queue = ? AND id = ?`),
    leaseId: onLeases("SELECT id FROM eddy_leases WHERE n = ?"),
    addLease: onLeases("INSERT INTO eddy_leases (queue, id, ended, until, held) VALUES (?, ?, ?, ?, ?)"),
    setHeld: onLeases("UPDATE eddy_leases SET held = ? WHERE n = ?"),
    endLease: onLeases("UPDATE eddy_leases SET ended = 1, until = ?, held = ? WHERE n = ?"),
    extendLease: onLeases(
      "UPDATE eddy_leases SET until = ? WHERE queue = ? AND id = ? AND ended = 0 RETURNING cancelled",
    ),
    runOut: onLeases(
      `SELECT n, until, held, stopping FROM eddy_leases INDEXED BY eddy_lease_ends
        WHERE queue = ? AND ended = 0 AND until <= ? ORDER BY until LIMIT ?`,
    ),
    nextEnd: onLeases(
      "SELECT until FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 0 ORDER BY until LIMIT 1",
    ),
    oldLeases: onLeases(
      "SELECT n FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 1 AND until <= ? LIMIT ?",
    ),
    forgetLease: onLeases("DELETE FROM eddy_leases WHERE n = ?"),
    setStopping: onLeases("UPDATE eddy_leases SET stopping = ?, cancelled = ? WHERE n = ?"),
    // Searches `held` for a `seq` as text. 12 also matches 123, but an extra mark does no harm.
    markSignalled: onLeases(
      `UPDATE eddy_leases INDEXED BY eddy_lease_ends SET signalled = 1
        WHERE queue = ? AND ended = 0 AND signalled IS NULL AND instr(held, ?)`,
    ),
    // Also drops the job from all indexes of ids.
    markCancelled: updateJob(
      `UPDATE eddy_jobs SET died_at = ?, dedupe_ms = NULL, headers = '', body = '', saved = NULL,
        mailbox = NULL WHERE seq = ?`,
    ),
    heldLists: onLeases(
      "SELECT n, id, held, stopping FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 0",
    ),

    seen: onSeen("SELECT until, answer FROM eddy_seen WHERE queue = ? AND kind = ? AND key = ?"),
    see: onSeen("INSERT OR REPLACE INTO eddy_seen (queue, kind, key, until, answer) VALUES (?, ?, ?, ?, ?)"),
    keepId: onSeen(
      "INSERT OR REPLACE INTO eddy_seen (queue, kind, key, until, answer) VALUES (?, 'job', ?, ?, ?)",
    ),
    oldSeen: onSeen(
      "SELECT queue, kind, key FROM eddy_seen INDEXED BY eddy_seen_ends WHERE until <= ? LIMIT ?",
    ),
    forgetSeen: onSeen("DELETE FROM eddy_seen WHERE queue = ? AND kind = ? AND key = ?"),

    // A job that is unique only while it waits does not hold its id when it runs.
    holdersOfId: onJobs(
      `SELECT seq, dedupe_ms >= 0 AS lasts, key FROM eddy_jobs INDEXED BY eddy_ids
        WHERE queue = ? AND id = ? AND dedupe_ms IS NOT NULL AND state <> 'dead'
          AND (dedupe_ms >= 0 OR state <> 'held' OR turn = ${TURN_WAITING})`,
    ),
    heldId: onJobs("SELECT id, dedupe_ms, key FROM eddy_jobs WHERE seq = ?"),

    deadWithId: plain(
      "SELECT seq FROM eddy_jobs INDEXED BY eddy_dead_ids WHERE queue = ? AND id = ? AND state = 'dead' ORDER BY seq LIMIT 1",
    ),
    lastDeadWithId: plain(
      "SELECT seq FROM eddy_jobs INDEXED BY eddy_dead_ids WHERE queue = ? AND id = ? AND state = 'dead' ORDER BY seq DESC LIMIT 1",
    ),
    withChosenId: onJobs(
      "SELECT seq FROM eddy_jobs INDEXED BY eddy_ids WHERE queue = ? AND id = ? AND dedupe_ms IS NOT NULL",
    ),
    // Looks in each `ID_BLOCK`.
    withGeneratedId: onJobs(
      `WITH RECURSIVE blocks (n, wanted, block) AS (
          SELECT ?, ?, -1 UNION ALL SELECT n, wanted, (
            SELECT min(${ID_BLOCK}) FROM eddy_jobs INDEXED BY eddy_generated_ids
            WHERE queue = n AND ${ID_BLOCK} > block AND ${HAS_GENERATED_ID}
          ) FROM blocks WHERE block IS NOT NULL
        ) SELECT seq FROM blocks CROSS JOIN eddy_jobs INDEXED BY eddy_generated_ids
        WHERE queue = n AND ${ID_BLOCK} = block AND ${indexedPartOf("id")} = ${indexedPartOf("wanted")}
          AND +id = wanted AND ${HAS_GENERATED_ID}`,
    ),

    keepDone: onJobs(
      `INSERT OR REPLACE INTO eddy_done
          (queue, place, until, done_at, level, attempts, enqueued_at, id, headers, saved, result, body, key,
            known_until)
        SELECT queue, (SELECT coalesce(max(place), 0) + 1 FROM eddy_done WHERE queue = eddy_jobs.queue),
          ?, ?, level, attempts, enqueued_at, id, headers, ${TEXT}, ?, body, key, ?
        FROM eddy_jobs WHERE seq = ? RETURNING place`,
    ),
    trimDone: plain(
      `DELETE FROM eddy_done WHERE (place <= ? OR until <= ?) AND n IN (
        SELECT n FROM eddy_done INDEXED BY eddy_done_places WHERE queue = ? ORDER BY place LIMIT ?
      ) RETURNING id, known_until`,
    ),
    doneJob: plain(`SELECT ${LOOK_DONE} FROM eddy_done WHERE queue = ? AND id = ? AND until > ?`),
    forgetDone: plain("DELETE FROM eddy_done WHERE queue = ? AND id = ?"),
    doneBody: plain("SELECT body FROM eddy_done WHERE n = ?"),
    doneBodyStart: plain("SELECT substr(body, 1, ?) AS body FROM eddy_done WHERE n = ?"),
    peekDone: plain(
      `SELECT ${LOOK_DONE} FROM eddy_done INDEXED BY eddy_done_places WHERE queue = ? AND until > ?
        AND ${matches(ID_AND_KEY)} ORDER BY place DESC LIMIT ?`,
    ),
    countDone: plain(
      `SELECT count(CASE WHEN until > ? THEN 1 END) AS count, max(place) AS last
        FROM eddy_done INDEXED BY eddy_done_places WHERE queue = ?`,
    ),
    doneUpTo: plain(
      "SELECT n AS seq FROM eddy_done INDEXED BY eddy_done_places WHERE queue = ? AND place <= ? ORDER BY place LIMIT ?",
    ),
    expiredDone: plain(
      "SELECT n AS seq FROM eddy_done INDEXED BY eddy_done_places WHERE queue = ? AND until <= ? LIMIT ?",
    ),
    clearDone: plain(
      "DELETE FROM eddy_done WHERE n = ? RETURNING id, known_until, length(CAST(body AS BLOB)) AS bytes",
    ),

    counts: onJobs(
      `SELECT ${count("eddy_ready", "state = 'ready'")} AS ready,
        ${count("eddy_delayed", "state = 'delayed'")} AS delayed,
        ${count("eddy_turns", `turn = ${TURN_WAITING}`)} AS waiting,
        ${count("eddy_dead", "state = 'dead'")} AS dead
      FROM eddy_queues WHERE n = ?`,
    ),
    countDue: plain(
      `SELECT count(*) AS jobs FROM eddy_jobs INDEXED BY eddy_delayed
        WHERE queue = ? AND state = 'delayed' AND due_at <= ?`,
    ),
    nextReady: select("seq, level", "eddy_ready", "state = 'ready'", "level, seq"),
    held: onLeases(
      `SELECT total(json_array_length(held)) AS jobs, total(json_array_length(stopping)) AS stopping
        FROM eddy_leases INDEXED BY eddy_lease_ends WHERE queue = ? AND ended = 0`,
    ),
    look: onJobs(`SELECT ${LOOK} FROM eddy_jobs WHERE seq = ?`),
    // A cancelled job whose handler may still run has `died_at` too.
    shownBytes: onJobs(
      `SELECT ${BYTES} FROM eddy_jobs WHERE seq = ? AND queue = ? AND (state = 'dead' OR died_at IS NULL)`,
    ),
    body: onJobs("SELECT body FROM eddy_jobs WHERE seq = ?"),
    bodyStart: onJobs("SELECT substr(body, 1, ?) AS body FROM eddy_jobs WHERE seq = ?"),
    peekReady: select(LOOK, "eddy_ready", "level = ? AND state = 'ready'", "seq"),
    // Only `seq`, because SQLite sorts all waiting jobs.
    firstWaiting: seqs("eddy_turns", `turn = ${TURN_WAITING} AND seq > ?`),
    peekDue: select(LOOK, "eddy_delayed", "level = ? AND state = 'delayed' AND due_at <= ?", "due_at, seq"),
    peekDelayed: select(LOOK, "eddy_delayed", "state = 'delayed' AND due_at > ?", "due_at, seq"),
    peekUnpaced: select(LOOK, "eddy_delayed", UNPACED, "due_at, seq"),
    peekDead: select(LOOK, "eddy_dead", "state = 'dead'", "seq"),
    lastReady: select("seq, id", "eddy_ready", "level = ? AND state = 'ready'", "seq DESC"),
    pageReady: select(LOOK, "eddy_ready", "level = ? AND state = 'ready' AND seq > ?", "seq"),
    pageDue: select(LOOK, "eddy_delayed", `level = ? AND due_at <= ? AND ${DELAYED_AFTER}`, "due_at, seq"),
    pageDelayed: select(LOOK, "eddy_delayed", DELAYED_AFTER, "due_at, seq"),
    pageDead: select(LOOK, "eddy_dead", "state = 'dead' AND seq > ?", "seq"),
    pageDone: plain(
      `SELECT ${LOOK_DONE}, place FROM eddy_done INDEXED BY eddy_done_places
        WHERE queue = ? AND until > ? AND place < ? ORDER BY place DESC LIMIT ?`,
    ),
    readyBorder: border("eddy_ready", "level = ? AND state = 'ready'", "seq"),
    searchReady: search("eddy_ready", "level = ? AND state = 'ready'", "seq", "seq"),
    delayedBorder: border("eddy_delayed", "state = 'delayed'", "due_at"),
    searchDelayed: search("eddy_delayed", "state = 'delayed'", "due_at", "due_at, seq"),
    waitingBorder: border("eddy_turns", `turn = ${TURN_WAITING}`, "key"),
    searchWaiting: search("eddy_turns", `turn = ${TURN_WAITING}`, "key", "key, seq"),
    deadBorder: border("eddy_dead", "state = 'dead'", "seq"),
    searchDead: search("eddy_dead", "state = 'dead'", "seq", "seq", WITH_ERROR),
    newestDeadBorder: border("eddy_dead", "state = 'dead'", "seq", "seq DESC"),
    searchNewestDead: search("eddy_dead", "state = 'dead'", "seq", "seq DESC", WITH_ERROR),

    lastSeq: onJobs("SELECT max(seq) AS seq FROM eddy_jobs"),
    addLine: using(Use.JOBS | Use.RECOUNTS)(
      "INSERT INTO eddy_jobs (queue, state, id, body) VALUES (0, 'dead', 'line', '') RETURNING seq",
    ),
    moveLine: using(Use.JOBS | Use.RECOUNTS)(
      `UPDATE eddy_jobs INDEXED BY eddy_dead SET seq = ${NEXT_SEQ} WHERE queue = 0 AND state = 'dead' RETURNING seq`,
    ),
    clear: using(Use.JOBS | Use.DELETES)(
      `DELETE FROM eddy_jobs WHERE seq = ? RETURNING id, dedupe_ms, key, turn, state, headers, mailbox,
        ${BYTES}`,
    ),
    waitingUpTo: seqs("eddy_turns", `turn = ${TURN_WAITING} AND seq <= ?`, "key, seq"),
    readyUpTo: seqs("eddy_ready", "state = 'ready' AND seq <= ?", "level, seq"),
    dueUpTo: seqs("eddy_delayed", "state = 'delayed' AND due_at <= ? AND seq <= ?", "due_at, seq"),
    pacedUpTo: seqs("eddy_turns", `${IS_PACED} AND seq <= ?`, "key, seq"),
    delayedUpTo: seqs("eddy_delayed", `${UNPACED} AND seq <= ?`, "due_at, seq"),
    deadUpTo: seqs("eddy_dead", "state = 'dead' AND seq <= ?"),
    deadNamed: seqs(
      "eddy_dead_ids",
      "state = 'dead' AND seq <= ? AND id IN (SELECT value FROM json_each(?))",
    ),
    revive: updateJob(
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
  #state: QueueRow | undefined;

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
  get state(): QueueRow {
    this.#state ??= queueStateOf(this.sql.queueState.get(this.queue));
    return this.#state;
  }

  /** Call when the row was changed. */
  reread(): void {
    this.#state = undefined;
  }
}
