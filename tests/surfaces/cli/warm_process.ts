/**
 * Runs commands one after another in a process that has loaded Eddy already. Loading is most of a command's
 * cost. `npm run test:release` gives each command a process of its own instead.
 *
 * Use `process.ts` to test the process itself: its signals, its streams, its end and the code that it loads.
 *
 * @module
 */
import { afterAll } from "bun:test";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sized } from "../../support/sized.ts";
import {
  type Ended,
  eddy as inOwnProcess,
  OWN_VARIABLES,
  RunningCommand,
  type RunOptions,
} from "./process.ts";
import type { CommandRequest } from "./warm_process_main.ts";

/** These commands run a user's handlers, start programs or examine their process. */
const NEED_OWN_PROCESS: readonly string[] = ["worker", "drain", "check", "doctor", "demo", "init"];

const idle: RunningCommand[] = [];
afterAll(() => Promise.all(idle.splice(0).map((one) => one.ended())));

/** Runs a command until it ends. */
export async function eddy(args: readonly string[], options: RunOptions = {}): Promise<Ended> {
  const { cwd = tmpdir(), env = {}, input = "" } = options;
  // The runtime reads its own variables only when it starts.
  const hasOtherVariables = Object.keys(env).some((name) => !OWN_VARIABLES.test(name));
  const needsOwn = NEED_OWN_PROCESS.includes(args[0] ?? "") || hasOtherVariables || typeof input !== "string";
  if (sized(needsOwn, true)) return await inOwnProcess(args, options);

  const warm = idle.pop() ?? start();
  try {
    const ended = await runIn(warm, { id: crypto.randomUUID(), args, cwd, env, input: input as string });
    idle.push(warm);
    return ended;
  } catch (error) {
    await warm[Symbol.asyncDispose]();
    throw error;
  }
}

function start(): RunningCommand {
  // With its cache of bytecode, Bun can fail to load a worker's file a second time.
  const env = { NODE_COMPILE_CACHE: "" };
  return new RunningCommand([process.execPath, join(import.meta.dir, "warm_process_main.ts")], { env });
}

async function runIn(warm: RunningCommand, request: CommandRequest): Promise<Ended> {
  const [outFrom, errFrom] = [warm.out.length, warm.err.length];
  warm.write(`${JSON.stringify(request)}\n`);
  const end = new RegExp(`${request.id} (\\d+)\n`);
  const [out, err] = await Promise.all([warm.outputs(end), warm.complains(end)]);
  return {
    code: Number(out[1]),
    out: out.input.slice(outFrom, out.index),
    err: err.input.slice(errFrom, err.index),
  };
}
