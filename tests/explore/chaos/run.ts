/**
 * A chaos run: producers and workers as processes on a real broker, with kills, freezes, restarts and network
 * faults at random times from a seed. Then the faults end, and all jobs must finish.
 *
 * @module
 */
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../../support/until.ts";
import { Dice } from "../simulation/dice.ts";
import { explain, type Repeat } from "./causes.ts";
import { type Counts, disturb } from "./disturb.ts";
import { type AdapterName, type ChaosEngine, startEngine } from "./engines.ts";
import type { Eye } from "./eye.ts";
import { Member, type Program } from "./member.ts";
import { type Note, readNotes } from "./notes.ts";
import { LEASE_MS } from "./settings.ts";
import { STALLED, type Trouble, Troubles, watchStalls } from "./troubles.ts";
import { type Findings, judge } from "./verdict.ts";

export interface ChaosOptions {
  readonly adapter: AdapterName;
  /** How long there are faults, in seconds. */
  readonly seconds: number;
  readonly seed: number;
  /** The number of processes of each kind. */
  readonly workers: number;
  readonly producers: number;
  readonly say?: (line: string) => void;
}

export interface ChaosReport extends Findings, Counts {
  readonly adapter: AdapterName;
  readonly seed: number;
  /** True if confirmed acks survive a kill of the broker. */
  readonly keepsAcks: boolean;
  readonly faults: number;
  /** Each repeat of an innocent job, with its cause. */
  readonly runsAgain: readonly Repeat[];
  /**
   * The time from the end of the faults until no job was left, in milliseconds. Undefined if jobs were left.
   */
  readonly drainedMs: number | undefined;
  /**
   * Jobs that the broker shows as held although they have finished. A killed nats-server may forget that it
   * removed acked messages, and never delivers them again.
   */
  readonly keptFinished: number;
  /** Processes that ended unexpectedly. */
  readonly crashes: readonly string[];
}

/**
 * The time limit for all jobs to finish after the faults: milliseconds, plus a share of the run's duration.
 */
const DRAIN_MS = 60_000;
const DRAIN_SHARE = 0.5;
/** For this many leases, no finished job that is shown as held may be delivered again. */
const STILL_LEASES = 4;

interface Stage {
  readonly engine: ChaosEngine;
  readonly eye: Eye;
  readonly workers: readonly Member[];
  readonly producers: readonly Member[];
  readonly troubles: Troubles;
  notes(): Note[];
}

/** Runs chaos on one broker. */
export async function runChaos(options: ChaosOptions): Promise<ChaosReport> {
  const { adapter, seed, workers, producers } = options;
  const directory = await mkdtemp(join(tmpdir(), "eddy-chaos-"));
  const troubles = new Troubles();
  const unwatch = watchStalls((ms) => troubles.add(STALLED, "machine", ms));
  const engine = await startEngine(adapter, { directory, seed, troubles });
  const members: Member[] = [];
  const add = async (program: Program, letter: string, count: number): Promise<Member[]> => {
    const added: Member[] = [];
    for (let n = 1; n <= count; n += 1) {
      const name = `${letter}${n}`;
      const link = await engine.link(name);
      added.push(new Member({ program, name, directory, seed, troubles, ...link }));
    }
    members.push(...added);
    return added;
  };
  try {
    const eye = await engine.eye();
    try {
      return await play(options, {
        engine,
        eye,
        workers: engine.notes === undefined ? await add("worker_main.ts", "w", workers) : [],
        producers: await add(engine.producer, "p", producers),
        troubles,
        notes: () => [...readNotes(directory), ...(engine.notes ?? [])],
      });
    } finally {
      await eye.close();
    }
  } finally {
    unwatch();
    await Promise.all(members.map((one) => one.end()));
    await engine.stop();
    await rm(directory, { recursive: true, force: true });
  }
}

