/**
 * Moves families, which are parents and their children, while workers may run at both brokers. Answers and
 * cancels cannot cross between brokers, so no member may run while its family is split. Each step may be
 * repeated after a crash.
 *
 * 1. All old queues are paused, because any job may become a parent. This pause ends by itself after a crash.
 * 2. Running members end their runs, and Durable Objects deliver their outboxes.
 * 3. Before a member moves, its queue and those of its relatives are paused for good, at both brokers.
 * 4. When all have arrived, the relatives of jobs that were cancelled meanwhile are notified. The pauses end.
 *
 * @module
 */

import { type FullQueue, GONE, type JobRef, type JobState, type MovedJob } from "../broker.ts";
import { NotSupportedError } from "../errors.ts";
import type { MovableQueue, MovingQueue } from "../job/groups/moving.ts";
import { shownId } from "../names.ts";
import type { Platform } from "../platform.ts";
import { NOT_DONE } from "../port/states.ts";
import { sleep } from "../util/async.ts";
import { type FamilyLink, linksDown, linksOf, linksUp, storedLinks, storeLinks } from "./links.ts";
import { beginPause, deleteRecord, endPause, pauseLeftMs } from "./pauses.ts";

/** The length of the pause that ends by itself, in milliseconds. It is renewed after a third. */
const PAUSE_MS = 60_000;
/** How long the command waits for running members, and how often it polls, in milliseconds. */
const WAIT_MS = 5_000;
const POLL_MS = 200;
/** How many jobs of each state are searched for members in advance. Others are found in their batch. */
const MAX_SEARCHED = 1_000;
/** The most lookups in flight. */
const CONCURRENCY = 16;

type Side = ReadonlyMap<string, MovableQueue>;

export class FamilyMove {
  /** How many batches with members have moved in this call of the command. */
  batches = 0;
  readonly #platform: Platform;
  /** The queues by name. */
  readonly #sources: Side;
  readonly #targets: Side;
  /** The old queues that have an outbox. */
  readonly #senders: readonly MovableQueue[];
  /** The queues that are paused for good. */
  readonly #stopped = new Set<FullQueue>();
  #renewAt = -Infinity;

  /** @param hasOutboxes true if the old queues reach each other through outboxes. */
  constructor(queues: readonly MovingQueue[], platform: Platform, hasOutboxes = false) {
    this.#platform = platform;
    this.#sources = new Map(queues.map(({ source }) => [source.name, source]));
    this.#targets = new Map(queues.map(({ target }) => [target.name, target]));
    this.#senders = hasOutboxes ? [...this.#sources.values()] : [];
  }

