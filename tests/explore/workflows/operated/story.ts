/**
 * A story is a generated workflow, and what an operator does to its run. No model says how it ends.
 *
 * @module
 */
import { Dice } from "../program.ts";

const ODD = ["failsBefore", "failsAfter", "flaky", "late", "hangs", "unstorable", "abortable"] as const;

export interface Call {
  readonly kind: "step" | "sleep" | "signal" | "message" | "child";
  /** Unique in its story. For a step or child, it is the name in `run.calls`. */
  readonly name: string;
  /** How long it takes, or its timeout. A child with 0 has none. */
  readonly ms: number;
  readonly does?: "works" | (typeof ODD)[number];
  /** An undo that `fails` works after the run's first end. */
  readonly undo?: "works" | "flaky" | "fails" | undefined;
  readonly body?: readonly Part[];
}

export type Part =
  | Call
  | { readonly kind: "throw" | "collect" | "intrude" }
  | { readonly kind: "all" | "any" | "catch"; readonly branches: readonly (readonly Part[])[] }
  /** The calls get a head start, in which some finish. */
  | { readonly kind: "race"; readonly calls: readonly Call[]; readonly headStartMs: number };

export interface Action {
  readonly verb: "cancel" | "pause" | "resume" | "signal" | "send" | "again";
  readonly afterMs: number;
}

export const DEADLINE_MS = 400;
const ONE_AN_HOUR = { perKey: { rate: { jobs: 1, per: "1h" } } } as const;
export const QUEUES = {
  free: {},
  deadline: { deadline: DEADLINE_MS },
  rate: { limits: { rate: { jobs: 4, per: "300ms" } } },
  keyed: { limits: { perKey: { running: 1, rate: { jobs: 5, per: "1s" } } } },
  starved: { limits: ONE_AN_HOUR },
  "starved-deadline": { limits: ONE_AN_HOUR, deadline: DEADLINE_MS },
  children: {},
} as const;

export interface Chain {
  readonly by: "key" | "tag";
  /** The links take turns in these queues. */
  readonly route: readonly ("links" | "other-links" | "plain-links")[];
  /** A run may also sleep after its enqueue, leave its work to a child, or call `run.continue`. */
  readonly style: "enqueue" | "linger" | "child" | "continue";
  /** How long the work of one link takes. */
  readonly ms: number;
  readonly lanes: number;
  /** When the operator cancels. */
  readonly afterMs: number;
}

export interface Retention {
  /** The other work that depends on the run that fails. */
  readonly dependent: "none" | "group" | "parent";
  /** True if that work can do without the run. */
  readonly isSpared: boolean;
  /** True if the run receives one message. */
  readonly reads: boolean;
  /** With an undo, the run cannot be resumed. */
  readonly hasUndo: boolean;
  /** A late request is sent after the run has failed. */
  readonly requests: readonly { readonly verb: "signal" | "send" | "again"; readonly isLate: boolean }[];
}

export interface Story {
  readonly seed: number;
  readonly queue: keyof typeof QUEUES;
  readonly body: readonly Part[];
  readonly signals: readonly string[];
  readonly actions: readonly Action[];
  /** What the operator does after the run's end. */
  readonly sequel: "none" | "resume" | "restart" | "restartFrom" | "again";
  /** Default: the operator cancels the run by its id. */
  readonly cancelsBy?: "key" | "tag";
  /** These two take the place of the fields above. */
  readonly chain?: Chain;
  readonly retention?: Retention;
}

/**
 * The seed's last digit chooses the kind of story: 3 is a chain, 7 is about retention, and 1 and 6 cancel by
 * key or tag.
 */
export function storyOf(seed: number, isCalm = false): Story {
  const story = runStoryOf(seed, isCalm);
  const dice = new Dice(seed + 2 ** 24);
  const empty = { seed, queue: "free", body: [], signals: [], actions: [], sequel: "none" } as const;
  if (seed % 10 === 3) return { ...empty, chain: chainOf(dice) };
  if (seed % 10 === 7) return { ...empty, retention: retentionOf(dice) };
  if (seed % 5 !== 1) return story;
  const actions: Action[] = [{ verb: "cancel", afterMs: dice.below(150) }, ...story.actions];
  return { ...story, actions, cancelsBy: dice.pick(["key", "tag"]) };
}

function chainOf(dice: Dice): Chain {
  const by = dice.pick(["key", "tag"]);
  const style = dice.pick(["enqueue", "enqueue", "linger", "child", "continue"]);
  const hasPlain = by === "key" && style !== "continue";
  const queue = () => (hasPlain && dice.chance(0.5) ? "plain-links" : dice.pick(["links", "other-links"]));
  const route = Array.from({ length: style === "continue" ? 1 : 1 + dice.below(3) }, queue);
  return { by, route, style, ms: dice.pick([5, 20, 60]), lanes: 1 + dice.below(2), afterMs: dice.below(100) };
}

