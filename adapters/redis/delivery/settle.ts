/**
 * Turns settlements into arguments of the exchange script, and its reply into results.
 *
 * @module
 */

import {
  type Delivery,
  type FollowUp,
  MEMBER_HEADER,
  type NewJob,
  PARENT_HEADER,
  type Settlement,
  type SettleResult,
} from "../../../src/broker.ts";
import { readMembership } from "../../kit/core.ts";
import { seenBy } from "../../kit/messages.ts";
import { groupText, jobArgs, standInId, wholeMs } from "../enqueue_parts.ts";
import { textAndDelay } from "../format/queue_records.ts";
import { waitTexts } from "../format/waits.ts";

/** Ends the token of a job that holds its id. When such a job is acked, the script needs its id. */
export const HOLDS_ID = "i";

/** The tokens of the last lease. The next one usually has the same size, and so the same tokens. */
let tokens: readonly string[] = [];

/** Returns the tokens of a lease's deliveries: `1/3`, `2/3`, `3/3` for a lease with three slots. */
export function tokensOf(slots: number): readonly string[] {
  if (tokens.length !== slots) tokens = Array.from({ length: slots }, (_, at) => `${at + 1}/${slots}`);
  return tokens;
}

/**
 * The lengths that the last saves of leases have returned, oldest first. See `scripts/delivery/saves.ts`. A
 * save whose lease is missing here costs one more command.
 */
export type ListLengths = Map<string, number>;
const MAX_LIST_LENGTHS = 1_000;

/** Settlements of one lease that are sent together. */
interface Group {
  readonly leaseId: string;
  /** Their indices in the request. */
  readonly positions: number[];
  /** True if they ack every delivery of the lease. */
  readonly acksLease: boolean;
  /** The script's work for them, in moved jobs. */
  jobs: number;
}

interface SettlementPlan {
  /**
   * The script's arguments for each step: the number of groups, then each group. There is at least one step.
   */
  readonly steps: string[][];
  /** Returns the arguments of one step that does the work of all. */
  asOneStep(): string[];
  /** Returns the results in the request's order, or `undefined` if the reply does not fit. */
  results(reply: unknown): SettleResult[] | undefined;
}

/**
 * Groups settlements by lease. If a group acks its whole lease, it is sent as one number, however many jobs
 * it has. Other verdicts take effect in the request's order: retried jobs join the end of the queue one by
 * one.
 *
 * @param maxJobs the most jobs that one step moves, unless one verdict or the ack of one lease has more.
 * @param isFull true if verdicts may be set aside. Only then is `Settlement.otherwise` sent.
 */
export function planSettlements(
  settlements: readonly Settlement[],
  lengths: ListLengths = new Map(),
  maxJobs: number = Infinity,
  isFull = false,
): SettlementPlan {
  const groups = groupByLease(settlements).flatMap((group) => cutGroup(group, settlements, maxJobs));
  return {
    steps: stepsOf(groups, settlements, lengths, maxJobs, isFull),
    asOneStep: () => stepsOf(groups, settlements, lengths, Infinity, isFull).flat(),
    results: (reply) => readResults(groups, settlements, reply, lengths),
  };
}

function stepsOf(
  groups: readonly Group[],
  settlements: readonly Settlement[],
  lengths: ListLengths,
  maxJobs: number,
  isFull: boolean,
): string[][] {
  let args = ["0"];
  let jobs = 0;
  const steps = [args];
  for (const group of groups) {
    if (jobs > 0 && jobs + group.jobs > maxJobs) {
      [args, jobs] = [["0"], 0];
      steps.push(args);
    }
    jobs += group.jobs;
    args[0] = String(Number(args[0]) + 1);
    const members = group.positions.map((at) => settlements[at] as Settlement);
    if (group.acksLease) {
      const names = members.flatMap(({ delivery: { token, id, key } }) => {
        const name = `${token.endsWith(HOLDS_ID) ? id : ""}|${key ?? ""}`;
        return name === "|" ? [] : [name];
      });
      args.push(group.leaseId, String(members.length), String(names.length), ...names);
    } else {
      args.push(group.leaseId, "0", String(members.length));
      const length = lengths.get(group.leaseId);
      // Not `push(...)`, because a verdict with many children has more arguments than a call can take.
      for (const arg of members.flatMap((one) => verdictArgs(one, length, maxJobs, isFull))) args.push(arg);
      // A verdict that fills the outbox is alone in its group.
      for (let left = outboxSteps(members[0] as Settlement, maxJobs); left > 0; left--) {
        args = ["0"];
        steps.push(args);
      }
    }
  }
  return steps;
}

