/**
 * Makes a program with windows and keys' rates from a seed.
 *
 * @module
 */
import { diceOf } from "./dice.ts";
import { FAR_MS, SOON_MS } from "./generate.ts";

/** The only window that passes during a test, in its steps `elapse`. */
export const SHORT_WINDOW_MS = 400;
/** The period of the rates that let all jobs start during a test. */
export const SHORT_PERIOD_MS = 120;

const DAILY = { jobs: 1, per: 24 * FAR_MS };

export function generateTimed(seed: number) {
  const { below, oneIn, pick, some } = diceOf(seed);
  const quick = () => ({ jobs: pick(1, 1, 2), per: SHORT_PERIOD_MS });
  const dedupeWindow = [SHORT_WINDOW_MS, FAR_MS, SHORT_WINDOW_MS, 0, SHORT_WINDOW_MS][seed % 5];
  const rate = [quick(), undefined, DAILY][seed % 3];
  const rule = pick(undefined, undefined, { ordered: true }, { running: 1 + below(3) });
  const perKey = rate ? { ...rule, rate } : rule;
  const consumers = seed % 2 === 0 ? { maxJobs: 3 + below(6) } : { workers: pick(1, 2) };
  const keys = pick(["a", undefined], ["a", "b", undefined]);
  const used = [];
  let serial = 0;

  function job({ key, id } = { key: pick(...keys) }) {
    const name = `${key ?? "x"}${serial++}`;
    id ??= pick(`${key ?? "x"}-${below(2)}`, name, name, key ? undefined : name);
    if (id) used.push({ key, id });
    // Under strict order, only NATS makes a retry wait for its key's rate.
    const retries = key && rule?.ordered ? [] : [["throw"], ["throw", "throw"], ["free"]];
    const fails = oneIn(3) ? pick(...retries, ["dead"], ["postpone"]) : undefined;
    // A running job tries its own id.
    const twin = { body: { name: `${name}-twin` }, key, id };
    const makes = id && oneIn(4) ? { call: "enqueue", jobs: [twin] } : undefined;
    return { body: { name, fails, makes }, key, id };
  }

  const recent = () => used.at(-1 - below(Math.min(8, used.length || 1)));
  const byId = (call) => ({ call, id: recent()?.id ?? "unknown" });
  const enqueue = (jobs) => ({ call: "enqueue", jobs });
  const again = () => enqueue(some(1, 4, () => job(recent())));
  const limitKey = () => ({
    call: "limitKey",
    key: pick("a", "a", "b"),
    limit: pick({ rate: quick() }, { rate: DAILY }, { running: 1 }, { running: 2, rate: quick() }, undefined),
  });
  const run = { call: "run", jobs: [] };
  const elapse = dedupeWindow === SHORT_WINDOW_MS ? [{ call: "elapse" }] : [];
  const phrases = [
    () => [enqueue(some(2, 6, job))],
    () => [enqueue([{ ...job(), delay: FAR_MS }])],
    () => [{ call: "comeDue", jobs: some(1, 3, () => ({ ...job(), delay: SOON_MS })) }, run],
    () => [...elapse, again()],
    () => [...elapse, run, again()],
    () => [run, again(), ...elapse, again()],
    () => [byId("cancel"), again()],
    () => [byId("find")],
    () => [limitKey()],
    () => [limitKey(), enqueue(some(2, 4, () => job({ key: "a" }))), run],
  ];
  const steps = [enqueue(some(3, 6, job)), ...some(4, 6, () => pick(...phrases)()).flat(), run, again()];
  const concurrency = pick(1, 3, 8);
  return { isTimed: true, dedupeWindow, perKey, ...consumers, concurrency, index: oneIn(5), steps };
}
