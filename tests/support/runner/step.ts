/**
 * Runs one test file or check in a process of its own, and reads its results.
 *
 * `bun test --parallel` cannot replace this. Its files share processes, a file without a test passes, and
 * nothing ends an endless loop.
 *
 * @module
 */
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, statfsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

export const LOGS = "node_modules/.cache/test-logs";
/** Without it, each Node process strips the types of the source again. */
const NODE_COMPILE_CACHE = resolve("node_modules/.cache/node");

/** Servers keep their data here, because one file's large writes can stall every commit on a disk for seconds. */
const MEMORY_FOLDER = "/dev/shm";
const LEAST_FREE_BYTES = 8e9;

function hasRoomInMemory(): boolean {
  if (!existsSync(MEMORY_FOLDER)) return false;
  const { bavail, bsize } = statfsSync(MEMORY_FOLDER);
  return bavail * bsize >= LEAST_FREE_BYTES;
}

/** These only end what hangs, so they leave room for a busy machine. */
export const TEST_TIMEOUT_MS = 180_000;
const STEP_TIMEOUT_MS = 20 * 60_000;
const LONG_STEP_TIMEOUT_MS = 4 * 3_600_000;

export interface Step {
  /** The path of a test file, or the name of a script in package.json. */
  readonly name: string;
  readonly needs: readonly string[];
  /** The share of the file's cases to run, such as `2/8`. Default: all. */
  readonly slice?: string;
}

export interface Result {
  readonly name: string;
  readonly passed: number;
  /** One line for each failure. */
  readonly failures: readonly string[];
  readonly seconds: number;
  /** The processor time, with that of the processes which the step waited for. */
  readonly cpuSeconds: number;
  readonly output: string;
}

/** With `isRelease`, tests have their long size. */
export async function runStep({ name, needs, slice }: Step, isRelease: boolean): Promise<Result> {
  const isTestFile = /\.tsx?$/.test(name);
  const command = isTestFile
    ? [process.execPath, "test", `--timeout=${TEST_TIMEOUT_MS}`, `./${name}`]
    : ["npm", "run", "-s", name];
  const title = slice === undefined ? name : `${name}.${slice.replace("/", "of")}`;
  // A pipe would stay open for as long as any process that the test left behind.
  const log = join(LOGS, `${title}.log`);
  mkdirSync(dirname(log), { recursive: true });
  const file = openSync(log, "w");
  const startedAt = performance.now();
  const child = Bun.spawn(command, {
    env: {
      ...process.env,
      FORCE_COLOR: undefined,
      // The compiler and esbuild spend much of their time on collecting garbage.
      GOGC: "400",
      NODE_COMPILE_CACHE,
      TEST_NEEDS: needs.join(","),
      TEST_SERVERS_FOLDER: hasRoomInMemory() ? MEMORY_FOLDER : undefined,
      TEST_SLICE: slice,
      TEST_RELEASE: isRelease ? "1" : "",
    },
    stdio: ["ignore", file, file],
    timeout: isRelease ? LONG_STEP_TIMEOUT_MS : STEP_TIMEOUT_MS,
    killSignal: "SIGKILL",
  });
  const code = await child.exited;
  closeSync(file);

  const output = readFileSync(log, "utf8");
  const passed = Number(output.match(/^ *\d+(?= pass$)/gm)?.at(-1) ?? 0);
  // Bun lists failed tests again at its end.
  const failures = [...new Set(output.match(/(?<=^\(fail\) ).*/gm))];
  if (failures.length === 0 && code !== 0) failures.push(`ended with ${child.signalCode ?? `code ${code}`}`);
  if (failures.length === 0 && isTestFile && passed === 0) failures.push("ran no test");
  const seconds = (performance.now() - startedAt) / 1000;
  const cpuSeconds = Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1e6;
  return { name: title, passed, failures, output, seconds, cpuSeconds };
}
