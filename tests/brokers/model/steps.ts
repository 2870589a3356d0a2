/**
 * Generates random calls to a queue.
 *
 * @module
 */
import * as fc from "fast-check";
import type {
  ClearedState,
  JobState,
  KeyLimit,
  NewJob,
  QueueRules,
  RefAction,
  Save,
  Verdict,
} from "../../../src/broker.ts";

/** `over` chooses a connection. Leases, deliveries and jobs are counted back from the newest one. */
export type Step =
  | { do: "enqueue"; jobs: NewJob[] }
  | { do: "claim"; over: number; max: number; maxBytes: number | undefined }
  | { do: "claimAgain"; lease: number }
  | { do: "settle"; over: number; settle: Choice[] }
  | { do: "settleLease"; lease: number; verdict: Verdict | Save; isGroup: boolean }
  | { do: "renew" | "abandon"; over: number; leases: number[] }
  | { do: "exchange"; over: number; settle: Choice[]; renew: number[]; max: number; memo: string | undefined }
  | { do: "open"; rules: QueueRules | undefined }
  | { do: "limitKey"; key: string; limit: KeyLimit | undefined }
  | { do: "pass"; ms: number }
  | { do: "peek"; state: JobState; limit: number; search: string; newestFirst: boolean }
  | { do: "clear"; states: ClearedState[] }
  | { do: "redrive"; ids: string[] | undefined; limit: number }
  | { do: "find"; job: number; states: JobState[] }
  | { do: "cancel" | "runNow"; job: number }
  | { do: "findRefs"; jobs: number[] }
  | { do: "changeRefs"; over: number; action: RefAction; jobs: number[] }
  | { do: "pause"; forMs: number | undefined }
  | { do: "enqueueAgain" | "resume" | "sizes" };

export interface Choice {
  delivery: number;
  verdict: Verdict | Save;
}

export const STATES: JobState[] = ["ready", "delayed", "held", "dead", "done"];
/** An id is used either always with `unique` or never. */
const UNIQUE_IDS = ["d", "e", "f"];
const IDS = ["a", "b", "c", ...UNIQUE_IDS];

const few = fc.nat({ max: 4 });
const saved = fc.constantFrom(undefined, undefined, "1", '2\n|\t"');
/** Multiples of 50 make things end at the same moment. */
const ms = fc.oneof(fc.constantFrom(50, 100, 200), fc.integer({ min: 1, max: 350 }));

export function jobs(keys: (string | undefined)[]): fc.Arbitrary<NewJob> {
  return fc
    .record({
      id: fc.constantFrom(...IDS),
      // Only ASCII, because the memory broker counts characters for `maxBytes`.
      body: fc.constantFrom("", "\u0000", "a|b\nc"),
      headers: fc.constantFrom({}, { kind: "x" }),
      priority: fc.constantFrom("normal", "normal", "high", "low"),
      delayMs: fc.oneof({ weight: 3, arbitrary: fc.constant(0) }, ms),
      dedupe: fc.boolean(),
      unique: fc.constantFrom("untilStarted", "latest"),
      key: fc.constantFrom(...keys),
      saved,
    })
    .map((job) => ({ ...job, unique: job.dedupe && UNIQUE_IDS.includes(job.id) ? job.unique : undefined }));
}

function verdicts(job: fc.Arbitrary<NewJob>, windowMs: number): fc.Arbitrary<Verdict | Save> {
  const keep = fc.record({
    forMs: fc.constant(windowMs),
    most: fc.constant(5),
    result: fc.constantFrom(undefined, '{\n"ß": "\\t|"}'),
  });
  // The queue's name is filled in later.
  const enqueue = job.map((one) => [{ queue: "", job: one, dedupeWindowMs: windowMs }]);
  const delayMs = fc.oneof(fc.constant(0), ms);
  return fc.oneof(
    fc.record({ kind: fc.constant("ack") }),
    fc.record({ kind: fc.constant("ack"), keep, saved }),
    fc.record({ kind: fc.constant("ack"), enqueue }),
    fc.record({ kind: fc.constant("release"), saved }),
    fc.record({ kind: fc.constant("retry"), delayMs, saved }),
    fc.record({ kind: fc.constant("retry"), delayMs, error: fc.constant("again"), isFree: fc.boolean() }),
    fc.record({ kind: fc.constant("dead"), error: fc.constantFrom("", 'no\n"more" ß'), saved }),
    fc.record({ kind: fc.constant("save"), saved: fc.constantFrom("0", "333") }),
    // It sorts before all plain saves, so that it does not matter which text they are compared with.
    fc.constant({ kind: "save", saved: "+\n|", isAppended: true } as const),
  );
}

/** Returns any step, and common ones more often. Ids and finished jobs are kept for `windowMs`. */
export function steps(job: fc.Arbitrary<NewJob>, rules: QueueRules[], windowMs: number): fc.Arbitrary<Step> {
  const step = (weight: number, name: Step["do"], fields: Record<string, fc.Arbitrary<unknown>> = {}) => ({
    weight,
    arbitrary: fc.record({ do: fc.constant(name), ...fields }) as fc.Arbitrary<Step>,
  });
  const maybe = <T>(value: fc.Arbitrary<T>) => fc.oneof(fc.constant(undefined), value);
  const verdict = verdicts(job, windowMs);
  // An engine may add follow-ups after the other verdicts, so they travel alone.
  const settle = fc
    .array(fc.record({ delivery: fc.nat({ max: 12 }), verdict }), { maxLength: 6 })
    .map((all) => {
      const first = all.find((one) => "enqueue" in one.verdict);
      return first === undefined ? all : [first];
    });
  const leases = fc.array(few, { maxLength: 3 });
  const which = fc.nat({ max: 20 });
  const some = fc.uniqueArray(which, { maxLength: 6 });
  const over = fc.nat({ max: 1 });
  return fc.oneof(
    step(7, "enqueue", { jobs: fc.array(job, { maxLength: 12 }) }),
    step(1, "enqueueAgain"),
    step(5, "claim", {
      over,
      max: fc.integer({ min: 1, max: 9 }),
      maxBytes: maybe(fc.integer({ min: 1, max: 40 })),
    }),
    step(1, "claimAgain", { lease: few }),
    step(4, "settle", { over, settle }),
    step(3, "settleLease", { lease: few, verdict, isGroup: fc.boolean() }),
    step(1, "renew", { over, leases }),
    step(1, "abandon", { over, leases }),
    step(4, "exchange", {
      over,
      settle,
      renew: leases,
      max: fc.nat({ max: 9 }),
      memo: maybe(fc.constantFrom("a", "| b")),
    }),
    step(1, "open", { rules: fc.constantFrom(undefined, ...rules) }),
    step(5, "pass", { ms }),
    step(4, "sizes"),
    step(3, "peek", {
      state: fc.constantFrom(...STATES),
      limit: which,
      search: fc.constantFrom("", "", "A", "-1", "X", 'O\n"M', "_"),
      newestFirst: fc.boolean(),
    }),
    step(1, "clear", { states: fc.subarray(["ready", "delayed", "dead", "done"]) }),
    step(2, "redrive", { ids: maybe(fc.subarray(IDS)), limit: few }),
    step(2, "find", { job: which, states: fc.oneof(fc.constant(STATES), fc.subarray(STATES)) }),
    step(2, "cancel", { job: which }),
    step(2, "runNow", { job: which }),
    step(1, "findRefs", { jobs: some }),
    step(3, "changeRefs", { over, action: fc.constantFrom("delete", "run"), jobs: some }),
    step(1, "pause", { forMs: maybe(ms) }),
    step(2, "resume"),
  );
}
