/**
 * Reads and sweeps the state of a NATS queue, and lets clients die halfway.
 *
 * @module
 */
import { NatsLink } from "../../adapters/nats/link.ts";
import { resolveNatsOptions } from "../../adapters/nats/options.ts";
import { QueueParts } from "../../adapters/nats/queue.ts";
import { NatsQueueState } from "../../adapters/nats/queue_state.ts";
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
  async expireLease({ operator }: NatsFixture): Promise<void> {
    if (this.#lastAckSubject !== undefined) await operator.publish(this.#lastAckSubject, "-NAK");
  }
}
