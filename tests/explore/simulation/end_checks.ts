/**
 * Checks at a world's end what became of its jobs: their follow-ups, their results and their dead letters.
 *
 * @module
 */
import type { QueueModel } from "./model.ts";
import { bodyOf, type JobView } from "./model_views.ts";
import type { Plan } from "./plan.ts";
import type { Production } from "./production.ts";
import type { Fail } from "./violation.ts";

type Models = ReadonlyMap<string, QueueModel>;

/** Follow-ups exist if and only if their attempt was acked. A group's last job waits for all others. */
export function checkFollowUps({ jobs: plans }: Plan, models: Models, fail: Fail): void {
  const all = [...models.values()].flatMap((model) => [...model.jobs.values(), ...model.cancelled]);
  const children = Map.groupBy(all, (job) => bodyOf(job).of ?? "");
  children.delete("");
  for (const job of all) {
    const { job: index, child } = bodyOf(job);
    const follows = plans[index]?.follows;
    if (job.state !== "acked" || child !== undefined || follows === undefined) continue;
    // A delivery that did not run may bring the ack of an earlier one that succeeded.
    const { lease, succeededIn = [] } = job;
    const earlier = succeededIn.includes(lease?.id ?? "") ? [] : succeededIn;
    const attempt =
      [lease?.id, ...earlier].map((id) => `${id} ${job.id}`).find((one) => children.has(one)) ?? "";
    const own = children.get(attempt) ?? [];
    children.delete(attempt);
    const last = own.filter((one) => bodyOf(one).child === "last");
    const others = own.filter((one) => bodyOf(one).child !== "last");
    const numbers = new Set(others.map((one) => bodyOf(one).child));
    if (others.length !== follows.does.length || numbers.size !== others.length) {
      fail(
        "wrongFollowUps",
        `job ${job.id} is acked and has ${others.length} follow-ups of ${follows.does.length}`,
      );
    }
    const isDone = follows.whenDone !== undefined && others.every(({ state }) => state === "acked");
    if (last.length !== (isDone ? 1 : 0))
      fail(
        "wrongGroup",
        `the group of job ${job.id} is ${isDone ? "" : "not "}done and has ${last.length} last jobs`,
      );
  }
  for (const [attempt, [first]] of children)
    fail("wrongFollowUps", `job ${first?.id} exists, but ${attempt} was not acked`);
}

/**
 * No job is a dead letter whose handler succeeded. A report to `onError` is enough where the broker cannot
 * tell whose job a late ack means: if it stores no leases, or if the job has `unique` and so may have twins.
 * The same holds if the worker had ended when the job died elsewhere. After a crash, nobody knows of it.
 */
export function checkSuccesses({ lacks }: Plan, models: Models, fail: Fail): void {
  for (const { deadLetters, reportedSuccesses } of models.values()) {
    for (const { id, unique, succeededOn, fateAtDeath, reason } of deadLetters) {
      if (succeededOn === undefined || fateAtDeath === "crashed") continue;
      const cannotTell = unique !== undefined || lacks.includes("fenced") || fateAtDeath === "ended";
      if (cannotTell && reportedSuccesses.has(id)) continue;
      fail("succeededButDead", `job ${id} succeeded on ${succeededOn.label}, and is dead: ${reason}`);
    }
  }
}

/** Results that are kept can be read. */
export async function checkResults(
  { queues }: Plan,
  models: Models,
  production: Production,
  fail: Fail,
): Promise<void> {
  for (const [index, { name, keepDone, batchSize }] of queues.entries()) {
    if (!keepDone) continue;
    const acked = [...(models.get(name) as QueueModel).jobs.values()].filter(
      ({ state }) => state === "acked",
    );
    await Promise.all(acked.map((job) => checkResult(job)));

    async function checkResult({ id }: JobView): Promise<void> {
      const result = JSON.stringify(await production.result(index, id));
      // Only `job.ack(result)` gives a job of a batch a result, and these handlers do not call that.
      const isRight = batchSize > 1 ? result === "null" : result.includes(JSON.stringify(id));
      if (!isRight) fail("resultLost", `job ${id} has the result ${result}`);
    }
  }
}
