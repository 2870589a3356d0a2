/**
 * Runs many seeds in several processes.
 *
 * @module
 */
import { join } from "node:path";
import type { EngineName } from "./engines.ts";

/** The result of a seed. */
export interface SeedResult {
  readonly seed: number;
  /** The simulated time, in milliseconds. */
  readonly ms: number;
  /** The handlers that started, and the requests of workers and drains. */
  readonly starts: number;
  readonly requests: number;
  /** The starts that the end of a drain's budget interrupted. */
  readonly cutShort?: number;
  readonly promised?: string;
  /** The promises that an object's world broke after the first. */
  readonly alsoBroken?: readonly string[];
  readonly what?: string;
}

export interface PoolOptions {
  readonly from: number;
  readonly count: number;
  readonly processes: number;
  /** Default `"memory"`. */
  readonly engine?: EngineName;
  /** True to play only worlds with limits, keys or unique ids. */
  readonly limits?: boolean;
  /** The time after which a world counts as an endless loop, in real milliseconds. */
  readonly stallMs?: number;
  readonly heard?: (result: SeedResult) => void;
}

export interface PoolReport {
  readonly played: number;
  readonly failed: readonly SeedResult[];
  readonly starts: number;
  readonly cutShort: number;
  readonly requests: number;
  /** The simulated time of all worlds, and the real time, in milliseconds. */
  readonly simulatedMs: number;
  readonly tookMs: number;
}

/** Runs `count` seeds from `from` on. Returns their results. */
export async function playSeeds(options: PoolOptions): Promise<PoolReport> {
  const { from, count, processes } = options;
  const startedAt = performance.now();
  const results: SeedResult[] = [];
  const heard = (result: SeedResult) => {
    results.push(result);
    options.heard?.(result);
  };
  await Promise.all(
    Array.from({ length: Math.min(processes, count) }, (_, index) => {
      const own = Math.ceil((count - index) / processes);
      return playShard(options, from + index, own, heard);
    }),
  );
  const sum = (field: "starts" | "cutShort" | "requests" | "ms") =>
    results.reduce((total, one) => total + (one[field] ?? 0), 0);
  return {
    played: results.length,
    failed: results.filter((one) => one.promised !== undefined).sort((one, other) => one.seed - other.seed),
    starts: sum("starts"),
    cutShort: sum("cutShort"),
    requests: sum("requests"),
    simulatedMs: sum("ms"),
    tookMs: performance.now() - startedAt,
  };
}

/** Runs one shard. A world that hangs counts as failed, and the shard continues after it. */
async function playShard(
  { engine = "memory", limits = false, processes: step, stallMs = 120_000 }: PoolOptions,
  from: number,
  count: number,
  heard: (result: SeedResult) => void,
): Promise<void> {
  let next = from;
  let left = count;
  while (left > 0) {
    const child = Bun.spawn(
      [
        process.execPath,
        join(import.meta.dir, "shard.ts"),
        engine,
        ...[next, left, step].map(String),
        limits ? "limits" : "all",
      ],
      { stdout: "pipe", stderr: "inherit" },
    );
    let stalled = false;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const watch = () => {
      clearTimeout(timer);
      timer = setTimeout(() => {
        stalled = true;
        child.kill("SIGKILL");
      }, stallMs);
    };
    watch();
    let seed = next;
    for await (const line of lines(child.stdout)) {
      watch();
      if (line.startsWith("seed ")) seed = Number(line.slice(5));
      else if (line !== "") {
        heard(JSON.parse(line) as SeedResult);
        next = seed + step;
        left -= 1;
      }
    }
    clearTimeout(timer);
    const code = await child.exited;
    if (left === 0) return;
    const what = stalled
      ? `the world did not end within ${stallMs} ms`
      : `its process ended with code ${code}`;
    heard({ seed, ms: 0, starts: 0, requests: 0, promised: "livelock", what });
    next = seed + step;
    left -= 1;
  }
}

async function* lines(stream: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of stream) {
    const parts = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = parts.pop() as string;
    yield* parts;
  }
  if (rest !== "") yield rest;
}
