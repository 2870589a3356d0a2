/**
 * Reads and sweeps the state of a NATS queue, and lets clients die halfway.
 *
 * @module
 */
import { NatsLink } from "../../adapters/nats/connection/link.ts";
import { resolveNatsOptions } from "../../adapters/nats/options.ts";
import { QueueParts } from "../../adapters/nats/queue.ts";
import { NatsQueueState } from "../../adapters/nats/queue_state.ts";
import { PAUSED_TAIL } from "../../adapters/nats/streams/names.ts";
import type { JobRecord } from "../../adapters/nats/tracking/record.ts";
import type { NatsFixture } from "./nats_fixture.ts";
import { until } from "./until.ts";

/** Returns the first token of each key in a queue's state, without the sweeper's own. */
export async function kindsIn({ operator }: NatsFixture, queue: string): Promise<string[]> {
  const { state } = await operator.api<{ state: { subjects?: object } }>(`STREAM.INFO.EDDY_STATE_${queue}`, {
    subjects_filter: ">",
  });
  const kinds = Object.keys(state.subjects ?? {}).map((subject) => subject.split(".")[3] as string);
  return kinds.filter((kind) => kind !== "sweep").sort();
}

/** Sweeps a queue whose effects stay within it. By default all entries count as old. */
export async function sweep({ server }: NatsFixture, queue: string, ageMs = 0): Promise<void> {
  const options = resolveNatsOptions({ url: server.url });
  const link = new NatsLink(options);
  const parts: QueueParts = new QueueParts(new NatsQueueState(queue, link, options), () => parts.tracking);
  // A visit may change a record, which the next round then removes.
  for (let round = 0; round < 3; round += 1) {
    const [api, lastWrite] = [await parts.queue.api("claim", 10_000), Date.now()];
    await until("the server's clock is past", async () => (await parts.queue.serverNow(api)) > lastWrite);
    await parts.tracking.sweeper.sweep(api, ageMs);
  }
  await link.close();
}

/** Opens a socket to which the messages that are stored by now seem a year old. */
export function aged(url: string): WebSocket {
  const [socket, now] = [new WebSocket(url), Date.now()];
  socket.addEventListener("message", ({ data }) => {
    const bytes = Buffer.from(data);
    for (const { 0: time, index } of bytes.toString("latin1").matchAll(/(?<="time":")[^"]+Z/g))
      if (Date.parse(time) <= now) bytes.write(String(Number(time.slice(0, 4)) - 1), index);
  });
  return socket;
}

/** Makes the server forget the ids of a queue's messages, as it does after the stream's window. */
export async function forgetMessageIds({ operator }: NatsFixture, queue: string): Promise<void> {
  const { config } = await operator.api<{ config: object }>(`STREAM.INFO.EDDY_JOBS_${queue}`);
  const isRemembered = async (): Promise<boolean> => {
    const resume = await operator.nc
      .jetstream()
      .publish(`eddy.jobs.${queue}${PAUSED_TAIL}`, "0", { msgID: "last" });
    return resume.duplicate;
  };
  await isRemembered();
  let windowNs = 100_000_000;
  await until("the server has forgotten the last id", async () => {
    // Each change starts the server's purge, which may still see the window before it.
    windowNs += 1;
    await operator.api(`STREAM.UPDATE.EDDY_JOBS_${queue}`, { ...config, duplicate_window: windowNs });
    return !(await isRemembered());
  });
  await operator.api(`STREAM.UPDATE.EDDY_JOBS_${queue}`, config);
}

/** Ends a delivery's lease now, both at the server and in the record of a job that is held. */
export async function expireLease({ operator }: NatsFixture, ackSubject: string): Promise<void> {
  const [, , jobs] = ackSubject.split(".") as [string, string, string];
  const stream = jobs.replace("EDDY_JOBS_", "EDDY_STATE_");
  const { state } = await operator.api<{ state?: { subjects?: object } }>(`STREAM.INFO.${stream}`, {
    subjects_filter: "*.*.*.job.>",
  });
  const { streams } = await operator.nc.jetstreamManager();
  for (const subject of Object.keys(state?.subjects ?? {})) {
    const stored = await streams.getMessage(stream, { last_by_subj: subject });
    const record = stored.json<JobRecord>();
    if (record.state !== "held") continue;
    stored.header.set("Nats-Expected-Last-Subject-Sequence", String(stored.seq));
    const expired = JSON.stringify({ ...record, heldUntil: 0 });
    await operator.nc.jetstream().publish(subject, expired, { headers: stored.header });
  }
  await operator.publish(ackSubject, "-NAK");
}

/** A client whose messages stop arriving after a number of writes. */
export class DyingClient {
  writesLeft = Infinity;
  readonly #death = Promise.withResolvers<"died">();
  readonly #sockets: WebSocket[] = [];
  #lastAckSubject: string | undefined;

  readonly openWebSocket = (url: string): WebSocket => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    this.#sockets.push(socket);
    socket.addEventListener("message", ({ data }) => {
      this.#lastAckSubject =
        /\$JS\.ACK\.\S+/.exec(new TextDecoder().decode(data))?.[0] ?? this.#lastAckSubject;
    });
    socket.send = (data) => {
      const text = new TextDecoder().decode(data as Uint8Array);
      if (/HPUB eddy\.(?!\S*clock)|PUB \$JS\.ACK|MSG\.DELETE/.test(text)) this.writesLeft -= 1;
      if (this.writesLeft >= 0) send(data);
      else this.#death.resolve("died");
    };
    return socket;
  };

  /** Returns false if the client died before the work ended. */
  async survives(work: Promise<unknown>): Promise<boolean> {
    if ((await Promise.race([work, this.#death.promise])) !== "died") return true;
    for (const socket of this.#sockets) socket.close();
    return false;
  }

  /** Has the server deliver the client's last job again, as it would after the lease. */
  async expireLease(nats: NatsFixture): Promise<void> {
    if (this.#lastAckSubject !== undefined) await expireLease(nats, this.#lastAckSubject);
  }
}
