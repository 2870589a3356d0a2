/**
 * Compares the records of ended runs with the books, by rule A. No judgement depends on how long anything took.
 *
 * @module
 */
import type { Books, NotUndone } from "./books.ts";
import { type Call, callsIn, type Part, withDescendants } from "./story.ts";

/** The parts of `find(…).run` that are judged. */
export interface Shown {
  readonly status: string;
  readonly reason?: string | undefined;
  readonly pending?: string | undefined;
  readonly notUndone?: NotUndone;
  readonly calls?: readonly ShownCall[] | undefined;
  readonly events?: readonly { readonly type: string }[] | undefined;
  readonly inbox?: readonly { readonly value: unknown }[] | undefined;
}

interface ShownCall {
  readonly name: string;
  readonly state: string;
  readonly value?: unknown;
  readonly history?: readonly unknown[] | undefined;
  readonly child?: { readonly id: string } | undefined;
}

export interface Family {
  readonly id: string;
  readonly parts: readonly Part[];
  /** It has no calls if a next run has replaced the record. */
  readonly run: Shown;
  readonly children: ReadonlyMap<string, Family>;
}

const REASONS = {
  step: ["undo-failed", "threw", "no-answer", "value-lost", "crashed"],
  child: ["undo-failed", "no-undo", "in-child", "value-lost", "crashed"],
};

export function membersOf(family: Family): Family[] {
  return [family, ...[...family.children.values()].flatMap(membersOf)];
}

export function hasFailedUndo(family: Family): boolean {
  return membersOf(family).some(
    ({ run }) =>
      run.notUndone?.some(({ reason }) => reason === "undo-failed") ||
      run.calls?.some(({ name, state }) => name.startsWith("undo ") && state === "failed"),
  );
}

/** @param isCalm is true if no worker was disturbed, so that every answer of a step has reached Eddy. */
export function judgeUndos(family: Family, books: Books, isCalm: boolean): void {
  const { id, run, parts, children } = family;
  const isDone = run.status === "done";
  const calls = callsIn(parts);
  const latest = run.notUndone?.filter(({ reason }) => reason !== "restarted") ?? [];
  const named = new Map(latest.map(({ step, reason }) => [step, reason]));
  if (named.size !== latest.length) books.violate("reason", `${id} names a call twice`);
  for (const [step, reason] of named) {
    books.covered.add(reason);
    const call = calls.find(({ name }) => name === step);
    const isHalfway = call?.undo && children.get(step)?.run.status !== "done";
    const reasons =
      call?.kind === "child" ? [...REASONS.child, isHalfway && "unfinished"] : call?.undo ? REASONS.step : [];
    if (!reasons.includes(reason)) books.violate("reason", `${step} is named as ${reason}`);
    const hasBegun = ({ kind, name, undo }: Call): boolean =>
      kind === "step" && !undo && (books.accounts.has(name) || books.closed.has(name));
    if (isCalm && reason === "unfinished" && !withDescendants(callsIn(call?.body ?? [])).some(hasBegun))
      books.violate("unfinished", `${step} has left nothing`);
  }
  for (const { name, kind, does, undo } of calls) {
    const account = books.accounts.get(name);
    if (account === undefined || account.isLost) continue;
    const state = run.calls?.find((call) => call.name === name)?.state;
    const race = books.replays.get(id)?.races.get(name);
    const child = children.get(name);
    const reason = named.get(name);
    const hasLost = race === "lost" || (race === "rejected" && state !== "failed");
    const isOwed = !isDone || hasLost || (child?.run.status === "done" && state === "failed");
    const what = `${name} (${does ?? child?.run.status}, ${state}) of a ${run.status} run`;
    if (account.isUndone) {
      books.covered.add(`undone ${hasLost ? "loser" : (does ?? kind)}`);
      if (!isOwed && state === "done" && race !== "open") books.violate("once", `${what} was undone`);
      if (isCalm && reason && reason !== "in-child")
        books.violate("reason", `${what} is undone and ${reason}`);
    } else if (reason !== undefined) {
      const isUntrue = reason === "undo-failed" && isCalm && undo !== "fails";
      const hasValue = isCalm ? account.hasAnswered : state === "done";
      if (isUntrue || (isDone && kind === "step" && (race ?? "won") === "won"))
        books.violate("reason", `${what} is named as ${reason}`);
      // A value that cannot be stored is no longer at hand once the run has suspended.
      const excuses = ["undo-failed", !isCalm && "crashed", does === "unstorable" && "value-lost"];
      if (kind === "step" && hasValue && !excuses.includes(reason))
        books.violate("atHand", `${what} is only named as ${reason}`);
    } else if (!isOwed || (isDone && run.calls === undefined)) {
      books.covered.add("kept");
    } else if (kind === "step" && undo && account.hasActed) {
      const isOdd = does === "late" || does === "unstorable";
      books.violate(
        isDone ? "loser" : !account.hasAnswered ? "unknown" : isOdd ? "atHand" : "forgotten",
        what,
      );
    } else if (child?.run.status === "done" && (undo || hasStandingWork(child, books))) {
      books.violate("child", what);
    } else if (child?.run.notUndone?.length) books.violate("inChild", what);
  }
  judgeCancelledChildren(family, books);
}

/** A restart undoes nothing. So if the run then fails, it owes the work from before the restart too. */
export function judgeRepeated({ run, parts }: Family, books: Books, isCalm: boolean): void {
  const named = run.notUndone?.flatMap(({ step, reason }) => (reason === "restarted" ? step : [])) ?? [];
  for (const step of named) {
    books.covered.add("restarted");
    const isUntrue = !books.closed.has(step) || (isCalm && books.closed.get(step)?.isUndone);
    if (run.status === "done" || isUntrue) books.violate("reason", `${step} is named as restarted`);
  }
  const stands = ({ name, kind, undo, body = [] }: Call): boolean => {
    const account = books.closed.get(name);
    if (account === undefined || account.isUndone || account.isLost) return false;
    return kind === "child" ? callsIn(body).some(stands) : Boolean(undo && account.hasActed);
  };
  for (const { name } of run.status === "done" ? [] : callsIn(parts).filter(stands))
    if (!named.includes(name)) books.violate("forgotten", `${name} from before the restart`);
}

function hasStandingWork({ parts, run }: Family, books: Books): boolean {
  return callsIn(parts).some(
    ({ name, undo }) =>
      undo &&
      !books.accounts.get(name)?.isUndone &&
      run.calls?.some((call) => call.name === name && call.state === "done"),
  );
}

function judgeCancelledChildren({ run, parts, children }: Family, books: Books): void {
  const undosOf = (list: readonly Part[]): number[] =>
    callsIn(list).flatMap(
      ({ name, kind, races }) => (kind === "step" && !races && books.accounts.get(name)?.undoBegan) || [],
    );
  for (const [name, child] of children) {
    if (!child.run.events?.some(({ type }) => type === "cancelled")) continue;
    books.covered.add("cancelled child");
    if (child.run.status === "failed" && hasFailedUndo(child) && run.status !== "failed")
      books.violate("childUndo", `the parent of ${name} is ${run.status}`);
    if (!books.hasFailedOver && Math.min(...undosOf(parts)) < Math.max(...undosOf(child.parts)))
      books.violate("order", `${name} began an undo after its parent`);
  }
}
