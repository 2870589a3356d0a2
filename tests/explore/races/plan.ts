/**
 * Turns a seed into the calls of three callers and an operator on two ids. It fixes them, but not their timing.
 *
 * @module
 */
import { Dice } from "../simulation/dice.ts";

/**
 * Each kind has its own queue.
 *
 * - `plain`: the id stays taken after the job's end. In `reused`, it is free at once.
 * - `ordered`: like `reused`, with strict order.
 * - `latest`, `untilStarted`: debounced jobs with strict order. `unordered` is `latest` without it.
 */
export const KINDS = ["plain", "reused", "ordered", "latest", "untilStarted", "unordered", "runs"] as const;
export type Kind = (typeof KINDS)[number];

export interface PlannedJob {
  /** Tells it from the other jobs of its history. */
  readonly n: number;
  readonly delayMs: number;
  readonly workMs: number;
  /** How its first attempt ends. A run that `sleeps` does so for an hour. */
  readonly ending: "done" | "retry" | "dead" | "sleeps";
}

export interface PlannedCall {
  /** `get` is a lookup through the HTTP API. The verbs that end in `Key` name the id's key. */
  readonly verb:
    | "enqueue"
    | "find"
    | "get"
    | "cancel"
    | "delete"
    | "runNow"
    | "redrive"
    | "cancelKey"
    | "deleteKey"
    | "redriveKey";
  readonly id: string;
  readonly afterMs: number;
  readonly job?: PlannedJob;
  readonly losesReply?: boolean;
  /** Set if callers of different keys share the ids. */
  readonly customer?: string;
  /** True if the call goes through `jobs.for` or `/for/KEY`. Otherwise only an enqueue names its customer. */
  readonly isFor?: boolean;
}

/** The operator lists jobs, and then acts on them by their refs. */
export interface PlannedAction {
  /** The routes for one job, for a queue's jobs, or for runs. */
  readonly route: "job" | "jobs" | "runs";
  readonly verb: "delete" | "cancel" | "redrive" | "run-now" | "restart";
  readonly afterMs: number;
  /** The time between the list and the action. */
  readonly thinkMs: number;
  /** True to leave out the first of several listed jobs. */
  readonly spares: boolean;
  /** True if a second server gets the same refs at the same time. */
  readonly isDouble: boolean;
  /** The server may lose a `reply` of the broker, and the operator the server's `response`. */
  readonly loses: "reply" | "response" | undefined;
}

/** The distance and the clock of one app. */
export interface Place {
  readonly oneWayMs: number;
  readonly jitterMs: number;
  readonly skewMs: number;
}

export interface Plan {
  readonly seed: number;
  readonly kind: Kind;
  /** Each id then has keys of its own: one, or one for each customer. */
  readonly hasKeys: boolean;
  readonly callers: readonly (readonly PlannedCall[])[];
  readonly actions: readonly PlannedAction[];
  /** Those of the callers (the first also runs a worker), a second worker, and the operator's two servers. */
  readonly places: readonly Place[];
}

export const HOUR_MS = 3_600_000;

/** Parts of all histories, from 0 to 1. */
export interface Shares {
  /** Callers of different keys share the ids. */
  readonly customers?: number;
  readonly operator?: number;
}

function placeOf(dice: Dice): Place {
  return {
    oneWayMs: dice.pick([0, 1, 3, 12]),
    jitterMs: dice.pick([0, 0, 4, 12]),
    skewMs: dice.pick([0, -300, 300]),
  };
}

function actionsOf(dice: Dice, kind: Kind): PlannedAction[] {
  const ofRuns = kind === "runs" ? 2 : 0;
  const losses = dice.chance(0.3) ? 1 : 0;
  return Array.from({ length: 4 }, () => ({
    ...dice.weighted<Pick<PlannedAction, "route" | "verb">>([
      [4, { route: "jobs", verb: "delete" }],
      [2, { route: "jobs", verb: "redrive" }],
      [3, { route: "job", verb: "run-now" }],
      [1, { route: "job", verb: "cancel" }],
      [1, { route: "job", verb: "delete" }],
      [2 * ofRuns, { route: "runs", verb: "cancel" }],
      [ofRuns, { route: "runs", verb: "delete" }],
      [ofRuns, { route: "runs", verb: "redrive" }],
      [ofRuns, { route: "runs", verb: "restart" }],
    ]),
    afterMs: dice.whole(0, 50),
    thinkMs: dice.pick([0, dice.whole(0, 30), dice.whole(0, 120)]),
    spares: dice.chance(0.4),
    isDouble: dice.chance(0.3),
    loses: dice.weighted([
      [3, undefined],
      [1, "response"],
      [losses, "reply"],
    ]),
  }));
}

