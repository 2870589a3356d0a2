/**
 * The object that a workflow's function gets. It checks the arguments of each call, and hands it to the replay.
 *
 * @module
 */
import { isJobId, type NewJob } from "../broker.ts";
import type { AppContext } from "../define/context.ts";
import type { EnqueueOptions, QueueRef } from "../define/enqueue_options.ts";
import { lossesOf } from "../define/json_losses.ts";
import type { Run, RunInvokeOptions, RunStepOptions, Step } from "../define/run.ts";
import type { WaitOptions } from "../define/wait_options.ts";
import { resolveStep, type Workflow } from "../define/workflow.ts";
import { InvalidBodyError, InvalidOptionError } from "../errors.ts";
import { type EnqueueTarget, toNewJobs, withBody } from "../job/enqueue/new_jobs.ts";
import type { Log, LogLevel } from "../log.ts";
import { storedId } from "../names.ts";
import { ignoreRejection } from "../util/async.ts";
import { captureContext } from "../util/capture_context.ts";
import { type Duration, durationMs } from "../util/duration.ts";
import { assertKnownFields, invalid } from "../util/validate.ts";
import type { Call } from "./journal/journal.ts";
import type { OutboxJob } from "./outbox.ts";
import type { Replay } from "./replay.ts";

const WAIT_FIELDS: ReadonlySet<string> = new Set<keyof WaitOptions>(["timeout"]);
const INVOKE_FIELDS: ReadonlySet<string> = new Set<keyof RunInvokeOptions>([
  "undo",
  "timeout",
  "key",
  "tags",
  "priority",
  "headers",
  "delay",
  "expires",
]);
/** The latest time that a `Date` can hold. */
const LATEST = 8.64e15;

export type RunFields = Pick<
  Run,
  "id" | "queue" | "body" | "key" | "tags" | "headers" | "enqueuedAt" | "group"
>;

export interface RunHost extends Pick<Run, "log" | "progress" | "write"> {
  context(): unknown;
  readonly queue: QueueRef;
  /** Returns the target of a new job. Its headers depend on the caller's async context. */
  target(): EnqueueTarget;
  /** Unix milliseconds. */
  now(): number;
}