async function play(options: ChaosOptions, stage: Stage): Promise<ChaosReport> {
  const { adapter, seconds, seed, say = () => {} } = options;
  const { engine, eye, workers, producers, troubles } = stage;
  const members = [...workers, ...producers];
  for (const one of members) one.start();
  // On a busy machine, the kills could otherwise come faster than a producer starts.
  await until("a job is accepted", () => stage.notes().some(({ word }) => word === "accepted"));
  const counts = await disturb(engine, members, new Dice(seed, "deeds"), seconds * 1_000);
  engine.calm();
  const calmAtMs = Date.now();
  const faults = engine.faults();
  say(`faults over: ${JSON.stringify({ ...counts, faults: faults.length })}`);
  await Promise.all(producers.map((one) => one.stop(30_000)));
  const left = await untilEmpty(stage, DRAIN_MS + seconds * 1_000 * DRAIN_SHARE);
  const emptyAtMs = Date.now();
  if (left === undefined) for (const line of await eye.tell()) say(line);
  await Promise.all(workers.map((one) => one.stop(15_000)));
  const dead = await eye.deadLetters();
  const notes = stage.notes();
  // Finished jobs that are shown as held are not left to run.
  const keeps = left !== undefined && left > 0;
  const drainedAtMs = keeps ? notes.reduce((last, { atMs }) => Math.max(last, atMs), calmAtMs) : emptyAtMs;
  const poisoned = new Set(notes.filter(({ word }) => word === "acceptedPoison").map(({ id }) => id));
  for (const { id } of dead.poison) poisoned.add(id);
  const findings = judge({
    notes,
    deadWork: dead.work,
    deadPoison: dead.poison,
    calmAtMs,
    drainedAtMs,
    countsExactly: engine.keepsAcks,
  });
  const all = [...troubles.records, ...faults];
  for (const line of gapOf(findings, notes, all)) say(line);
  return {
    adapter,
    seed,
    keepsAcks: engine.keepsAcks,
    ...counts,
    faults: faults.length,
    keptFinished: left ?? 0,
    drainedMs: left === undefined ? undefined : drainedAtMs - calmAtMs,
    crashes: members.flatMap((one) => one.crashes),
    ...findings,
    runsAgain: explain({
      notes,
      troubles: all,
      isAsked: (id) => !poisoned.has(id),
      leaseMs: LEASE_MS,
      sharesLock: engine.sharesLock,
      forgetsMs: engine.forgetsMs,
      movesByCopy: engine.movesByCopy,
    }),
  };
}

/**
 * Waits until the queues have nothing but dead letters, up to a time limit. Returns the number of finished
 * jobs that are still shown as held, or undefined if jobs are left to run.
 */
async function untilEmpty({ engine, eye, notes }: Stage, withinMs: number): Promise<number | undefined> {
  const deadline = performance.now() + withinMs;
  let stillSince = performance.now();
  while (performance.now() < deadline) {
    const { open, held } = await eye.left().catch(() => ({ open: 1, held: 0 }));
    if (open + held === 0) return 0;
    if (engine.keepsAcks || open > 0 || !allEnded(notes())) stillSince = performance.now();
    else if (performance.now() - stillSince > STILL_LEASES * LEASE_MS) return held;
    await Bun.sleep(100);
  }
  return undefined;
}

/** True if the notes show the end of every accepted job. */
function allEnded(notes: readonly Note[]): boolean {
  const ended = new Set(notes.filter(({ word }) => word === "end").map(({ id }) => id));
  return notes.every(({ word, id }) => word !== "accepted" || ended.has(id));
}

function countBy(notes: readonly Note[], key: (note: Note) => string): Map<string, number> {
  const counts = new Map<string, number>();
  for (const note of notes) counts.set(key(note), (counts.get(key(note)) ?? 0) + 1);
  return counts;
}

/** Pauses longer than this are explained, in milliseconds. */
const LONG_GAP_MS = 5_000;

/** Returns details about the longest time without progress, if it was long. */
function gapOf(findings: Findings, notes: readonly Note[], troubles: readonly Trouble[]): string[] {
  const { longestGapFromMs: fromMs, longestGapMs } = findings;
  if (longestGapMs < LONG_GAP_MS) return [];
  const toMs = fromMs + longestGapMs;
  const within = notes.filter(({ atMs }) => atMs > fromMs && atMs < toMs);
  const seen = (ms: number) => `${ms - fromMs} ms`;
  return [
    `nothing began or ended for ${longestGapMs} ms; meanwhile:`,
    ...[...countBy(within, ({ word, by }) => `${word} by ${by}`)].map(
      ([what, count]) => `  ${count} × ${what}`,
    ),
    ...troubles
      .filter((one) => one.toMs >= fromMs && one.fromMs <= toMs)
      .map((one) => `  ${seen(one.fromMs)} to ${seen(one.toMs)}: ${one.whom} ${one.kind}`),
  ];
}
