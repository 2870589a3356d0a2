/**
 * The Redis broker. It needs Redis 6.2 or later behind Upstash's REST protocol, so it works wherever `fetch`
 * does. `tcp/mod.ts` reaches the same data at a `redis://` address.
 *
 * **Keys.** For the queue `emails` and the prefix `eddy`, every key begins with `eddy:{emails}:`. A cluster
 * keeps such keys together. With `redis+cluster://`, keys begin with `{eddy}:{emails}:`, which keeps all
 * queues together.
 *
 * - `queue` (hash): `generation`, a unique mark that is lost with the data; `place`, a counter; `paused`;
 *   `memo`; `largest`, the size of the largest record so far; `passed:1` and `passed:2`, how often normal and
 *   low jobs were passed over; `cancelled`, the cancelled jobs of current leases; `rules`, `held` and
 *   `recent`, for the limits; `marked`, set once a job had a key; `format` (see `format/version.ts`);
 *   `counted` (see `scripts/storage/recount.ts`). `scripts/base/head.ts` names the others.
 * - `ready:0`, `ready:1`, `ready:2` (lists): ready jobs of high, normal and low priority.
 * - `returned` (sorted set): jobs that were claimed and came back, or were indexed. They run before those in
 *   the lists.
 * - `delayed` (sorted set): jobs by due time.
 * - `inbox` (list): bodies from other producers.
 * - `lease:ID` (list): the number of unsettled jobs, then the claimed jobs. After the lease, for 60 s, it is
 *   a string that says which of them were lost.
 * - `appended:ID` (list): texts that were appended to the jobs of a lease. See `scripts/delivery/saves.ts`.
 * - `verdict:ID` (string, expires): a verdict that waits for room. See `scripts/delivery/set_aside.ts`.
 * - `history` (list): the entries of the queue's history.
 * - `delayed:ids`, `returned:ids` and `lines:ids` (sorted sets): indexes by id. See `id_index.ts`.
 * - `leases` (sorted set): lease ids by deadline.
 * - `dead` (hash), `dead:order` and `dead:ids` (sorted sets): dead letters, their order, and an index by job
 *   id.
 * - `done:ID` (string, expires) and `done` (sorted set): finished jobs that were kept, and their order.
 * - `members:ID` (hash), `groups` and `pending` (sorted sets): groups. See `scripts/messages/groups.ts`.
 * - `records` (hash), `records:names` and `records:due` (sorted sets): see `queue_records.ts`.
 * - `records:run:ID:` (hash) and `records:runs` (sorted set): the pages of each run, and the runs with pages.
 * - `tail:NAME` (string): the saved text and the body of a run that is not held. See `tails.ts`.
 * - `group:ID` (string, expires): the counter of `FollowUp.group`.
 * - `id:ID` and `request:ID` (strings): known job ids and enqueues, against duplicates. If the id is only
 *   taken while its job waits, `id:ID` is a list with the job.
 * - `urgent` (sorted set): the ids of jobs that a signal lets past the rates.
 * - `lines` (hash), `waiting` and `paces` (sorted sets): the jobs that wait for another one of their key,
 *   their order, and when the next job of a key may run.
 * - `limits` (hash): the limits of single keys. See `scripts/limits/key_limits.ts`.
 * - `messages` (list): messages from other jobs that are not delivered yet. See `scripts/messages/send.ts`.
 * - `outbox` (list): follow-ups that are not in their queues yet. See `scripts/enqueue/outbox.ts`.
 * - `ended:ID` (string, expires): marks an acked job that had signals.
 * - `outlook` (string, expires): when the queue next has work. See `scripts/delivery/survey.ts`.
 * - `drain` (string, expires): the note of the last drain that began with this queue.
 * - `part:ID:N` (list): a part of an enqueue that is too large for one request.
 *
 * New jobs and cancelled ones are announced on the channel `wake`. A job is one string, a record (see
 * `scripts/storage/job_record.ts`), and moves between keys unchanged.
 *
 * **Cost.** Each method is one request, or two if Redis has forgotten the script. An exchange that acks a
 * batch and claims the next one runs 10 to 12 Redis commands in one script, however large the batch and the
 * queue are, and up to ten more while priorities are mixed.
 *
 * Results and follow-up jobs travel in the same request. A kept job needs one more command, and a batch about
 * 20, so a batch of 16 runs about 45.
 *
 * `tests/brokers/redis/features_cost.test.ts` measures what keys and limits add.
 *
 * **Follow-ups to other queues** need `redis+cluster://` or a Redis without cluster mode, such as Upstash.
 * Otherwise a cluster may keep each queue on another node. If Redis refuses such a job, the acked job becomes
 * a dead letter that says so.
 *
 * **Other producers.** Any Redis client can enqueue: `RPUSH eddy:{emails}:inbox BODY`. An idle worker finds
 * the job at its next poll, or at once after `PUBLISH eddy:{emails}:wake 1`. Such a job has normal priority,
 * no headers and an id that begins with `inbox:`. If it is larger than `maxRequestBytes`, it becomes a dead
 * letter.
 *
 * **Sources.** A queue can also take its jobs from a list that other programs fill. Each claim moves at most
 * as many elements as it asks for, so that older workers of that list can go on. It decodes them in the same
 * script. From then on they are jobs like all others, and the queue's other callers need not know the source.
 *
 * **Lost data.** `open` refuses a Redis that may evict keys, and warns if there is no append-only file. If
 * the queue's `generation` is gone or has changed, then a flush, an eviction or a restart has deleted jobs.
 * Every handle that saw the old one refuses to go on. A person should look into it and restart. A Redis whose
 * memory is full refuses new jobs, but workers can still empty it. For refused writes see
 * `scripts/base/writes.ts`.
 *
 * The error of a retried job is not stored, only that of a dead letter.
 *
 * @module
 */

import { Redis } from "@upstash/redis";
import { HttpBroker } from "./http/broker.ts";
import type { RedisBrokerOptions } from "./http/options.ts";

export type { RedisSource, RedisSources } from "./delivery/sources.ts";
export type { RedisBrokerOptions, UpstashRedis } from "./http/options.ts";
export type { RedisSettings } from "./settings.ts";

/**
 * Keeps jobs in a Redis that is reached over HTTP.
 *
 * @example
 * ```ts
 * const broker = new RedisBroker({ redis: Redis.fromEnv() });
 * const other = new RedisBroker({ url: "https://example.upstash.io", token });
 * ```
 */
export class RedisBroker extends HttpBroker {
  /**
   * Sends nothing yet.
   *
   * @throws {TypeError} when an option is unknown or has a wrong value.
   */
  constructor(options: RedisBrokerOptions) {
    super(Redis, options);
  }

  /** Also true for a broker from `openBroker`. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: subclasses inherit this method
    return Function.prototype[Symbol.hasInstance].call(this === RedisBroker ? HttpBroker : this, value);
  }
}