function retentionOf(dice: Dice): Retention {
  const dependent = dice.pick(["none", "none", "group", "parent"]);
  // Only a run by itself has a next one.
  const verb = () => dice.pick(dependent === "none" ? ["signal", "send", "again"] : ["signal", "send"]);
  const [count, early] = [dice.below(4), dice.below(3)];
  const requests = Array.from({ length: count }, (_, index) => ({ verb: verb(), isLate: index >= early }));
  return {
    dependent,
    isSpared: dice.chance(0.3),
    reads: dice.chance(0.5),
    hasUndo: dice.chance(0.3),
    requests,
  };
}

function runStoryOf(seed: number, isCalm: boolean): Story {
  const dice = new Dice(seed);
  const signals: string[] = [];
  let count = 0;
  const some = <T>(min: number, max: number, make: () => T): T[] =>
    Array.from({ length: min + dice.below(max - min + 1) }, make);
  const undo = () => dice.pick([undefined, "works", "works", "works", "works", "works", "flaky", "fails"]);
  const call = (depth: number): Call => {
    const kind =
      dice.chance(0.55) || depth > 2 ? "step" : dice.pick(["sleep", "signal", "message", "child", "child"]);
    const name = `${kind}${++count}`;
    if (kind === "signal") signals.push(name);
    if (kind === "step")
      return {
        kind,
        name,
        ms: dice.pick([0, 10, 40, 120]),
        does: dice.chance(0.7) ? "works" : dice.pick(ODD),
        undo: undo(),
      };
    if (kind !== "child") return { kind, name, ms: dice.pick([20, 100, 350]) };
    const own = dice.pick([undefined, undo()]);
    return {
      kind,
      name,
      ms: dice.pick([0, 0, 60, 300]),
      undo: own,
      body: parts(depth + 1),
    };
  };
  const part = (depth: number): Part => {
    if (depth > 1 || count > 8 || dice.chance(0.55)) return call(depth);
    const kind = dice.pick(["race", "race", "all", "any", "catch"]);
    if (kind === "race")
      return { kind, calls: some(2, 3, () => call(depth)), headStartMs: dice.pick([0, 0, 150]) };
    return { kind, branches: some(2, 2, () => parts(depth + 1)) };
  };
  const parts = (depth: number): Part[] => some(1, 2, () => part(depth));
  const action = (verb: Action["verb"]): Action => ({ verb, afterMs: dice.below(dice.pick([30, 150, 400])) });

  if (dice.chance(0.02)) {
    const body: Part[] = [
      { kind: "step", name: "charge", ms: 10, does: "works", undo: "works" },
      { kind: "sleep", name: "long", ms: 3_600_000 },
    ];
    // A crash could use up the only claim before the deadline is stored.
    return isCalm && dice.chance(0.5)
      ? { seed, queue: "starved-deadline", body, signals, actions: [], sequel: "none" }
      : { seed, queue: "starved", body, signals, actions: [action("cancel")], sequel: "none" };
  }
  let charges = 0;
  const body = some(2, 4, (): Part => {
    const one = part(0);
    return one.kind === "step" ? { ...one, name: ++charges > 1 ? `charge #${charges}` : "charge" } : one;
  });
  if (dice.chance(0.15)) body.push({ kind: "throw" });
  const queue = dice.pick(["free", "free", "free", "deadline", "rate", "keyed"]);
  const actions = some(0, 4, () =>
    action(dice.pick(["cancel", "pause", "resume", "signal", "send", "send"])),
  );
  const sequel = dice.pick(["none", "none", "resume", "resume", "restart", "restartFrom", "again"]);
  const story = { seed, queue, body, signals, actions, sequel };
  if (queue === "deadline") return { ...story, sequel: sequel === "again" ? "none" : sequel };
  if (dice.chance(0.85)) return story;
  // These come last, so that each cancel and each alert belongs to the first run.
  const last = some(1, 3, () => action("again"));
  return { ...story, actions: [...actions.filter(({ verb }) => verb !== "send"), ...last], sequel: "none" };
}

/** Returns a run's own calls. */
export function callsIn(parts: readonly Part[]): (Call & { readonly races?: true })[] {
  return parts.flatMap((part) => {
    if ("branches" in part) return callsIn(part.branches.flat());
    if ("calls" in part) return part.calls.map((call) => ({ ...call, races: true as const }));
    return "name" in part ? [part] : [];
  });
}

/** Returns these calls, and those of all their descendants. */
export function withDescendants(calls: readonly Call[]): Call[] {
  return calls.flatMap((call) => [call, ...withDescendants(callsIn(call.body ?? []))]);
}