/** No method needs `this`, so the function can take them apart. */
export function createRun(fields: RunFields, workflow: Workflow, replay: Replay, host: RunHost): Run {
  const waits = new Map<string, Call | undefined>();
  /** The receives of each name that may be open, and the round that has made them. */
  const receives = new Map<string, { readonly round: number; readonly calls: (Call | undefined)[] }>();
  const once =
    <Args extends unknown[]>(effect: (...args: Args) => void) =>
    (...args: Args): void => {
      if (!replay.isRepeating) effect(...args);
    };
  const logs = (level: LogLevel): Log["info"] => once((...line) => host.log[level](...line));
  const untilOf = (what: string, time: Duration | Date, purpose: string): number => {
    const until = time instanceof Date ? time.getTime() : host.now() + durationMs(what, time, purpose);
    if (Number.isNaN(until)) throw invalid(what, time, purpose, "expected a valid Date");
    return Math.min(until, LATEST);
  };
  const timeoutOf = (timeout: WaitOptions["timeout"], purpose: string): number | undefined =>
    timeout === undefined ? undefined : untilOf("timeout", timeout, purpose);
  const untilSignal = (method: string, name: string, options: WaitOptions): number | undefined => {
    const purpose = purposeOf(method, name);
    if (!isJobId(storedId(name))) throw invalid("name", name, purpose, "expected a shorter text");
    assertKnownFields(`wait for ${name}`, options, WAIT_FIELDS);
    return timeoutOf(options.timeout, purpose);
  };
  const planJob = (queue: QueueRef, body: unknown, options: EnqueueOptions): OutboxJob => {
    const target = host.target();
    try {
      return outboxJob(target, target.declared?.(queue) ?? queue, body, options);
    } catch (error) {
      // Tries the queue as given.
      // Otherwise a newer definition in the app would fail a call that the journal has.
      if (replay.isInJournal) return outboxJob(target, queue, body, options);
      throw error;
    }
  };

  const methods = {
    step(name: string, work: (step: Step) => unknown, options?: RunStepOptions): Promise<unknown> {
      const purpose = purposeOf("step", name);
      if (typeof work !== "function")
        throw invalid("work", work, purpose, "expected a function, such as () => send()");
      const settings = options === undefined ? workflow.steps : resolveStep(options, workflow.steps, purpose);
      const undo = options?.undo;
      return replay.call(
        { kind: "step", name, hasUndo: undo && true },
        { step: { work, settings }, undo, inContext: captureContext() },
      );
    },
    sleep(name: string, duration: Duration | Date): Promise<unknown> {
      return replay.call({
        kind: "sleep",
        name,
        until: untilOf("duration", duration, purposeOf("sleep", name)),
      });
    },
    waitFor(name: string, options: WaitOptions = {}): Promise<unknown> {
      const until = untilSignal("waitFor", name, options);
      const earlier = waits.get(name);
      if (earlier !== undefined && !replay.leftSignal(earlier))
        throw new InvalidOptionError(
          `A run receives the signal "${name}" only once. Use run.receive for several, or close the earlier wait with run.race`,
        );
      const promise = replay.call({ kind: "signal", name, until });
      waits.set(name, replay.callOf(promise));
      return promise;
    },
    receive(name: string, options: WaitOptions = {}): Promise<unknown> {
      const until = untilSignal("receive", name, options);
      const { round, calls = [] } = receives.get(name) ?? {};
      const isTogether = round === replay.rounds;
      if (!isTogether && calls.some((call) => call !== undefined && replay.isOpen(call)))
        throw new InvalidOptionError(
          `An earlier run.receive("${name}") is still open, and would take the next message. Await it, or close it with run.race`,
        );
      const promise = replay.call({ kind: "message", name, until });
      receives.set(name, {
        round: replay.rounds,
        calls: [...(isTogether ? calls : []), replay.callOf(promise)],
      });
      return promise;
    },
    invoke(
      name: string,
      queue: QueueRef,
      body: unknown,
      { timeout, undo, ...options }: RunInvokeOptions = {},
    ): Promise<unknown> {
      const purpose = purposeOf("invoke", name);
      if ("id" in options) throw invalid("id", options.id, purpose, "a child gets a new id. Leave it out");
      assertKnownFields(`invoke ${name}`, options, INVOKE_FIELDS);
      if (undo !== undefined && typeof undo !== "function")
        throw invalid("undo", undo, purpose, "expected a function");
      const job = planJob(queue, body, options);
      return replay.call(
        {
          kind: "child",
          name,
          queue: queue.name,
          until: timeoutOf(timeout, purpose),
          hasUndo: undo && true,
          isRefused: job.refusal && true,
        },
        { job, undo, inContext: undo && captureContext() },
      );
    },
    enqueue(queue: QueueRef, body: unknown, options: EnqueueOptions = {}): Promise<unknown> {
      const job = planJob(queue, body, options);
      return replay.call({ kind: "enqueue", name: queue.name, isRefused: job.refusal && true }, { job });
    },
    race(given: readonly Promise<unknown>[] | Record<string, Promise<unknown>>): Promise<unknown> {
      if (!replay.allows("run.race")) return new Promise(() => {});
      const entries = Object.entries(given ?? {});
      const calls = entries.map(([, promise]) => replay.callOf(promise));
      if (calls.length === 0 || !calls.every((call) => call !== undefined))
        throw new InvalidOptionError(
          "run.race takes only calls of run, such as run.step(…), without await or then",
        );
      const loser = calls.find((call) => replay.losers.has(call));
      if (loser !== undefined)
        throw new InvalidOptionError(
          `"${loser.name}" has lost a race, and is closed. Make a new call for each race`,
        );
      const race = replay.race(calls).then(async (index) => {
        const [winner, promise] = entries[index] as [string, Promise<unknown>];
        return Array.isArray(given) ? promise : { winner, value: await promise };
      });
      ignoreRejection(race);
      return race;
    },
    now: (): number => replay.now(),
    changed(name: string): boolean {
      purposeOf("changed", name);
      return replay.changed(name);
    },
    continue(body: unknown): Promise<never> {
      if (replay.allows("run.continue")) {
        // Only the body is new. The run keeps its key.
        const next = outboxJob(host.target(), { ...host.queue, needsKey: undefined }, body, {});
        if (next.refusal) throw next.refusal;
        replay.end({ next });
      }
      return new Promise(() => {});
    },
  };
  return {
    ...fields,
    get context(): AppContext {
      return host.context() as AppContext;
    },
    ...(methods as unknown as Pick<Run, keyof typeof methods>),
    log: { debug: logs("debug"), info: logs("info"), warn: logs("warn"), error: logs("error") },
    progress: once((value) => host.progress(value)),
    write: once((content) => host.write(content)),
  };
}

function outboxJob(
  target: EnqueueTarget,
  queue: QueueRef,
  body: unknown,
  options: EnqueueOptions,
): OutboxJob {
  const refusals: Error[] = [];
  const onRefusal = (error: Error): void => void refusals.push(error);
  const [job] = toNewJobs({ ...target, onRefusal }, queue, [withBody(queue, body, options)]) as [NewJob];
  const ofBody = refusals.find((error) => error instanceof InvalidBodyError);
  // No journal has a call with a Map or bytes. A stored run may have caught that error, so throw it again.
  if (ofBody && Object.values(lossesOf(body, job.body as string)).length > 0) throw ofBody;
  return { queue, job, refusal: refusals[0] };
}

/** Checks a call's name, and returns how errors refer to the call. */
function purposeOf(method: string, name: unknown): string {
  if (typeof name === "string" && name.length > 0 && name.length <= 200)
    return `for run.${method}("${name}")`;
  throw invalid("name", name, `for run.${method}`, "expected a text of 1 to 200 characters");
}