/**
 * Returns the settlements in groups. A lease with only acks gets one group, because acks may be reordered.
 * For any other lease, only consecutive settlements share a group.
 */
function groupByLease(settlements: readonly Settlement[]): Group[] {
  const ordered = new Set<string>();
  for (const { delivery, verdict } of settlements) if (verdict.kind !== "ack") ordered.add(delivery.leaseId);
  const groups: Group[] = [];
  const acked = new Map<string, Group>();
  let lastOrdered: Group | undefined;
  let group: Group | undefined;
  for (let at = 0; at < settlements.length; at++) {
    const { delivery, verdict } = settlements[at] as Settlement;
    const { leaseId } = delivery;
    if (group?.leaseId !== leaseId) {
      const isOrdered = ordered.has(leaseId);
      group = isOrdered ? lastOrdered : acked.get(leaseId);
      if (group?.leaseId !== leaseId) {
        group = { leaseId, positions: [], acksLease: false, jobs: 0 };
        groups.push(group);
        if (isOrdered) lastOrdered = group;
        else acked.set(leaseId, group);
      }
    }
    group.positions.push(at);
    // Ends the group. The script stores this save's text last, so the group's next verdict would not see it.
    if (verdict.kind === "save" && (verdict.enqueue ?? verdict.writes ?? verdict.messages))
      group = lastOrdered = undefined;
  }
  return groups;
}

/** Returns a group in parts that fit into a step. The ack of a whole lease only moves the next jobs of keys. */
function cutGroup(
  { leaseId, positions }: Group,
  settlements: readonly Settlement[],
  maxJobs: number,
): Group[] {
  const members = positions.map((at) => settlements[at] as Settlement);
  if (acksWholeLease(members)) {
    const jobs = members.filter(({ delivery }) => delivery.key !== undefined).length;
    return [{ leaseId, positions, acksLease: true, jobs }];
  }
  const parts: Group[] = [];
  for (const at of positions) {
    const jobs = workOf(settlements[at] as Settlement);
    if (parts.length === 0 || (parts.at(-1) as Group).jobs + jobs > maxJobs)
      parts.push({ leaseId, positions: [], acksLease: false, jobs: 0 });
    const part = parts.at(-1) as Group;
    part.positions.push(at);
    part.jobs += jobs;
  }
  return parts;
}

/** Returns the work of a verdict, in moved jobs. */
function workOf({ delivery, verdict }: Settlement): number {
  const { kind, enqueue = [], messages = [], writes = [] } = verdict;
  const added = enqueue.reduce((sum, { job }) => sum + weightOf(job), 0);
  const extras = added + writes.length + (delivery.key === undefined ? 0 : 2);
  return (kind === "ack" ? 1 / 3 : kind === "dead" ? 2 : 1.5) + messages.length + extras / 3;
}

/** Returns the number of steps that add a verdict's follow-ups from the outbox, or 0 if it needs none. */
function outboxSteps({ verdict: { kind, enqueue } }: Settlement, maxJobs: number): number {
  if (enqueue === undefined || kind === "dead") return 0;
  const jobs = enqueue.map(({ job }) => job).filter((job) => !(PARENT_HEADER in job.headers));
  // Plain jobs share a few commands, however many they are.
  const costly = jobs.filter((job) => job.dedupe || job.key !== undefined || job.opens);
  if (costly.reduce((sum, job) => sum + weightOf(job), 0) / 3 <= maxJobs) return 0;
  return Math.ceil((jobs.length + jobs.filter((job) => job.opens).length) / maxJobs);
}

