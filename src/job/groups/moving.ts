/**
 * Moves groups to another broker, while workers may run at both. Each step may be repeated after a crash.
 *
 * 1. Before a member moves, the new broker gets its group with all counts at 0. Both copies are marked as
 *    moving. Each counts what happens at its broker, and neither completes.
 * 2. When the old queues are empty, their counts are added to the new copy, and the old one is deleted.
 *
 * @module
 */
import { type FullQueue, MEMBER_HEADER, type MovedJob } from "../../broker.ts";
import { NotSupportedError } from "../../errors.ts";
import { NO_MEMBERS, readMembership } from "./headers.ts";
import { allGroups } from "./lookup.ts";

/** A queue that jobs can leave and enter. */
export type MovableQueue = FullQueue & Required<Pick<FullQueue, "moveOut" | "moveIn">>;

/** A queue at the old broker and at the new one. */
export interface MovingQueue {
  readonly source: MovableQueue;
  readonly target: MovableQueue;
}

export class GroupMove {
  readonly #queues: readonly MovingQueue[];
  /** The ids of the groups that need no copy any more. */
  readonly #known = new Set<string>();

  constructor(queues: readonly MovingQueue[]) {
    this.#queues = queues;
  }

  /**
   * Refuses to move only a part of nested groups. The outer one would never learn that the inner one ended.
   *
   * @param openAll returns all queues of the old broker. Only called if a group moves.
   */
  async assertWhole(openAll: () => Promise<readonly FullQueue[]>): Promise<void> {
    const sources = this.#queues.map(({ source }) => source);
    const pages = await Promise.all(sources.map((source) => source.groups({ after: "", limit: 1 })));
    if (!pages.some((page) => page.length > 0)) return;
    const moving = new Set(sources.map(({ name }) => name));
    for (const queue of await openAll()) {
      for (const { id, outer, whenDone } of await allGroups(queue)) {
        if (outer === undefined) continue;
        const tied = [readMembership(outer).queue, queue.name, whenDone.queue];
        const goes = tied.find((name) => moving.has(name));
        const stays = tied.find((name) => !moving.has(name));
        if (goes === undefined || stays === undefined) continue;
        throw new NotSupportedError(
          `Cannot move queue ${goes} without queue ${stays}: the nested group ${id} needs both. Move them in one command`,
        );
      }
    }
  }

  /** Copies the groups of all queues. Call before any job moves. */
  async copy(): Promise<void> {
    for (const { source, target } of this.#queues) {
      for (const { createdAt: _, ...group } of await allGroups(source)) {
        const { id } = group;
        this.#known.add(id);
        if (group.moving === "out") continue;
        const [other] = await target.groups({ id });
        if (group.moving === "in" || (other !== undefined && other.moving !== "in")) {
          throw new NotSupportedError(
            `Cannot move group ${id} of queue ${source.name}: both brokers are the same, or an earlier move is unfinished. Finish that move first`,
          );
        }
        await target.changeGroup({ kind: "open", id, group: { ...group, counts: NO_MEMBERS, moving: "in" } });
        await source.changeGroup({ kind: "leave", id });
      }
    }
  }

  /** Copies groups that began during the move. Call before these jobs arrive. */
  async copyFor(jobs: readonly MovedJob[]): Promise<void> {
    const { size } = this.#known;
    for (const membership of jobs.flatMap(({ headers }) => headers[MEMBER_HEADER] ?? []))
      this.#known.add(readMembership(membership).id);
    if (this.#known.size > size) await this.copy();
  }

  /** Hands the groups over, if the old queues are empty. Returns how many have to wait for another run. */
  async finish(): Promise<number> {
    let isEmpty = true;
    // Counts twice, because a job may end meanwhile and add others to a queue that was counted already.
    for (const { source } of this.#known.size > 0 ? [...this.#queues, ...this.#queues] : []) {
      const { ready, delayed, held, dead } = await source.sizes();
      isEmpty &&= ready + delayed + held + dead === 0;
    }
    let waiting = 0;
    for (const queue of this.#queues) {
      if (isEmpty) await handOver(queue, this.#known);
      else waiting += (await allGroups(queue.source)).filter(({ moving }) => moving === "out").length;
    }
    return waiting;
  }
}

async function handOver({ source, target }: MovingQueue, known: ReadonlySet<string>): Promise<void> {
  for (const { id, counts, moving } of await allGroups(source)) {
    if (moving !== "out") continue;
    await target.changeGroup({ kind: "arrive", id, counts });
    await source.changeGroup({ kind: "forget", id });
  }
  // Forgets the copies of groups that ended at the old broker during this move.
  // An unknown group stays, because it may be arriving from a third broker.
  for (const { id, moving } of await allGroups(target))
    if (moving === "in" && known.has(id)) await target.changeGroup({ kind: "forget", id });
}
