/**
 * The fixed replies of NATS in a rehearsal. They replace the connection of nats.ws, which needs real timers.
 *
 * @module
 */
import type { Msg, MsgHdrs, NatsConnection, PublishOptions, SubscriptionOptions } from "nats.ws";
import { STAND_INS, type WithStandIns } from "../../../../adapters/kit/stand_ins.ts";
import { NO_MESSAGE_FOUND, STREAM_NOT_FOUND } from "../../../../adapters/nats/connection/jetstream_api.ts";
import { nats } from "../../../../adapters/nats/connection/library.ts";
import type { NatsBrokerOptions, NatsStandIns } from "../../../../adapters/nats/options.ts";
import { consumerConfig, deadStream, jobsStream } from "../../../../adapters/nats/streams/config.ts";
import { queueNamesOf } from "../../../../adapters/nats/streams/names.ts";
import { NatsBroker } from "../../../../adapters/nats/websocket_broker.ts";
import type { OpenRehearsed, Stage } from "./stage.ts";

const DEDUPE_WINDOW_MS = 600_000;
const LEASE_MS = 30_000;

export const openRehearsedNats: OpenRehearsed = (stage) => {
  const connect: NatsStandIns["connect"] = async ({ servers, wsFactory }) => {
    await wsFactory(String(servers));
    return new RehearsedConnection(stage) as unknown as NatsConnection;
  };
  const options: NatsBrokerOptions & WithStandIns<NatsStandIns> = {
    url: "wss://rehearsal.invalid",
    token: "rehearsal",
    openWebSocket: () => ({ close() {} }) as WebSocket,
    now: stage.now,
    random: stage.random,
    onWarning() {},
    [STAND_INS]: { connect, setTimer: stage.setTimer },
  };
  return new NatsBroker(options);
};

/** Has the members of a connection that the adapter uses. Its queue has one job. */
class RehearsedConnection {
  readonly info = { version: "2.12.0" };
  readonly #stage: Stage;
  readonly #names = queueNamesOf("EDDY", "rehearsal");
  /** By the beginning of their subjects. */
  readonly #subscribers = new Map<string, SubscriptionOptions["callback"]>();
  #hasJob = true;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  subscribe(subject: string, { callback }: SubscriptionOptions): object {
    this.#subscribers.set(subject.replace(/>$/, ""), callback);
    return { drain: async () => {}, unsubscribe() {} };
  }

  publish(subject: string, _payload: unknown, { reply }: PublishOptions = {}): void {
    if (reply === undefined) return;
    const message = subject.includes(".MSG.NEXT.")
      ? this.#pulled(reply)
      : messageOf(reply, this.#answerTo(subject));
    for (const [start, callback] of this.#subscribers)
      if (reply.startsWith(start)) this.#stage.soon(() => callback?.(null, message));
  }

  async *status(): AsyncGenerator<never> {}
  async flush(): Promise<void> {}
  async close(): Promise<void> {}

  closed(): Promise<void> {
    return new Promise(() => {});
  }

  #pulled(inbox: string): Msg {
    if (!this.#hasJob) return messageOf(inbox, {}, new nats.MsgHdrsImpl(404, "No Messages"));
    this.#hasJob = false;
    const { subject, jobs } = this.#names;
    const headers = new nats.MsgHdrsImpl();
    headers.set("Eddy-Id", "rehearsal");
    return messageOf(subject, { text: "" }, headers, `$JS.ACK.${jobs}.eddy_normal.1.1.1.1.0`);
  }

  #answerTo(subject: string): object {
    const names = this.#names;
    const wishes = { storage: "file", replicas: 1 } as const;
    const position = { consumer_seq: 0, stream_seq: 0 };
    const config = consumerConfig("eddy_normal", names.subject, LEASE_MS);
    const messages = this.#hasJob ? 1 : 0;
    const counts = { num_pending: messages, num_ack_pending: 0 };
    const consumer = { name: "eddy_normal", config, delivered: position, ack_floor: position, ...counts };
    const state = { messages, first_seq: 1, last_seq: 1 };
    if (subject.endsWith(names.state)) return { error: { code: 404, err_code: STREAM_NOT_FOUND } };
    if (subject.includes(".MSG.GET.")) return { error: { code: 404, err_code: NO_MESSAGE_FOUND } };
    if (subject.includes(".CONSUMER.LIST.")) return { total: 1, consumers: [consumer] };
    if (subject.includes(".CONSUMER.INFO.")) return consumer;
    if (subject.endsWith(names.dead)) return { config: deadStream(names, wishes), state };
    if (subject.endsWith(names.jobs)) return { config: jobsStream(names, DEDUPE_WINDOW_MS, wishes), state };
    // This confirms an enqueue or an ack.
    return { stream: names.jobs, seq: 1 };
  }
}

function messageOf(subject: string, body: object, headers?: MsgHdrs, reply?: string): Msg {
  const data = new TextEncoder().encode(JSON.stringify(body));
  return { subject, data, headers, reply, json: () => body } as Msg;
}