/** Gives some customers a call by their key, which must spare the others' jobs with the same id. */
function withCallByKey(dice: Dice, calls: readonly PlannedCall[]): readonly PlannedCall[] {
  if (dice.chance(0.7)) return calls;
  const verb = dice.pick(["cancelKey", "cancelKey", "deleteKey", "redriveKey"] as const);
  const call = { verb, id: "a", afterMs: dice.whole(0, 40), customer: calls[0].customer };
  return calls.toSpliced(dice.whole(1, calls.length), 0, call);
}

/** Each part has its own dice, so that a seed keeps its calls when a part is added. */
export function planOf(seed: number, { customers = 0.4, operator = 0.5 }: Shares = {}): Plan {
  const ofCustomers = new Dice(seed, "customers");
  const isShared = ofCustomers.chance(customers);
  const isFor = ofCustomers.chance(0.5);
  const dice = new Dice(seed, "races");
  const kind = dice.pick([...KINDS, "latest", "reused"] as const);
  const isDebounced = ["latest", "untilStarted", "unordered"].includes(kind);
  const hasKeys = ["ordered", "latest", "untilStarted"].includes(kind) || dice.chance(0.3);
  // A redrive suspends several promises, so most histories have none.
  const revives = dice.chance(0.25) ? 2 : 0;
  const removes = isDebounced && dice.chance(0.5) ? 0 : 3;
  // With shared ids, `withCallByKey` adds these.
  const byKey = hasKeys && dice.chance(0.3) && !isShared ? 1 : 0;
  const losses = dice.chance(0.15) ? 0.15 : 0;

  let jobs = 0;
  const job = (): PlannedJob => ({
    n: ++jobs,
    delayMs: dice.weighted([
      [4, 0],
      [2, dice.whole(5, 80)],
      [isDebounced ? 1 : 3, HOUR_MS],
    ]),
    workMs: dice.whole(0, isDebounced ? 80 : 40),
    ending: dice.weighted([
      [4, "done"],
      [isDebounced ? 4 : 1, "retry"],
      [1 + revives, "dead"],
      [kind === "runs" ? 5 : 0, "sleeps"],
    ]),
  });
  const verb = () =>
    dice.weighted<PlannedCall["verb"]>([
      [7, "enqueue"],
      [2, "find"],
      [1, "get"],
      [removes, "cancel"],
      [(removes * (kind === "runs" ? 3 : 2)) / 3, "delete"],
      [revives / 2, "runNow"],
      [revives, "redrive"],
      [byKey, "cancelKey"],
      [byKey, "deleteKey"],
      [byKey * revives, "redriveKey"],
    ]);
  const caller = (customer: string): PlannedCall[] => {
    const calls: PlannedCall[] = [];
    const add = (verb: PlannedCall["verb"], id: string, afterMs: number) =>
      calls.push({
        verb,
        id,
        afterMs,
        ...(verb === "enqueue" && { job: job() }),
        losesReply: dice.chance(losses),
        ...(isShared && { customer, isFor }),
      });
    while (calls.length < 5) {
      const [first, id] = [verb(), dice.chance(0.85) ? "a" : "b"];
      add(first, id, dice.pick([0, dice.whole(0, 40)]));
      // An app acts on an answer at once.
      if (first === "cancel" && dice.chance(0.3)) add("delete", id, 0);
      if (first === "cancel" || first === "delete") add(dice.pick(["find", "enqueue"] as const), id, 0);
    }
    return calls;
  };
  const callers = [caller("north"), caller("south"), caller(ofCustomers.pick(["north", "south", "west"]))];
  const ofOperator = new Dice(seed, "operator");
  return {
    seed,
    kind,
    hasKeys,
    callers: isShared ? callers.map((calls) => withCallByKey(ofCustomers, calls)) : callers,
    actions: ofOperator.chance(operator) ? actionsOf(ofOperator, kind) : [],
    places: [dice, dice, dice, dice, ofOperator, ofOperator].map(placeOf),
  };
}
