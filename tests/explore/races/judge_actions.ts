/**
 * Reads the operator's actions by promise 27: an action takes the listed job, and only until that has moved on.
 *
 * @module
 */
import type { Action, Listed } from "./operator.ts";
import type { Attempt, Call, History } from "./play.ts";

/** What an action has said about one listed job. It is `unsure` if a request failed, or a refusal fits two jobs. */
type Outcome = "changed" | "stale" | "refused" | "unsure";

/** The part of an action that is about one job. */
export interface RefCall extends Call {
  readonly verb: "deleteRef" | "cancelRef" | "runRef" | "restartRef";
  readonly listed: Listed;
  /** True if the ref names a run, whatever its state. Otherwise it names a job in one state. */
  readonly isOfRun: boolean;
  readonly answer: Outcome;
}

const VERBS = {
  delete: "deleteRef",
  cancel: "cancelRef",
  redrive: "runRef",
  "run-now": "runRef",
  restart: "restartRef",
} as const;

function outcomeOf({ listed, stale, refused, errors }: Action, { id, ref }: Listed): Outcome {
  if (errors.length > 0) return "unsure";
  if (stale.includes(ref)) return "stale";
  const refusals = refused.filter((one) => one.id === id).length;
  if (refusals === 0) return "changed";
  return refusals === listed.filter((one) => one.id === id && !stale.includes(one.ref)).length
    ? "refused"
    : "unsure";
}

export function refCallsOf(actions: readonly Action[]): RefCall[] {
  return actions.flatMap((action) =>
    action.listed.map((listed) => ({
      verb: VERBS[action.verb],
      id: listed.id,
      begin: action.begin,
      end: action.end,
      listed,
      isOfRun: action.route === "runs",
      answer: outcomeOf(action, listed),
    })),
  );
}

export const mayHaveChanged = ({ answer }: Call) => answer === "changed" || answer === "unsure";

/** True if the attempts show that a job had left its listed state by this tick. */
export function hasMovedOn({ state, begin, end }: Listed, attempts: readonly Attempt[], by: number): boolean {
  const later = attempts.filter((one) => one.begin > end && one.begin < by).length;
  // A held job may not have begun yet.
  const mayBegin = state === "held" && !attempts.some((one) => one.begin < begin && one.end > end);
  return later > Number(mayBegin);
}

/** Returns the first promise that the actions break, as far as that needs no explanation of the whole history. */
export function judgeActions({ kind, actions = [], attempts, calls, left }: History): string | undefined {
  const refCalls = refCallsOf(actions);
  const changes = refCalls.filter(({ answer }) => answer === "changed");
  const attemptsOf = ({ n }: Listed) => attempts.filter((one) => one.n === n);
  const wasSeenEnded = ({ listed, begin }: RefCall) =>
    calls.some(
      ({ answer, ...call }) =>
        answer?.n === listed.n &&
        ["dead", "done"].includes(answer.state) &&
        answer.state !== listed.state &&
        call.begin > listed.end &&
        call.end < begin,
    );
  const standsStill = (listed: Listed) =>
    left.some(({ n, state }) => n === listed.n && state === listed.state) &&
    attemptsOf(listed).every(({ end }) => end < listed.begin);
  /** A run's ref outlasts these, and so does the ref of its job until a worker has taken the request. */
  const onlyAsks = ({ verb, listed }: RefCall) =>
    kind === "runs" && (verb === "cancelRef" || (verb === "deleteRef" && listed.state !== "dead"));

  const facts: Record<string, boolean> = {
    "An action fails only if the broker's reply is lost": actions.every(
      ({ errors, begin }) =>
        errors.length === 0 ||
        (errors.every((error) => error.startsWith("5")) &&
          actions.some((one) => one.loses === "reply" && one.begin <= begin)),
    ),
    "28: a repeated request gets the first answer": actions.every(({ isRepeatWrong }) => !isRepeatWrong),
    "28: the count is that of the changed jobs": actions.every(
      ({ route, listed, count, stale, refused, errors }) =>
        (route === "job" && errors.length > 0) || count === listed.length - stale.length - refused.length,
    ),
    "27: an action refuses no plain job":
      kind === "runs" || actions.every(({ refused }) => refused.length === 0),
    "27: a job that has moved on is spared": changes.every(
      (call) =>
        call.isOfRun || !(hasMovedOn(call.listed, attemptsOf(call.listed), call.begin) || wasSeenEnded(call)),
    ),
    "27: only one action reports a job": changes.every(
      (call) =>
        onlyAsks(call) ||
        !changes.some((other) => other !== call && !onlyAsks(other) && other.listed.ref === call.listed.ref),
    ),
    "27: a ref is stale only if its job has moved on": refCalls.every(
      ({ answer, listed, isOfRun }) => answer !== "stale" || isOfRun || !standsStill(listed),
    ),
  };
  return Object.keys(facts).find((name) => !facts[name]);
}

export function describeAction(action: Action): string {
  const { route, verb, loses, listed, count, stale, refused, errors } = action;
  const staleJobs = listed.filter(({ ref }) => stale.includes(ref)).map(({ n }) => n);
  const answer = JSON.stringify({ count, stale: staleJobs, refused, errors });
  const loss = loses ? ` (loses a ${loses})` : "";
  return `operator: ${verb} ${route} ${listed.map(({ n }) => n)}${loss} -> ${answer}`;
}
