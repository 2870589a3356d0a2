/**
 * Checks the bodies of waiting jobs and of schedules against a worker's schemas.
 *
 * @module
 */

import type { JobState, RawBody } from "../../../src/broker.ts";
import { type BodyFault, encodeBody, malformed, readBody } from "../../../src/define/body.ts";
import type { QueueRef } from "../../../src/define/enqueue_options.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { managing } from "../../../src/schedules/managing.ts";

/**
 * Running jobs count too, because a deploy releases them. In another order, the check could miss a job that
 * is retried or comes due between two reads.
 */
const STATES: readonly JobState[] = ["held", "delayed", "ready"];

export interface NamedBody {
  /** The id of a job, or the name of a schedule. */
  readonly id: string;
  readonly body: RawBody;
}

export interface StoredBodies {
  readonly name: string;
  /** Leaves out the runs that have begun, because their replay checks their bodies. */
  jobs(state: JobState): Promise<NamedBody[]>;
  /** Returns the final jobs of this queue's open groups that go to one of the `targets`. */
  finalJobs(targets: readonly string[]): Promise<(NamedBody & { readonly queue: string })[]>;
  /** Returns the schedules that were set at run time, and the number of those whose bodies are unknown. */
  schedules(): Promise<{ readonly read: NamedBody[]; readonly unread: number }>;
}

/** The jobs or schedules of one queue that its schema refuses for the same reason. */
export interface InvalidBodies {
  readonly queue: string;
  readonly effect: "invalidJob" | "invalidSchedule";
  /** Names fields, and never their values. */
  readonly reason: string;
  readonly ids: string[];
}

export interface BodyReport {
  /** The number of jobs and schedules that were checked. */
  bodies: number;
  readonly problems: InvalidBodies[];
  readonly unchecked: { readonly queue: string; readonly schedules: number }[];
}

type Verdicts = Map<string, BodyFault | undefined>;

/**
 * Checks those of the named queues that have a schema.
 *
 * @param stored all queues, because a final job is stored in the queue of its group's members.
 */
export async function checkBodies(
  stored: readonly StoredBodies[],
  worker: WorkerDefinition,
  isChosen: (queue: string) => boolean,
): Promise<BodyReport> {
  const report: BodyReport = { bodies: 0, problems: [], unchecked: [] };
  const queues = worker.queues
    .map(({ handler }) => handler.queue as QueueRef)
    .filter(({ name, schema }) => schema !== undefined && isChosen(name));
  if (queues.length === 0) return report;

  // Read these first. Otherwise the check misses a final job that becomes ready between the reads.
  const finalJobs = [];
  for (const one of stored) finalJobs.push(await one.finalJobs(queues.map(({ name }) => name)));
  const finalJobsOf = Map.groupBy(finalJobs.flat(), ({ queue }) => queue);

  for (const queue of queues) {
    const own = stored.find(({ name }) => name === queue.name);
    const jobs: Verdicts = new Map();
    await judge(queue, finalJobsOf.get(queue.name) ?? [], jobs);
    for (const state of STATES) await judge(queue, (await own?.jobs(state)) ?? [], jobs);

    const schedules = await judgeDeclared(queue, worker);
    const { read = [], unread = 0 } = (await own?.schedules()) ?? {};
    await judge(queue, read, schedules);
    if (unread > 0) report.unchecked.push({ queue: queue.name, schedules: unread });

    report.bodies += jobs.size + schedules.size;
    report.problems.push(
      ...byReason(queue.name, "invalidJob", jobs),
      ...byReason(queue.name, "invalidSchedule", schedules),
    );
  }
  return report;
}

/** Records each body's fault by its id. If several bodies have one id, the first fault stays. */
async function judge(queue: QueueRef, bodies: readonly NamedBody[], verdicts: Verdicts): Promise<void> {
  for (const { id, body } of bodies)
    verdicts.set(id, verdicts.get(id) ?? (await readBody(queue, body)).fault);
}

/** Takes the declared schedules from the code, because a deploy replaces the stored ones. */
async function judgeDeclared(queue: QueueRef, { schedules }: WorkerDefinition): Promise<Verdicts> {
  const verdicts: Verdicts = new Map();
  for (const { name, body } of schedules ? managing(schedules).declaredFor(queue.name) : []) {
    try {
      // A loss in JSON is no fault here, because the stored schedule keeps running despite it.
      await judge(queue, [{ id: name, body: encodeBody(queue.codec, body, () => {}) }], verdicts);
    } catch (error) {
      verdicts.set(name, malformed(error));
    }
  }
  return verdicts;
}

function byReason(queue: string, effect: InvalidBodies["effect"], verdicts: Verdicts): InvalidBodies[] {
  const invalid = [...verdicts].flatMap(([id, fault]) => (fault ? { id, reason: fault.reason } : []));
  return [...Map.groupBy(invalid, ({ reason }) => reason)].map(([reason, all]) => ({
    queue,
    effect,
    reason,
    ids: all.map(({ id }) => id),
  }));
}
