/**
 * Brings two jobs with one id into their states, makes a call, and says what is left. Runs on every runtime.
 *
 * @module
 */
import { PermanentError, queue } from "../../../src/mod.ts";

/** The calls of the handler that have begun, and those that may go on. Both are `ID NAME`. */
const begun = new Set<string>();
const released = new Set<string>();

const tick = () => new Promise((resolve) => setTimeout(resolve, 15));

/** Returns the first value that is wanted, or the last one after ten seconds. */
async function awaited<T>(read: () => T | Promise<T>, isWanted: (value: T) => boolean): Promise<T> {
  for (const endAt = Date.now() + 10_000; ; await tick()) {
    const value = await read();
    if (isWanted(value) || Date.now() > endAt) return value;
  }
}

/** A job's body says which state it is to reach. A job that is called again keeps running. */
export const work = queue<{ name: string; state: string }>("work", { dedupeWindow: 0 }).handle(
  async (job) => {
    const { name, state } = job.body;
    const own = `${job.id} ${name}`;
    const keepsRunning = begun.has(own) || ["running", "ready", "delayed"].includes(state);
    begun.add(own);
    // A cancelled job with a key goes on, so that the next job of its key stays ready.
    const mustStop = () => job.signal.aborted && job.key === undefined;
    while (!released.has(keepsRunning ? job.id : own) && !mustStop()) await tick();
    if (keepsRunning || state === "done") return name;
    throw state === "failed" ? new PermanentError(name) : new Error(name);
  },
  {
    concurrency: 20,
    backoff: () => 3_600_000,
    keepDone: {},
    // NATS lists a cancelled job as running until a renewal has stopped its handler.
    lease: "6s",
    limits: { perKey: { ordered: true } },
    keyOptional: true,
  },
);

const LISTED = ["delayed", "ready", "running", "failed"];
const nameIn = (text) => /older|newer/.exec(JSON.stringify(text))?.[0];

export interface Cell {
  readonly older: string;
  readonly newer: string;
  readonly call: string;
  /** A change is awaited until it has this outcome. */
  readonly expected: string;
}

/** @param startWork is called when a job may have become ready. */
export async function outcomeOf(jobs, { older, newer, call, expected }: Cell, startWork = () => {}) {
  const id = `draft-${crypto.randomUUID().slice(0, 8)}`;

  async function left(): Promise<string> {
    const pages = await Promise.all(LISTED.map((state) => jobs.peek(work, { state })));
    const names = pages.flatMap((page, at) =>
      page.jobs.filter((job) => job.id === id).map(({ body }) => `${nameIn(body)} ${LISTED[at]}`),
    );
    return names.sort().reverse().join(", ") || "nothing";
  }

  async function begin(name: string, state: string, options) {
    // An ack frees the id a moment after the job is no longer listed.
    await awaited(
      () => jobs.enqueue(work, { name, state }, { id, ...options }),
      ({ duplicate }) => !duplicate,
    );
    if (state === "ready" || state === "delayed") return;
    startWork();
    await awaited(() => begun.has(`${id} ${name}`), Boolean);
    // Brokers tell the jobs apart by the millisecond of their enqueue.
    await tick();
  }

  async function end(name: string, state: string) {
    if (!["retrying", "failed", "done"].includes(state)) return;
    released.add(`${id} ${name}`);
    const listed = { retrying: `${name} delayed`, failed: `${name} failed` }[state] ?? "";
    await awaited(left, (all) => !all.includes(`${name} running`) && all.includes(listed));
  }

  async function find(): Promise<string> {
    const job = await jobs.find(work, id);
    return `${nameIn(job?.body ?? "")} ${job?.state}`;
  }

  function result(): Promise<string> {
    return jobs.result(work, id, { timeout: expected === "waits" ? 100 : "10s" }).catch((error) => {
      if (error.name === "JobFailedError") return `fails as ${nameIn(error.failure.message)}`;
      return error.name === "ResultTimeoutError" || /has not ended/.test(error.message)
        ? "waits"
        : error.name;
    });
  }

  async function change(): Promise<string> {
    const reply = await (call === "redrive" ? jobs.redrive(work, { ids: [id] }) : jobs[call](work, id));
    startWork();
    return await awaited(
      async () => `${reply?.redriven ?? reply}: ${await left()}`,
      (outcome) => outcome === expected,
    );
  }

  // Jobs can be unfinished together only with `unique`. A `ready` job waits in its key for the older one.
  const overlap = older === "running" || older === "retrying";
  const options = { unique: overlap ? "latest" : undefined, key: newer === "ready" ? id : undefined };
  try {
    await begin("older", older, options);
    if (!overlap) await end("older", older);
    await begin("newer", newer, { ...options, delay: newer === "delayed" ? "1h" : undefined });
    await end("newer", newer);
    if (overlap) await end("older", older);
    return await ({ find, result }[call] ?? change)();
  } finally {
    while (await jobs.delete(work, id));
    released.add(id);
  }
}
