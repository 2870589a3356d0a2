/** Programs that define, wrap, fake and control workflows. */
import * as v from "valibot";
import type { Client } from "../../../../src/http/clients/client.ts";
import { type ChatOptions, chat } from "../../../../src/integrations/ai/mod.ts";
import {
  type BackoffFunction,
  ChildFailedError,
  type FailedJob,
  type HandlerOptions,
  type InvokeOptions,
  type ListedRun,
  type Producer,
  queue,
  type Run,
  type RunDetails,
  type RunStatus,
  type RunStepOptions,
  type SendOptions,
  type SendResult,
  type Step,
  StepError,
  type WorkflowOptions,
} from "../../../../src/mod.ts";

const alerts = queue<FailedJob>("alerts").handle((job) => job.body.failedUndos?.join());
const labels = queue<string>("labels").workflow(async (run) => ({ text: run.body, at: new Date() }));
const schema = v.object({ cents: v.pipe(v.string(), v.transform(Number)), count: v.optional(v.number(), 1) });

const linear: BackoffFunction = (attempt) => attempt * 1_000;
const doubled: BackoffFunction = (attempt, error) => 2 * linear(attempt, error);
const options: WorkflowOptions = { backoff: doubled, deadline: "30d", timeout: "1m", onFailure: alerts };
const patient: InvokeOptions = { timeout: "1h" };

export function firstDelay({ backoff }: HandlerOptions): number | undefined {
  return typeof backoff === "function" ? backoff(1, undefined) : backoff?.baseMs;
}

export const orders = queue("orders", { body: schema }).workflow(async (run) => {
  const total: number = run.body.cents * run.body.count;
  const payment = await run.step(
    "charge",
    ({ idempotencyKey }) => ({ idempotencyKey, total: BigInt(total) }),
    {
      undo: (paid, { attempt }) => paid.total + BigInt(attempt),
      backoff: { base: "1s", max: "1h" },
      hidden: true,
    },
  );
  const label: { at: Date } = await run.invoke("label", labels, run.id, patient);
  const first = await run.race({ stars: run.waitFor<number>("review"), late: run.sleep("late", label.at) });
  if (first.winner === "stars") run.progress(first.value.toFixed());
  const note: string | undefined = await run.race([run.receive<string>("note", { timeout: "1d" })]);
  if (run.changed("notes") && note) return run.continue({ cents: note });
  run.write({ copy: await run.enqueue(labels, run.tags.join()) });
  return payment;
}, options);

export function step<T>(run: Run, work: (step: Step) => Promise<T>, given?: RunStepOptions<T>): Promise<T> {
  return run.step("wrapped", work, given);
}

export function blame(error: unknown): string {
  if (error instanceof StepError) return `${error.step}: ${error.cause.message}`;
  return error instanceof ChildFailedError ? error.message : "";
}

export async function control(jobs: Producer, client: Client, id: string): Promise<unknown> {
  const start: SendOptions<{ cents: string }> = { id: "first", start: { body: { cents: "1" } } };
  const sent: SendResult = await jobs.send(orders, id, "note", "Hello", start);
  const statuses: RunStatus[] = [
    await jobs.pause(orders, id),
    await jobs.resume(orders, id),
    await jobs.restart(orders, id, { from: "label" }),
  ];
  const runs: readonly ListedRun[] = (await jobs.list({ tag: "customer:42", state: "failed" })).runs;
  const changed: number = (await jobs.bulk("resume", { step: "charge" })).changed;
  const total: bigint = (await jobs.result(orders, id)).total;
  const text: unknown = await client.result(labels, id);
  return [sent, statuses, runs, changed, total, text];
}

export function chats(given: ChatOptions) {
  return queue<{ user: string }>("chats").workflow(
    chat((run) => ({ ...given, maxSteps: run.body.user.length })),
  );
}

// A new required field would break these fakes.
export const attempt: Step = {
  attempt: 1,
  idempotencyKey: "key",
  signal: new AbortController().signal,
  pauseKey: async () => {},
};
export const fake: Pick<Run, "step" | "sleep"> = {
  step: async (_, work) => work(attempt),
  sleep: async () => {},
};
export const failed: FailedJob = {
  queue: "orders",
  id: "1",
  reason: "deadline",
  error: { name: "Error", message: "Late" },
  at: 0,
};
export const details: RunDetails = {
  status: "done",
  calls: [{ name: "charge", kind: "step", state: "done", at: 0 }],
};
