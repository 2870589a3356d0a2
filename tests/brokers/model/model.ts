/**
 * Compares an engine with the memory broker: random calls on the same clock must return the same. The engines
 * share little code, so a difference is a fault in one of them, unless `src/broker.ts` permits it.
 *
 * @module
 */
import { deepStrictEqual } from "node:assert";
import * as fc from "fast-check";
import { MemoryBroker } from "../../../adapters/memory.ts";
import type { KeyLimit, NewJob, QueueRules } from "../../../src/broker.ts";
import type { Engine } from "./engines.ts";
import { Side } from "./side.ts";
import { type Choice, jobs, STATES, type Step, steps } from "./steps.ts";

interface Scenario {
  readonly name: string;
  readonly job: fc.Arbitrary<NewJob>;
  readonly rules: QueueRules[];
  readonly isOrderExact: boolean;
  /** The limits that single keys get. */
  readonly limits?: (KeyLimit | undefined)[];
  readonly adapt?: (step: Step) => Step[];
}

const QUEUE_RULES = [
  {},
  {},
  { running: 4 },
  { rate: { jobs: 9, perMs: 400 } },
  { running: 6, rate: { jobs: 5, perMs: 200 } },
];
const KEY_RULES = [{}, { perKey: { running: 2 } }, { perKey: { ordered: true } }];
const PACE = { jobs: 1, perMs: 150 };
const KEY_RATES = [{ perKey: { rate: PACE } }, { perKey: { running: 2, rate: PACE } }];
const keyed = jobs([undefined, "x", "y", "z"]);

export const SCENARIOS: Scenario[] = [
  { name: "jobs without keys", job: jobs([undefined]), rules: QUEUE_RULES, isOrderExact: true },
  { name: "the jobs of each key", job: keyed, rules: [...KEY_RULES, ...KEY_RATES], isOrderExact: false },
  {
    name: "limits of single keys",
    job: jobs([undefined, "x", "x", "y"]),
    rules: KEY_RULES,
    limits: [undefined, { running: 1 }, { running: 2 }, { running: 5 }],
    isOrderExact: false,
  },
  {
    name: "turns between keys",
    adapt: oneTurnAtATime,
    job: keyed.map((job) => ({
      ...job,
      priority: job.key ? "normal" : job.priority,
      unique: job.unique && "untilStarted",
    })),
    rules: [...KEY_RULES, ...QUEUE_RULES, { running: 5, perKey: { running: 2 } }],
    isOrderExact: true,
  },
];

/** Splits or drops steps that give a key its turn and make other jobs ready, because their order is open. */
function oneTurnAtATime(step: Step): Step[] {
  const plain = (choices: Choice[]) => choices.filter(({ verdict }) => !("enqueue" in verdict));
  switch (step.do) {
    case "settle":
      return plain(step.settle).map((one) => ({ ...step, settle: [one] }));
    case "exchange":
      return [{ ...step, settle: plain(step.settle).slice(0, 1) }];
    case "redrive":
      return [{ ...step, limit: 1 }];
    case "changeRefs":
      return [{ ...step, jobs: step.jobs.slice(0, 1) }];
    case "settleLease":
    case "open":
      return [];
    default:
      return [step];
  }
}

/** Shows everything that a sequence has left in the queue. */
const LAST_STEPS: Step[] = [
  { do: "sizes" },
  ...STATES.map((state): Step => ({ do: "peek", state, limit: 1000, search: "", newestFirst: false })),
];

const windowMsOf = (engine: Engine) => (engine.expiresInRealTime ? 3_600_000 : 500);

export function sequences(
  { job, rules, limits, adapt = (one) => [one] }: Scenario,
  engine: Engine,
): fc.Arbitrary<Step[]> {
  const usual = steps(job, rules, windowMsOf(engine)).map((one) =>
    one.do === "claim" && engine.countsStoredBytes ? { ...one, maxBytes: undefined } : one,
  );
  const limit = (all: (KeyLimit | undefined)[]) =>
    fc.record({
      do: fc.constant("limitKey"),
      key: fc.constantFrom("x", "y"),
      limit: fc.constantFrom(...all),
    });
  const step = limits ? fc.oneof({ weight: 6, arbitrary: usual }, limit(limits)) : usual;
  return fc
    .tuple(fc.constantFrom(...rules), fc.array(step, { maxLength: 80, size: "max" }))
    .map(([first, rest]) =>
      withRestedKeys([{ do: "open", rules: first }, ...rest.flatMap(adapt), ...LAST_STEPS]),
    );
}

/** Lets time pass before a removed key rate returns, because an engine may or may not remember its waits. */
function withRestedKeys(sequence: Step[]): Step[] {
  let rate: "never" | "set" | "removed" = "never";
  return sequence.flatMap((step): Step[] => {
    if (step.do !== "open" || step.rules === undefined) return [step];
    const before = rate;
    if (step.rules.perKey?.rate !== undefined) rate = "set";
    else if (rate === "set") rate = "removed";
    return before === "removed" && rate === "set" ? [{ do: "pass", ms: 10 * PACE.perMs }, step] : [step];
  });
}

/** Returns a result with bodies as texts, and without the texts of tokens and refs, which are opaque. */
function comparable(result: unknown): unknown {
  if (Array.isArray(result)) return result.map(comparable);
  if (typeof result !== "object" || result === null) return result;
  const entries = Object.entries(result).filter(([key, value]) => key !== "token" && value !== undefined);
  return Object.fromEntries(
    entries.map(([key, value]) => {
      // The contract gives a renewal's ids no order.
      if (key === "cancelled") return [key, value.toSorted()];
      if (key === "ref") return [key, typeof value];
      return [key, key === "body" ? Buffer.from(value).toString() : comparable(value)];
    }),
  );
}

let serial = 0;

/** Runs a sequence on both sides, and throws at the first difference. Returns the last result. */
export async function compare(engine: Engine, sequence: Step[], isOrderExact: boolean): Promise<unknown> {
  serial += 1;
  let nowMs = 1_700_000_000_000;
  await engine.setClock(nowMs);
  const options = { name: `model-${serial}`, dedupeWindowMs: windowMsOf(engine), isOrderExact };
  const memory = new MemoryBroker({ now: () => nowMs });
  const brokers = [engine.connect(), engine.connect()];
  const model = new Side([memory, memory.connect()], options);
  const real = new Side(brokers, options);
  let result: unknown;
  try {
    for (const [at, step] of sequence.entries()) {
      if (step.do === "pass") {
        nowMs += step.ms;
        await engine.setClock(nowMs);
        continue;
      }
      if ("job" in step && (await model.isAmbiguous(step.job))) continue;
      const expected = comparable(await model.run(step));
      result = comparable(await real.run(step));
      deepStrictEqual({ at, step, result }, { at, step, result: expected });
    }
    return result;
  } finally {
    for (const broker of brokers) await broker.close();
  }
}