/** Returns the work of adding a job, in thirds of a moved job. */
function weightOf(job: NewJob): number {
  return job.unique || job.opens ? 3 : 1;
}

/** Returns the number of a delivery within its lease, from 1. */
function slotOf({ delivery }: Settlement): number {
  return Number.parseInt(delivery.token, 10);
}

function acksWholeLease(members: readonly Settlement[]): boolean {
  const { token } = (members[0] as Settlement).delivery;
  const slots = Number.parseInt(token.slice(token.indexOf("/") + 1), 10);
  if (slots !== members.length || !members.every(isPlainAck)) return false;
  // The same delivery may be settled twice.
  return new Set(members.map(slotOf)).size === slots;
}

function isPlainAck({ verdict, delivery }: Settlement): boolean {
  if (verdict.kind !== "ack" || verdict.seen !== undefined || verdict.continues) return false;
  const { keep, keepIdMs, enqueue, member, messages, writes } = verdict;
  return (keep ?? keepIdMs ?? enqueue ?? member ?? messages ?? writes ?? delivery.signals) === undefined;
}

/** Returns a verdict as the script's arguments, which `scripts/delivery/settle.ts` describes. */
function verdictArgs(
  settlement: Settlement,
  listLength: number | undefined,
  maxJobs: number,
  isFull = false,
): string[] {
  const { verdict, delivery } = settlement;
  const args = argsOf(verdict, delivery);
  // An acked job that is not kept needs no text.
  const isSaved = verdict.saved !== undefined && (verdict.kind !== "ack" || verdict.keep !== undefined);
  const followUps = followUpsOf(settlement);
  const textMark = verdict.isAppended ? "&+" : "+";
  const large = outboxSteps(settlement, maxJobs) > 0 ? "~" : "";
  const marks = `${large}${followUps.length > 0 ? `*${followUps.length}` : ""}${isSaved ? textMark : ""}`;
  const keepId = "keepIdMs" in verdict && verdict.keepIdMs ? `#${wholeMs(verdict.keepIdMs)}` : "";
  const seen = seenBy(verdict) === undefined ? "" : `@${verdict.seen}`;
  const otherwise = isFull && seen !== "" && settlement.otherwise;
  const { continues } = verdict;
  const after = continues === undefined ? "" : `${continues && "="}^${listLength ?? 0}`;
  args[0] = `${slotOf(settlement)}${args[0]}${keepId}${seen}${otherwise ? "/" : ""}${after}${isTied(verdict) ? "!" : ""}${marks}`;
  if (continues) args.push(JSON.stringify(continues));
  const instead = otherwise ? verdictArgs({ delivery, verdict: otherwise }, listLength, maxJobs) : [];
  return args.concat(followUps.flat(), isSaved ? JSON.stringify(verdict.saved) : [], instead);
}

/** True if the verdict's text may refer to its children or records, and so is wrong without them. */
function isTied(verdict: Settlement["verdict"]): boolean {
  if (verdict.kind === "dead") return false;
  if (verdict.kind === "ack") return verdict.writes !== undefined;
  return (verdict.writes ?? verdict.enqueue ?? ("wait" in verdict ? verdict.wait : undefined)) !== undefined;
}

