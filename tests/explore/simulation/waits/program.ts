/**
 * Generates handlers that mix steps, sleeps, signals and children, and runs them.
 *
 * @module
 */
import { ChildFailedError, type Job, PermanentError, queue } from "../../../../src/mod.ts";
import type { Dice } from "../dice.ts";

/** A part of a handler. Its `path` is unique in its world, and is what it returns if all goes well. */
export interface Part {
  readonly kind:
    | "step"
    | "flaky"
    | "sleep"
    | "signal"
    | "timed"
    | "race"
    | "mail"
    | "child"
    | "doomed"
    | "all"
    | "series";
  readonly path: string;
  readonly ms: number;
  readonly parts: readonly Part[];
}

export const QUEUES = [queue<Part>("first"), queue<Part>("second")] as const;
export const mails = queue<string>("mails");

export function generate(dice: Dice, path: string, depth = 0): Part {
  const isLeaf = depth > 0 && (depth > 3 || dice.chance(0.55));
  const kind = dice.pick<Part["kind"]>(
    isLeaf
      ? ["step", "flaky", "sleep", "signal", "timed", "race", "mail", "doomed"]
      : ["child", "child", "all", "series"],
  );
  const length = isLeaf ? 0 : kind === "child" ? 1 : dice.whole(2, 3);
  return {
    kind,
    path,
    ms: dice.whole(0, 3_000),
    parts: Array.from({ length }, (_, n) => generate(dice, `${path}.${n}`, depth + 1)),
  };
}

/** Returns the names of the signals that a job waits for, without those of its children. */
export function signalsOf({ kind, path, parts }: Part): string[] {
  if (kind === "child") return [];
  return ["signal", "timed", "race"].includes(kind) ? [path] : parts.flatMap(signalsOf);
}

/** The calls with which a handler reports to its world. */
export interface Outside {
  work(ms: number): Promise<void>;
  called(part: Part): void;
  /** Call in a step's function. Returns how often it has run. */
  ran(path: string): number;
  /** `value` is undefined after a timeout, or the reason of a child's failure. */
  returned(part: Part, value: unknown): void;
  /** Call in a step that acts on a value. */
  actedOn(path: string, value: unknown): void;
}

export async function handle(job: Job<Part>, outside: Outside): Promise<unknown> {
  if (job.headers.doomed) throw new PermanentError("doomed");
  await run(job, job.body, outside);
  return job.body.path;
}

async function run(job: Job, part: Part, outside: Outside): Promise<void> {
  outside.called(part);
  const value = await start(job, part, outside);
  outside.returned(part, value);
  if (["timed", "race", "child"].includes(part.kind))
    await job.step(`act ${part.path}`, () => outside.actedOn(part.path, value));
}

async function start(job: Job, part: Part, outside: Outside): Promise<unknown> {
  const { kind, path, ms, parts } = part;
  const work = async () => {
    if (outside.ran(path) < 3 && kind === "flaky") throw new Error("flaky");
    await outside.work(ms / 10);
    return path;
  };
  if (kind === "step") return job.step(path, work);
  if (kind === "flaky") return job.step(path, work, { maxAttempts: 3 });
  if (kind === "signal") return job.waitFor(path);
  if (kind === "timed") return job.waitFor(path, { timeout: ms });
  if (kind === "race") return Promise.race([job.waitFor(path), job.sleep(path, ms)]);
  if (kind === "sleep") await job.sleep(path, ms);
  else if (kind === "mail") await job.enqueue(mails, path);
  else if (kind === "all") await Promise.all(parts.map((one) => run(job, one, outside)));
  else if (kind === "series") for (const one of parts) await run(job, one, outside);
  else {
    const body = parts[0] ?? { ...part, path: `${path}.0` };
    const options = { headers: kind === "doomed" ? { doomed: "yes" } : {} };
    try {
      return String(await job.invoke("child", QUEUES[ms % 2 ? 0 : 1], body, options)).slice(0, -2);
    } catch (error) {
      if (error instanceof ChildFailedError) return error.reason;
      throw error;
    }
  }
  return path;
}
