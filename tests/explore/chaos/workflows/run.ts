/**
 * Runs workflows while workers and the server are killed and frozen. Checks that no run is lost or stranded, no
 * finished step repeats, no undo is skipped, `onFailure` comes once, and `delete` leaves no record
 * that no worker would sweep.
 *
 * @module
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Dice } from "../../simulation/dice.ts";
import type { Counts } from "../disturb.ts";
import type { ChaosOptions } from "../run.ts";
import { type Calls, type Fact, type Order, STEPS } from "./app.ts";
import { startSite } from "./sites.ts";

/** How many runs each producer plays at a time. */
const AT_ONCE = 4;
/** The time limit for all runs to end after the faults, in milliseconds. */
const DRAIN_MS = 60_000;
/** A run with this padding outgrows its job. */
const PAGED = 120_000;
const ENDS = { returns: "done", fails: "failed", hangs: "cancelled" } as const;

export interface WorkflowReport extends Partial<Counts> {
  readonly runs: number;
  readonly undos: number;
  readonly cutDeletes: number;
  readonly problems: readonly string[];
}

type Found = Awaited<ReturnType<Calls["find"]>>;
/** The values that were reported for each fact of a run. */
type Facts = Map<string, Set<string>>;

export async function runWorkflows(options: ChaosOptions): Promise<WorkflowReport> {
  await using stack = new AsyncDisposableStack();
  const directory = await mkdtemp(join(tmpdir(), "eddy-chaos-"));
  stack.defer(() => rm(directory, { recursive: true, force: true }));
  const runs = new Map<string, { readonly order: Order; readonly facts: Facts; end?: Found }>();
  const ledger = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      for (const [id, name, value] of (await request.json().catch(() => [])) as Fact[]) {
        const { facts } = runs.get(id)!;
        facts.set(name, (facts.get(name) ?? new Set<string>()).add(value));
      }
      return new Response();
    },
  });
  stack.defer(() => ledger.stop(true));
  const site = await startSite(stack, { ...options, directory, env: { FACTS_URL: ledger.url.href } });
  const { calls } = site;
  const dice = new Dice(options.seed, "workflows");
  let givesUpAt = Infinity;
  const deletedAmidFaults = new Set<string | undefined>();

  /** Repeats a call until its reply is wanted. Rejects only after the time limit. */
  async function until<T>(call: () => Promise<T>, isWanted = (_: T) => true): Promise<T> {
    for (; ; await Bun.sleep(150)) {
      const isLast = performance.now() > givesUpAt;
      try {
        const reply = await call();
        if (isLast || isWanted(reply)) return reply;
      } catch (error) {
        if (isLast) throw error;
      }
    }
  }

  async function play(id: string, order: Order): Promise<Found> {
    await until(() => calls.enqueue(id, order));
    await Bun.sleep(dice.whole(0, 300));
    await until(() => calls.signal(id));
    if (order.role === "hangs") {
      await Bun.sleep(dice.whole(0, 600));
      await until(() => calls.cancel(id));
    }
    const end = await until(
      () => calls.find(id),
      ({ state }) => state === "done" || state === "dead",
    );
    if (givesUpAt === Infinity) deletedAmidFaults.add(id);
    await until(() => calls.delete(id));
    return end;
  }

  const problems: string[] = [];
  async function start(order: Order): Promise<void> {
    const id = `r${runs.size}`;
    const run = { order, facts: new Map() };
    runs.set(id, run);
    await play(id, order).then(
      (end) => Object.assign(run, { end }),
      (error) => problems.push(`${id}: ${error}`),
    );
  }

  const playing = Array.from({ length: options.producers * AT_ONCE }, async () => {
    while (givesUpAt === Infinity) {
      const role = dice.pick(["returns", "fails", "hangs"] as const);
      await start({ role, padding: dice.pick([0, 0, 1_000, PAGED]) });
    }
  });
  const counts = await site.disturb(new Dice(options.seed, "deeds"));
  givesUpAt = performance.now() + DRAIN_MS;
  // This run has pages, and no fault disturbs its delete.
  await Promise.all([...playing, start({ role: "fails", padding: PAGED })]);
  const left = await until(calls.left, ({ busy }) => busy.length === 0);
  const isNats = options.adapter === "nats";
  let undos = 0;
  for (const [id, { order, facts, end }] of runs) {
    undos += STEPS.filter((step) => facts.has(`undo ${step}`)).length;
    if (end) problems.push(...faultsOf(order, facts, end).map((fault) => `${id} ${order.role}: ${fault}`));
  }
  // A crash may interrupt a delete. The pages' owner must then be left too, because it has a worker delete them.
  const cut = left.records.filter(({ job }) => deletedAmidFaults.has(job));
  // On NATS, each delete leaves an owner without a job, for the pages that a frozen worker writes late.
  const late = left.records.filter(({ run, job }) => run && !job && isNats);
  const swept = new Set([...cut, ...late].map(({ run }) => run));
  const strays = left.records.filter(({ name, run = name.split(":")[1] }) => !swept.has(run));
  problems.push(
    ...site.crashes(),
    ...(isNats ? left.unfinished : left.busy).map((what) => `stranded: ${what}`),
    ...strays.map(({ name }) => `left behind: ${name}`),
  );
  return { runs: runs.size, undos, cutDeletes: cut.length, ...counts, problems };
}

function* faultsOf({ role, padding }: Order, facts: Facts, end: Found): Generator<string> {
  if (end.status !== ENDS[role]) return yield `ended as ${JSON.stringify(end)}`;
  for (const [name, values] of facts) if (values.size > 1) yield `${name} has ${values.size} values`;
  if (facts.get("padding")?.has(String(padding)) === false) yield "a value was cut";
  const isUndone = role !== "returns";
  for (const step of STEPS) {
    const hasFinished = facts.has(step) || end.done.includes(step);
    if (!hasFinished && role !== "hangs") yield `${step} was skipped`;
    if (facts.has(`undo ${step}`) !== (hasFinished && isUndone)) yield `wrong undo of ${step}`;
  }
  const [alert] = facts.get("alert") ?? [];
  if (alert?.split(" ")[0] !== (isUndone ? ENDS[role] : undefined)) yield `onFailure got ${alert}`;
}
