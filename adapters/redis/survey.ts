/**
 * Finds the queues with work, in one request. See `scripts/survey.ts`.
 *
 * @module
 */
import type { QueueOutlook, SurveyedQueue } from "../../src/broker.ts";
import { closedError } from "../kit/checked_queue.ts";
import type { RedisConnection } from "./connection.ts";
import { rulesText } from "./queue.ts";
import { SURVEY } from "./scripts/mod.ts";

/** Rejects on a cluster that keeps the queues in different slots. */
export async function surveyQueues(
  connection: RedisConnection,
  queues: readonly SurveyedQueue[],
  timeoutMs: number,
): Promise<QueueOutlook[]> {
  if (connection.isClosed) throw closedError("redis", "survey");
  const { prefix, sources } = connection.options;
  const lists = queues.map(({ name }) => (Object.hasOwn(sources, name) && sources[name]?.list) || "");
  const keys = [...queues.map(({ name }) => `${prefix}:{${name}}:queue`), ...lists.filter(Boolean)];
  const args = queues.flatMap(({ rules, digest, isSetUp, needsDueRecord }, at) => [
    rulesText(rules),
    digest,
    (isSetUp ? "s" : "") + (needsDueRecord ? "d" : ""),
    lists[at] as string,
  ]);
  // EVALSHA would take a second request whenever Redis has forgotten the script.
  const replies = await connection
    .client(timeoutMs)
    .command("survey", "EVAL", SURVEY, String(keys.length), ...keys, String(Date.now()), ...args);
  return queues.map((_, at) => readOutlook(Array.isArray(replies) ? String(replies[at]) : ""));
}

function readOutlook(reply: string): QueueOutlook {
  const [, dueAt, delayed] = /^(\d*)\|(\d+)$/.exec(reply) ?? [];
  if (delayed === undefined) return { kind: reply === "busy" ? "busy" : "unknown" };
  const nextDueMs = dueAt === "" ? undefined : Math.max(0, Number(dueAt) - Date.now());
  return { kind: "idle", delayed: Number(delayed), nextDueMs };
}
