/**
 * Finds the queues with work, in one request. See `scripts/delivery/survey.ts`.
 *
 * @module
 */
import type { QueueOutlook, SurveyedQueue } from "../../../src/broker.ts";
import { closedError } from "../../kit/checked_queue.ts";
import type { RedisConnection } from "../connection/connection.ts";
import { mayEvict } from "../connection/data_loss.ts";
import { rulesText } from "../queue.ts";
import { SURVEY } from "../scripts/mod.ts";

/** The life of a note, in milliseconds. It outlasts the pause of a monthly cron. */
const NOTE_MS = 40 * 86_400_000;

/** The servers to which this process has sent the script's text. */
const originsWithScript = new Set<string>();

/** Rejects on a cluster that keeps the queues in different slots. */
export async function surveyQueues(
  connection: RedisConnection,
  queues: readonly SurveyedQueue[],
  timeoutMs: number,
): Promise<QueueOutlook[]> {
  if (connection.isClosed) throw closedError("redis", "survey");
  const client = connection.client(timeoutMs);
  if (queues[0]?.replacesClaim && (await mayEvict(connection, client)))
    return queues.map(() => ({ kind: "unknown" }));
  const { prefix, sources } = connection.options;
  const lists = queues.map(({ name }) => (Object.hasOwn(sources, name) && sources[name]?.list) || "");
  const keys = [...queues.map(({ name }) => `${prefix}:{${name}}:queue`), ...lists.filter(Boolean)];
  const args = queues.flatMap(({ rules, digest, isSetUp, needsDueRecord, readsNote, replacesClaim }, at) => [
    rulesText(rules),
    digest,
    (isSetUp ? "s" : "") + (needsDueRecord ? "d" : "") + (readsNote ? "n" : "") + (replacesClaim ? "w" : ""),
    lists[at] as string,
  ]);
  args.unshift(String(Date.now()));
  // In a cold start, the digest would take a second request whenever Redis has forgotten the script.
  const replies = originsWithScript.has(client.origin)
    ? await client.run("survey", SURVEY, keys, args)
    : await client.command("survey", "EVAL", SURVEY, String(keys.length), ...keys, ...args);
  originsWithScript.add(client.origin);
  const textAt = (at: number): string => (Array.isArray(replies) ? String(replies[at] ?? "") : "");
  return queues.map(({ readsNote }, at) => ({
    ...readOutlook(textAt(at)),
    ...(readsNote && { drainNote: textAt(queues.length) }),
  }));
}

export async function noteDrain(
  connection: RedisConnection,
  queue: string,
  note: string,
  timeoutMs: number,
): Promise<void> {
  if (connection.isClosed) throw closedError("redis", "note a drain");
  const key = `${connection.options.prefix}:{${queue}}:drain`;
  await connection.client(timeoutMs).command("note a drain", "SET", key, note, "PX", String(NOTE_MS));
}

function readOutlook(reply: string): QueueOutlook {
  const [, dueAt, delayed, version] = /^(\d*)\|(\d+)(@\d+)?$/.exec(reply) ?? [];
  if (delayed === undefined) return { kind: reply === "busy" ? "busy" : "unknown" };
  const nextDueMs = dueAt === "" ? undefined : Math.max(0, Number(dueAt) - Date.now());
  return { kind: "idle", delayed: Number(delayed), nextDueMs, ...(version && { version }) };
}
