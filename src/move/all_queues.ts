/**
 * Moves queues to another broker, while workers may run at both. An interrupted move can be repeated.
 *
 * @module
 */
import { type Broker, type BrokerQueue, type FullQueue, isFullQueue } from "../broker.ts";
import { notSupported } from "../errors.ts";
import { GroupMove, type MovableQueue, type MovingQueue } from "../job/groups/moving.ts";
import type { Platform } from "../platform.ts";
import { isSameStore } from "../schedules/move.ts";
import { ScheduleStore } from "../schedules/store.ts";
import { counted } from "../util/counted.ts";
import { FamilyMove } from "./families.ts";
import { type Move, type MoveHost, type MoveResult, moveQueue } from "./queue.ts";
import { SameBrokerError } from "./same_broker.ts";

export interface ReportingHost extends MoveHost {
  /** Called after the first pass over a queue, and after each later one that has found jobs. */
  onPass(result: MoveResult): void;
  /** Called once, with the totals of each queue. */
  onResults(results: readonly MoveResult[]): void;
}

interface MovePlan {
  readonly to: Broker;
  readonly pairs: readonly MovingQueue[];
  /** Opens all queues of the old broker. Undefined if `pairs` has them all. */
  readonly openAll: (() => Promise<readonly FullQueue[]>) | undefined;
  /** True if the old queues reach each other through outboxes. */
  readonly hasOutboxes: boolean;
  /** True to test first whether both sides are one broker. */
  readonly mayBeSame: boolean;
}

/**
 * Returns a queue as one side of a move. Does no I/O.
 *
 * @throws {NotSupportedError} if the broker is basic, or cannot move jobs.
 */
export function movable(broker: Broker, queue: BrokerQueue, side: "from" | "to"): MovableQueue {
  if (isFullQueue(queue) && queue.moveOut && queue.moveIn) return queue as MovableQueue;
  const what = side === "from" ? "moving jobs to another broker" : "taking in jobs of another broker";
  throw notSupported(broker, what, "");
}

/**
 * Returns false if work is left at the old broker, so that the move has to be repeated.
 *
 * @throws {SameBrokerError} if both sides turn out to be one broker.
 */
export async function moveQueues(host: ReportingHost, plan: MovePlan): Promise<boolean> {
  const { to, pairs, openAll } = plan;
  if (plan.mayBeSame) await assertDifferent(pairs, host.platform);
  const groups = new GroupMove(pairs);
  const families = new FamilyMove(pairs, host.platform, plan.hasOutboxes);
  if (openAll !== undefined) await groups.assertWhole(openAll);
  let results: MoveResult[];
  let areFamiliesWhole = false;
  try {
    if (await families.begin(openAll ?? (async () => pairs.map(({ source }) => source)))) {
      await groups.copy();
      const moves = pairs.map((pair) => ({ to, groups, families, ...pair }));
      results = await moveInPasses(host, moves, families);
      areFamiliesWhole = await families.finish();
    } else {
      results = await Promise.all(pairs.map(nothingMoved));
      for (const result of results) host.onPass(result);
    }
  } finally {
    if (!areFamiliesWhole) await giveUp(host, families);
  }
  host.onResults(results);
  const waiting = areFamiliesWhole ? await groups.finish() : 0;
  if (waiting > 0)
    host.warn(
      `${counted(waiting, "group")} cannot complete until the old queues are empty. Run this command again`,
    );
  return areFamiliesWhole && waiting === 0 && results.every(({ held }) => held === 0);
}

async function assertDifferent(pairs: readonly MovingQueue[], platform: Platform): Promise<void> {
  for (const { source, target } of pairs)
    if (await isSameStore(new ScheduleStore(target, platform), new ScheduleStore(source, platform)))
      throw new SameBrokerError();
}

/** Moves the jobs of all queues. Passes over them again until no member of a family was left behind. */
async function moveInPasses(
  host: ReportingHost,
  moves: readonly Move[],
  families: FamilyMove,
): Promise<MoveResult[]> {
  const results: MoveResult[] = [];
  for (let before = -1; before < families.batches;) {
    before = families.batches;
    for (const [n, move] of moves.entries()) {
      const result = await moveQueue(host, move);
      const { moved = 0, duplicates = 0 } = results[n] ?? {};
      if (results[n] === undefined || result.moved + result.duplicates > 0) host.onPass(result);
      results[n] = {
        ...results[n],
        ...result,
        moved: moved + result.moved,
        duplicates: duplicates + result.duplicates,
      };
    }
  }
  return results;
}

async function nothingMoved({ source }: MovingQueue): Promise<MoveResult> {
  return { queue: source.name, moved: 0, duplicates: 0, held: (await source.sizes()).held };
}

/** Resumes the queues that can go on after an unfinished move, and names the others. */
async function giveUp(host: MoveHost, families: FamilyMove): Promise<void> {
  // If the old broker has failed, these pauses end by themselves.
  await families.giveUp().catch(() => {});
  if (families.paused.length === 0) return;
  host.warn(
    `Paused until all parents and children have moved: ${families.paused.join(", ")}. Run this command again`,
  );
}
