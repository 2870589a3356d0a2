/**
 * The NATS broker: a queue in JetStream. It connects over WebSocket on every runtime, and over TCP on Bun,
 * Deno and Node.
 *
 * ## Streams
 *
 * For the queue `emails` and the prefix `EDDY`:
 *
 * - `EDDY_JOBS_emails` is a work queue. It has the jobs, in the subjects below.
 * - `EDDY_DEAD_emails` has the dead letters in `eddy.dead.emails`, with the reason in the header
 *   `Eddy-Error`.
 * - `EDDY_STATE_emails` has records of jobs, results, groups, schedules and limits, below
 *   `eddy.state.emails`. The first feature that needs it creates it.
 *
 * The subjects of `EDDY_JOBS_emails`:
 *
 * - `eddy.jobs.emails`: ready jobs of normal priority. `….high` and `….low` have those of the other levels.
 * - `….returned.LEVEL`: released jobs, which go before the others of their level.
 * - `….returned.urgent_LEVEL`: jobs that a signal lets past the rate.
 * - `….later.…`: delayed jobs, each with its own subject. No consumer delivers them.
 * - `….keys.KEY.line`: jobs that wait for their key's turn. No consumer delivers these either.
 * - `….state.paused`: whether the queue is paused.
 * - `….state.clock`: a scratch message, which replaces the one before it.
 *
 * Ready and released jobs have a durable pull consumer for each level (`eddy_normal`, `eddy_high`, …). The
 * first claim that needs one creates it. The jobs' stream republishes the headers of messages below
 * `eddy.jobs.emails.` to `eddy.news.emails.`, so workers know which subjects have jobs. Existing streams and
 * consumers are checked, and refused if they could lose jobs.
 *
 * ## Other producers
 *
 * Any client can publish jobs to the subjects of ready jobs. The header `Nats-Msg-Id` is the job's id, if
 * there is one: `nats req eddy.jobs.emails '{"to":"ada@example.com","subject":"Hello"}'`. The response
 * confirms that the job is stored. The option `sources` connects a stream of your own to a queue. Misspelt
 * queue names in it are not noticed.
 *
 * ## Requests
 *
 * A claim is one pull request, plus a few if there are released jobs, due jobs, or jobs of other levels. Acks
 * are sent together, and the reply to each consumer's last one confirms all of them. Any other verdict
 * publishes a copy of the job, and then acks the original.
 *
 * ## Limits of JetStream
 *
 * - *Leases.* JetStream knows only deliveries. So a lease is known only to the connection that claimed it.
 *   Its deadline counts from when the pull was sent, so it is never later than the server's. All workers of a
 *   queue share the consumer's `ack_wait`, which is raised to the longest lease and never lowered.
 * - *Late acks.* The server accepts an ack from anyone. Eddy sends no verdict after its lease's deadline. If
 *   a verdict is delayed in the network until another worker has the job, it still takes effect: the job
 *   counts as finished, while the other worker runs it too.
 * - *Delivery counts.* The server also counts deliveries that never reached a worker. If the message comes
 *   again at once, Eddy does not count that delivery. Otherwise it comes after its `ack_wait`, as a suspect
 *   with one attempt used, though it never ran. It then gets a record, so it runs at least once.
 *   Released and retried jobs are counted exactly.
 * - *Moving a job.* A crash between the copy and the ack leaves both, so the job runs once more. Sending a
 *   verdict again adds no second copy within `dedupeWindow`.
 * - *Killed servers.* A server that is killed forgets the acks and counts of its last few hundred
 *   milliseconds. Those jobs run again. After a normal shutdown, it forgets only acks that it confirmed
 *   during the shutdown. A few acked messages may stay forever: they count as held, and nobody gets them.
 *   nats-server 2.10 can also forget a stream's last sequence. See `streams/skipped_jobs.ts`.
 * - *Ids.* The server forgets an id `dedupeWindow` after the enqueue, and that of a finished job in a restart.
 *   So a job with an id has a record, which keeps the id: see `ids/kept_ids.ts`. The server's own memory decides
 *   between enqueues that overlap: see `streams/dedupe_window.ts`, and `ids/reused_ids.ts` for a window of 0.
 * - *Batches.* An enqueue may be stored in part. See the capability `atomic`.
 * - *Searches.* The server cannot search, so Eddy reads every message of the state.
 * - *Sources.* Workers need no right to read the source's stream, so `oldestAt` does not count its jobs.
 *
 * ## The code
 *
 * A job passes through `enqueue/`, then `claim.ts`, `claim_registry.ts` (renewals) and `settle.ts`.
 * `tracking/`, `schedules/`, `limits/`, `keys/` and `ids/` build on the compare-and-set of `state/`.
 *
 * Requests use the core API of nats.ws. Its JetStream client gives each request a timer of its own, and
 * neither repeats one during an election nor waits for a duplicate that is not committed yet.
 *
 * @module
 */
import { BaseNatsBroker } from "./broker.ts";
import { tcpTransport } from "./connection/tcp.ts";
import type { NatsBrokerOptions } from "./options.ts";
import { NATS_WS } from "./websocket_broker.ts";

export { type ConnectFailure, NatsConnectError } from "./connection/dial_failure.ts";
export type { NatsBrokerOptions, NatsSource } from "./options.ts";

/**
 * A connection to NATS. The first request opens it. When its server dies, hangs or is cut off from its
 * cluster, the next connection goes to another node.
 *
 * @example
 * ```ts
 * const broker = new NatsBroker({ url: "wss://nats.example.com", credentials });
 * ```
 */
export class NatsBroker extends BaseNatsBroker {
  /**
   * Does no I/O.
   *
   * @throws {TypeError} when an option is unknown or of the wrong kind, or an address, a credential or a name
   * cannot be used.
   */
  constructor(options: NatsBrokerOptions) {
    super({ ...NATS_WS, tcp: tcpTransport() }, options);
  }

  /** Also true for a broker from `openBroker`. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: subclasses inherit this method
    return Function.prototype[Symbol.hasInstance].call(this === NatsBroker ? BaseNatsBroker : this, value);
  }
}
