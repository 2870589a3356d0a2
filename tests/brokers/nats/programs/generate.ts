/**
 * Makes a program from a seed. A program is plain data, and its outcome does not depend on timing.
 *
 * @module
 */
import { diceOf } from "./dice.ts";

/** A delay that does not end during a test, and one that does. */
export const FAR_MS = 3_600_000;
export const SOON_MS = 5;

/** The key of the jobs that are enqueued while others run. */
export const LIVE_KEY = "live";

/** An id belongs to one key, and always has the same `unique`. */
const UNIQUE = [undefined, "latest", "untilStarted"];

export function generate(seed: number) {
  const { below, oneIn, pick, some } = diceOf(seed);

  // Any eight seeds in a row have each rule in drains and in workers.
  const perKey = [{ ordered: true }, undefined, { ordered: true }, { running: 1 + below(3) }][seed % 4];
  const consumers = seed % 8 < 4 ? { maxJobs: 3 + below(6) } : { workers: pick(1, 1, 2) };
  const keys = pick(["a"], ["a", "b"], ["a", "b", undefined], ["a", "b", "c", undefined]);
  const [index, hasPriorities] = [oneIn(3), oneIn(2)];
  const ids = [];
  let serial = 0;

  function plainJob(key, body = {}) {
    const priority = hasPriorities ? pick("high", "low", undefined, undefined) : undefined;
    return { body: { name: `${key ?? "x"}${serial++}`, ...body }, key, priority };
  }

  function withId(job) {
    const id = oneIn(2) ? `${job.key ?? "x"}-${below(3)}` : job.body.name;
    const unique = UNIQUE[Number(id.at(-1)) % 3];
    ids.push({ id, key: job.key });
    return { ...job, id, unique };
  }

  function recentId(among = ids) {
    return among.at(-1 - pick(0, below(4), below(12)))?.id ?? "unknown";
  }

  /** Only strict order decides what a handler finds, and only in its own key. */
  function callInHandler(key) {
    const call = pick("enqueue", "followUp");
    if (!(key && perKey?.ordered))
      return { call, jobs: [{ ...plainJob(key), delay: pick(undefined, SOON_MS) }] };
    if (oneIn(4)) return { call: "cancel", id: recentId(ids.filter((one) => one.key === key)) };
    return { call, jobs: some(1, 2, () => (oneIn(2) ? withId(plainJob(key)) : plainJob(key))) };
  }

  /** A job's `fails` says how its first calls end. */
  function job(key = pick(...keys), fails = undefined) {
    if (oneIn(5)) fails ??= pick(["throw"], ["throw", "throw"], ["free"], ["dead"], ["postpone"]);
    const made = plainJob(key, { fails, makes: oneIn(5) ? callInHandler(key) : undefined });
    return oneIn(2) ? withId(made) : made;
  }

  /**
   * Strict order must also hold for more due jobs than NATS moves at once. A new job may pass those, so the
   * earlier jobs, whose handlers could enqueue one, run first.
   */
  function crowd() {
    const isLarge = oneIn(20) && perKey?.ordered;
    const least = isLarge ? 270 : 16;
    const jobs = [...some(least, least + 4, () => plainJob("a")), job("small")];
    return [...(isLarge ? [{ call: "run", jobs: [] }] : []), comeDue(jobs), run()];
  }

  const enqueue = (jobs) => ({ call: "enqueue", jobs });
  const comeDue = (jobs) => ({ call: "comeDue", jobs: jobs.map((one) => ({ ...one, delay: SOON_MS })) });
  const cancel = () => ({ call: "cancel", id: recentId() });
  const run = () => ({ call: "run", jobs: oneIn(3) ? some(1, 4, () => plainJob(LIVE_KEY)) : [] });
  const redrive = () =>
    pick({ call: "redrive" }, { call: "redrive", ids: [recentId()] }, { call: "redriveKey", key: "a" });
  const phrases = [
    () => [enqueue(some(1, 6, job))],
    () => some(1, 4, () => enqueue([job()])),
    () => [enqueue([...some(2, 5, () => job("a")), withId(plainJob("a"))]), cancel()],
    () => [enqueue(some(1, 3, () => ({ ...withId(plainJob(pick(...keys))), delay: FAR_MS })))],
    () => [comeDue(some(2, 8, job))],
    crowd,
    () => [enqueue(some(3, 6, () => job(pick("a", ...keys), ["dead"]))), run(), { call: "redrive" }],
    () => [cancel()],
    () => [{ call: "cancelKey", key: pick("a", "b") }],
    () => [{ call: "runNow", id: recentId() }],
    () => [redrive()],
    () => [run()],
  ];
  const steps = [enqueue(some(1, 4, job)), ...some(4, 7, () => pick(...phrases)()).flat(), run()];
  return { perKey, ...consumers, concurrency: pick(1, 1, 3, 8), index, hasPriorities, steps };
}
