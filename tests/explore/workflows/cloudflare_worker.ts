/**
 * A Worker that runs generated programs on Cloudflare Workflows. A thin layer gives `step` the shape of a run.
 *
 * @module
 */
import type { Run, Step } from "../../../src/mod.ts";
import { type Effects, interpret } from "./interpreter.ts";
import type { Program } from "./program.ts";

/** The parts of Cloudflare's interface that the layer uses. */
interface WorkflowStep {
  do(name: string, config: object, work: () => unknown): Promise<unknown>;
  sleep(name: string, ms: number): Promise<void>;
  waitForEvent(name: string, options: { type: string; timeout: number }): Promise<{ payload: unknown }>;
}

interface Instance {
  status(): Promise<{ status: string; output: unknown }>;
  sendEvent(event: { type: string; payload: unknown }): Promise<void>;
}

interface Env {
  readonly PROGRAMS: { create(options: { id: string; params: Program }): Promise<Instance> };
}

export interface Report {
  readonly status: string;
  readonly output: unknown;
  /** The attempts of each step. */
  readonly attempts: Record<string, number>;
}

interface Notes extends Pick<Report, "attempts"> {
  readonly events: { type: string; payload: unknown }[];
}

const HOUR_MS = 3_600_000;
const notes = new Map<string, Notes>();
const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

function asRun(step: WorkflowStep): Run {
  return {
    step: (name: string, work: (step?: Step) => unknown, { maxAttempts }: { maxAttempts: number }) =>
      step.do(name, { retries: { limit: maxAttempts - 1, delay: 10, backoff: "constant" } }, async () =>
        work(),
      ),
    sleep: (name: string, ms: number) => step.sleep(name, ms),
    // Cloudflare throws after the timeout, and takes 0 for none.
    waitFor: (type: string, { timeout = HOUR_MS }) =>
      step.waitForEvent(type, { type, timeout: timeout + 1 }).then(
        ({ payload }) => payload,
        () => undefined,
      ),
  } as unknown as Run;
}

export function runProgram(
  { instanceId, payload }: { instanceId: string; payload: Program },
  step: WorkflowStep,
  NonRetryableError: new (message: string) => Error,
): Promise<unknown> {
  const { attempts, events } = notes.get(instanceId) as Notes;
  const effects: Omit<Effects, "undo" | "invoke" | "enqueue"> = {
    repeatsNames: payload.repeatsNames,
    spareAttempts: 0,
    timeoutMs: HOUR_MS,
    backoffMs: 10,
    async attempt({ behavior, ms, size = 0 }, path) {
      const attempt = (attempts[path] ?? 0) + 1;
      attempts[path] = attempt;
      await pause(ms);
      if (behavior === "permanent") throw new NonRetryableError("never");
      if (behavior === "fails" || (behavior === "flaky" && attempt < 3)) throw new Error("not now");
      return `<${path}>${"x".repeat(size)}`;
    },
    expectSignal: (type, path) => void events.push({ type, payload: path }),
  };
  return interpret(asRun(step), payload.body, "0", effects as Effects);
}

/** Runs the program in the request's body to its end. */
export async function fetch(request: Request, env: Env): Promise<Response> {
  const id = crypto.randomUUID();
  const own: Notes = { attempts: {}, events: [] };
  notes.set(id, own);
  const instance = await env.PROGRAMS.create({ id, params: (await request.json()) as Program });
  for (;;) {
    await pause(150);
    const { status, output } = await instance.status();
    if (status === "complete" || status === "errored")
      return Response.json({ status, output, attempts: own.attempts } satisfies Report);
    for (const event of own.events.splice(0)) await instance.sendEvent(event);
  }
}