/** Returns the arguments without the slot, the follow-ups and the saved text. */
function argsOf(verdict: Settlement["verdict"], delivery: Delivery): string[] {
  switch (verdict.kind) {
    case "ack": {
      if (verdict.keep === undefined) return ["a"];
      const { forMs, most, result } = verdict.keep;
      return [
        "k",
        wholeMs(Math.max(1, forMs)),
        String(most),
        result === undefined ? "" : JSON.stringify(result),
      ];
    }
    case "save":
      return [verdict.isAppended ? "p" : "s"];
    case "release":
      return ["g"];
    case "retry": {
      const { isFree, delayMs, keepsTurn, wait } = verdict;
      const retry = `${isFree ? "f" : "r"}${wholeMs(delayMs)}${keepsTurn ? ">" : ""}`;
      if (wait === undefined) return [retry];
      const [names = "", children = ""] = waitTexts(wait);
      const forgets = wait.forgets?.join(" ") ?? "";
      return [`${retry}?`, names, wait.keepsChildren ? "=" : children, String(wait.seen), forgets];
    }
    case "dead":
      return [`d${verdict.attempts ?? ""}`, JSON.stringify(verdict.error), delivery.id];
  }
}

/** Returns the arguments of each follow-up, as `scripts/enqueue/follow_ups.ts` takes them. */
function followUpsOf({ verdict, delivery }: Settlement): string[][] {
  const followUps = (verdict.enqueue ?? []).flatMap(followUpArgs);
  for (const write of verdict.writes ?? []) {
    const [text, delay] = textAndDelay(write);
    followUps.push(["", delay, write.name, "record", text, ""]);
  }
  const membership = delivery.headers[MEMBER_HEADER];
  if (verdict.kind === "ack" && verdict.member !== undefined && membership !== undefined)
    followUps.push([readMembership(membership).target, "", String(verdict.member), "member", membership, ""]);
  for (const message of verdict.messages ?? []) {
    const kind = message.kind === "cancel" && verdict.kind === "ack" ? "orphan" : message.kind;
    const value = message.kind === "answer" ? message.value : "";
    followUps.push([message.queue, kind, `${delivery.id}|${message.id}`, "message", value, ""]);
  }
  return followUps;
}

function followUpArgs({ queue, job, dedupeWindowMs, group }: FollowUp): string[][] {
  const args = [
    queue,
    String(dedupeWindowMs),
    group ? `${group.size}|${group.id}` : "",
    ...jobArgs(job),
    standInId(job),
  ];
  return job.opens === undefined ? [args] : [[queue, "", "", "open", groupText(job.opens), ""], args];
}

const RESULTS: Readonly<Record<string, SettleResult>> = { D: "done", K: "done", d: "done", u: "unseen" };

/** Reads one text for each group: a letter for each settlement, or a capital for all, and maybe a length. */
function readResults(
  groups: readonly Group[],
  settlements: readonly Settlement[],
  reply: unknown,
  lengths: ListLengths,
): SettleResult[] | undefined {
  if (!Array.isArray(reply) || reply.length !== groups.length) return undefined;
  const results = new Array<SettleResult>(settlements.length);
  for (const [index, { leaseId, positions, acksLease }] of groups.entries()) {
    const text: unknown = reply[index];
    if (typeof text !== "string") return undefined;
    const [letters = "", length] = text.length === 1 ? [text] : text.split(/(\d+)/);
    if (length) noteLength(lengths, leaseId, Number(length));
    const isSame = letters === "D" || letters === "K" || letters === "L";
    if (!isSame && letters.length !== positions.length) return undefined;
    for (const [nth, position] of positions.entries()) {
      // For a lease that was acked as a whole, the letters are in the order of its slots.
      const slot = acksLease ? slotOf(settlements[position] as Settlement) - 1 : nth;
      const letter = isSame ? letters : letters[slot];
      results[position] = RESULTS[letter ?? "l"] ?? "lost";
    }
  }
  return results;
}

function noteLength(lengths: ListLengths, leaseId: string, length: number): void {
  lengths.delete(leaseId);
  lengths.set(leaseId, length);
  if (lengths.size > MAX_LIST_LENGTHS) lengths.delete(lengths.keys().next().value as string);
}
