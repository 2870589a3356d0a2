/**
 * A mark in the metadata of the jobs' stream, which says that the queue has a state stream.
 *
 * The server refuses a user who may not read that stream, whether or not the stream exists. Without the mark,
 * that user's worker could not tell a queue without schedules and limits from one with them.
 *
 * @module
 */
import type { StreamInfo } from "nats.ws";
import { type JetStreamApi, STREAM_NOT_FOUND, unless } from "../connection/jetstream_api.ts";
import { addMetadata } from "../streams/metadata.ts";

const MARK = "eddy.has_state";

export class StateMark {
  readonly #stream: string;
  /** The description of the stream that each call has asked for anyway. */
  readonly #descriptions = new WeakMap<JetStreamApi, Promise<StreamInfo>>();
  #wasSeen = false;
  #wasRefused = false;

  /** @param stream the name of the jobs' stream. */
  constructor(stream: string) {
    this.#stream = stream;
  }

  /** Call with each request that describes the stream. The mark then needs no request of its own. */
  async share(api: JetStreamApi, describing: Promise<StreamInfo>): Promise<StreamInfo> {
    this.#descriptions.set(api, describing);
    const info = await describing;
    this.#wasSeen = hasMark(info);
    return info;
  }

  async isSet(api: JetStreamApi): Promise<boolean> {
    const info = await unless(STREAM_NOT_FOUND, this.#descriptions.get(api) ?? api.streamInfo(this.#stream));
    return info !== undefined && hasMark(info);
  }

  /** Sets the mark. Does nothing if the user may not change the stream, because jobs must still run. */
  async set(api: JetStreamApi): Promise<void> {
    if (this.#wasSeen || this.#wasRefused) return;
    const { config } = await this.share(api, api.streamInfo(this.#stream));
    this.#wasSeen ||= await addMetadata(api, config, MARK, "true");
    this.#wasRefused = !this.#wasSeen;
  }
}

function hasMark({ config }: StreamInfo): boolean {
  return config.metadata?.[MARK] !== undefined;
}
