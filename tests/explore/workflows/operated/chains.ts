/**
 * Chains: jobs and runs that enqueue their successors, until an operator cancels their key or tag.
 *
 * @module
 */
import { type HandledQueue, queue, type Run } from "../../../../src/mod.ts";
import type { Books } from "./books.ts";
import type { Process, Setup } from "./setup.ts";
import { type Stage, waitUntil } from "./stage.ts";
import type { Chain } from "./story.ts";

interface Link {
  readonly seed: number;
  readonly chain: Chain;
  /** The key or the tag. */
  readonly owner: string;
  readonly lane: string;
  readonly index: number;
  /** Unset for a chain without an end. */
  readonly length?: number;
  /** True for a child that does its parent's work. It has neither key nor tag. */
  readonly isChild?: true;
}

const BYSTANDER_LENGTH = 6;
/** The operator repeats a cancel this often, as long as it says that work is left. */
const MAX_CANCELS = 8;

const queueOf = ({ chain: { route }, index }: Link) => queue<Link>(route[index % route.length]!);
const optionsOf = ({ chain, owner }: Link) => (chain.by === "key" ? { key: owner } : { tags: [owner] });

export function chainQueues(process: Process, { library, shared }: Setup): HandledQueue[] {
  const nextOf = (link: Link): Link | undefined =>
    link.index + 1 === link.length || library.get(link.seed)!.isOver
      ? undefined
      : { ...link, index: link.index + 1 };
  const work = async (
    link: Link,
    { id, queue }: { id: string; queue: string },
    key = id,
  ): Promise<string> => {
    if (process.isDead) await process.io(Infinity);
    const books = library.get(link.seed)!;
    // A plain job that runs twice gives its successor another id.
    const name = `${link.lane} ${link.index}${link.chain.route.includes("plain-links") ? ` as ${id}` : ""}`;
    const account = books.open(name, key);
    books.links.set(name, { lane: link.lane, index: link.index, queue, id });
    await process.io(link.chain.ms);
    books.act(name, account);
    return name;
  };
  const perform = async (run: Run<Link>): Promise<unknown> => {
    const link = run.body;
    const { style } = link.chain;
    const undo = (name: string): void => {
      if (!process.isDead) library.get(link.seed)!.accounts.get(name)!.isUndone = true;
    };
    if (style === "child" && !link.isChild)
      await run.invoke("child", queue<Link>("other-links"), { ...link, isChild: true });
    else await run.step("work", ({ idempotencyKey }) => work(link, run, idempotencyKey), { undo });
    const next = link.isChild ? undefined : await run.step("plan", () => nextOf(link));
    if (next === undefined) return;
    if (style === "continue") return run.continue(next);
    await run.enqueue(queueOf(next), next, optionsOf(next));
    if (style === "linger") await run.sleep("linger", 100);
  };
  const plain = queue<Link>("plain-links").handle(async (job) => {
    await work(job.body, job);
    const next = nextOf(job.body);
    if (next) job.enqueue(queueOf(next), next, optionsOf(next));
  }, shared);
  return [...["links", "other-links"].map((name) => queue<Link>(name).workflow(perform, shared)), plain];
}

export async function playChain(seed: number, chain: Chain, books: Books, stage: Stage): Promise<void> {
  const { jobs, distantJobs, sleep, isCalm } = stage;
  const owner = `customer${seed}`;
  const named = (name: string) =>
    name === "plain-links" ? queue<Link>(name).handle(() => {}) : queue<Link>(name).workflow(() => {});
  const begin = (lane: string, more: Partial<Link> = {}) => {
    const link = { seed, chain, owner, lane, index: 0, ...more };
    return jobs.enqueue(named(queueOf(link).name), link, optionsOf(link));
  };
  const linksOf = (lane: string) => [...books.links].filter(([, link]) => link.lane === lane);
  const reachOf = (lane: string): number => Math.max(0, ...linksOf(lane).map(([, { index }]) => index + 1));

  const lanes = Array.from({ length: chain.lanes }, (_, lane) => `lane${lane}`);
  for (const lane of lanes) await begin(lane);
  await begin("bystander", { owner: `${owner}x`, length: BYSTANDER_LENGTH });
  await stage.afterEnqueue?.();
  await sleep(chain.afterMs);

  const filter = { queue: [...new Set(chain.route)].map(named), [chain.by]: owner };
  for (let cancels = 1; ; cancels += 1) {
    const result = await distantJobs.bulk("cancel", filter);
    books.note(`OPERATOR cancel by ${chain.by}: ${JSON.stringify(result)}`);
    if (!result.isIncomplete) break;
    books.covered.add("work left");
    if (cancels === MAX_CANCELS) return books.violate("stops", "each cancel says that work is left");
  }
  books.covered.add(`chain by ${chain.by}`);
  const reached = lanes.map(reachOf);

  await begin("newcomer", { length: 1 });
  if (!(await waitUntil(stage, books, () => reachOf("newcomer") === 1)))
    books.violate("released", `the ${chain.by} is still held`);
  if (!(await waitUntil(stage, books, () => reachOf("bystander") === BYSTANDER_LENGTH)))
    books.violate("bystander", `its chain has ended after ${reachOf("bystander")} links`);
  await sleep(400);
  for (const [at, lane] of lanes.entries()) {
    const more = reachOf(lane) - reached[at]!;
    // A disturbed worker may have been about to begin one.
    if (more > (isCalm ? 0 : 1))
      return books.violate("stops", `${more} links of ${lane} began after the cancel`);
  }

  for (const [name, { queue, id }] of lanes.flatMap((lane) => linksOf(lane).slice(-1))) {
    if (queue === "plain-links") continue;
    const find = () => jobs.find(named(queue), id);
    // Lost writes may have taken the run with them.
    const hasEnded = async () => (await find())?.state === "done" || (books.hasFailedOver && !(await find()));
    if (!(await waitUntil(stage, books, hasEnded))) return books.violate("ends", `${name} has not ended`);
    const { status, notUndone } = (await find())?.run ?? {};
    const { hasActed, isUndone, isLost } = books.accounts.get(name)!;
    if (status === "cancelled" && hasActed && !isUndone && !isLost && !notUndone)
      books.violate("forgotten", `${name} of a cancelled run`);
  }
}