  /**
   * Call before any job moves. Returns false if members still run, so that no job may move yet.
   *
   * @param openAll returns all queues of the old broker.
   */
  async begin(openAll: () => Promise<readonly FullQueue[]>): Promise<boolean> {
    if (this.#sources.size === 0) return true;
    await this.keepPaused();
    const found: FamilyLink[][] = [];
    for (const target of this.#targets.values())
      for await (const [links] of storedLinks(target)) found.push(links);
    // A member deep in a long queue is not found here, but a relative that would run soon elsewhere is.
    const sources = [...this.#sources.values()];
    const sizes = await Promise.all(sources.map((source) => source.sizes()));
    const isLong = sizes.some(({ ready, delayed, dead }) => Math.max(ready, delayed, dead) > MAX_SEARCHED);
    for (const queue of isLong ? await openAll() : sources)
      for (const state of NOT_DONE) found.push(await peekLinks(queue, state, MAX_SEARCHED));
    const links = found.flat().filter((link) => queuesOf(link).some((name) => this.#sources.has(name)));
    this.#assertMovable(links);
    await this.#stop(this.#sources, links);
    const deadline = this.#platform.now() + WAIT_MS;
    while ((await this.#isMemberHeld()) || (await hasOutgoing(this.#senders))) {
      if (this.#platform.now() >= deadline) return false;
      await sleep(this.#platform, POLL_MS, undefined);
    }
    return true;
  }

  /** Call before each batch is made. */
  async keepPaused(): Promise<void> {
    if (this.#platform.now() < this.#renewAt) return;
    this.#renewAt = this.#platform.now() + PAUSE_MS / 3;
    // A broker without an index gets no such pause, because its plain queues may be unable to store one.
    // Its workers have to be stopped anyway.
    for (const source of this.#sources.values())
      if (!source.lacksJobIndex) await beginPause(source, this.#platform, PAUSE_MS);
  }

  /** @throws {NotSupportedError} if these jobs have relatives that cannot move with them. */
  async assertWhole(source: FullQueue, jobs: readonly MovedJob[]): Promise<void> {
    this.#assertMovable(await linksOf(source, jobs));
  }

  /** Call before these jobs arrive. */
  async prepareFor(source: FullQueue, jobs: readonly MovedJob[]): Promise<void> {
    const queue = source.name;
    const target = this.#targets.get(queue);
    const links = await linksOf(source, jobs);
    if (target === undefined || links.length === 0) return;
    this.batches += 1;
    // A child whose parent has ended gets no link, or `#reunite` would cancel it.
    // A parent that has moved already has stored its own links.
    const up = jobs.flatMap((job) => (job.diedAt === undefined ? linksUp(queue, job) : []));
    const isAlive = await lookUp(
      this.#sources,
      up.map(({ parent }) => parent),
    );
    await this.#stop(this.#sources, links);
    await this.#stop(this.#targets, links);
    const down = await linksDown(source, jobs);
    await storeLinks(target, this.#platform, [...down, ...up.filter(({ parent }) => isAlive(parent))]);
  }

  /** Ends the pauses. Returns false instead if a member is still at the old broker. */
  async finish(): Promise<boolean> {
    for (const target of this.#targets.values()) {
      for await (const [links, record] of storedLinks(target)) {
        if (!(await this.#reunite(links))) return false;
        await deleteRecord(target, record);
      }
    }
    for (const queue of [...this.#targets.values(), ...this.#sources.values()])
      await endPause(queue, this.#platform.wallNow());
    this.#stopped.clear();
    return true;
  }

  /** The names of the queues that stay paused until the move is repeated. */
  get paused(): string[] {
    return [...new Set([...this.#stopped].map(({ name }) => name))].sort();
  }

  /** Call if the move ends early. Resumes the queues without members. */
  async giveUp(): Promise<void> {
    for (const source of this.#sources.values())
      if ((await pauseLeftMs(source)) < Infinity) await endPause(source, this.#platform.wallNow());
  }

  #assertMovable(links: readonly FamilyLink[]): void {
    for (const link of links) {
      const parent = `job ${shownId(link.parent.id)} of queue ${link.parent.queue}`;
      const stays = queuesOf(link).find((name) => !this.#sources.has(name));
      if (stays === undefined) continue;
      const goes = queuesOf(link).find((name) => name !== stays);
      throw new NotSupportedError(
        `Cannot move queue ${goes} without queue ${stays}: ${parent} has a child in ${link.child.queue}. ` +
          "Move them in one command",
      );
    }
  }

  async #stop(side: Side, links: readonly FamilyLink[]): Promise<void> {
    for (const queue of links.flatMap(queuesOf).flatMap((name) => side.get(name) ?? [])) {
      if (this.#stopped.has(queue)) continue;
      await beginPause(queue, this.#platform);
      this.#stopped.add(queue);
    }
  }

  async #isMemberHeld(): Promise<boolean> {
    for (const source of this.#sources.values()) {
      // Ends the leases of workers that have died, which no claim does in a paused queue.
      await source.moveOut(0);
      const { held } = await source.sizes();
      if (held > 0 && (await peekLinks(source, "held", held)).length > 0) return true;
    }
    return false;
  }

  /** Does what a cancel could not do across brokers. Returns false if a job has not arrived yet. */
  async #reunite(links: readonly FamilyLink[]): Promise<boolean> {
    const members = links.flatMap(({ parent, child }) => [parent, child]);
    const hasArrived = await lookUp(this.#targets, members);
    const missing = members.filter((member) => !hasArrived(member));
    if (missing.length > 0 && (await hasOutgoing(this.#senders))) return false;
    if (missing.some(await lookUp(this.#sources, missing))) return false;
    for (const { parent, child } of links) {
      if (hasArrived(parent) === hasArrived(child)) continue;
      if (hasArrived(child)) await this.#targets.get(child.queue)?.cancel(child.id);
      // If the child has answered, this is a repeat and changes nothing.
      else await this.#targets.get(parent.queue)?.signal(parent.id, child.id, GONE);
    }
    return true;
  }
}

function queuesOf({ parent, child }: FamilyLink): string[] {
  return [parent.queue, child.queue];
}

async function peekLinks(queue: FullQueue, state: JobState, limit: number): Promise<FamilyLink[]> {
  return linksOf(queue, await queue.peek(state, limit, { withBodies: false }));
}

/** Looks up jobs. Returns a function that is true for those that exist and are not done. */
async function lookUp(side: Side, jobs: readonly JobRef[]): Promise<(job: JobRef) => boolean> {
  const keyOf = ({ queue, id }: JobRef): string => `${queue}|${id}`;
  const left = new Map(jobs.map((job) => [keyOf(job), job])).entries();
  const found = new Set<string>();
  const findSome = async (): Promise<void> => {
    for (const [key, { queue, id }] of left) if (await side.get(queue)?.find(id, NOT_DONE)) found.add(key);
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, findSome));
  return (job) => found.has(keyOf(job));
}

/**
 * True if the outbox of one of these paused queues has entries: children, answers or follow-ups that would
 * miss a job that has moved meanwhile. They count as held, but are not listed.
 */
async function hasOutgoing(queues: readonly MovableQueue[]): Promise<boolean> {
  // An entry may cause another one, in a queue that was checked already.
  for (const queue of [...queues, ...queues]) {
    const { held } = await queue.sizes();
    if (held === 0) continue;
    const running = await queue.peek("held", held, { withBodies: false });
    if (held > running.length + ((await queue.moveOut(0))?.jobs.length ?? 0)) return true;
  }
  return false;
}
