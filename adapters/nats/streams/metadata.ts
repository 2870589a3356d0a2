/**
 * Notes in a stream's metadata, which every client gets when it opens the queue.
 *
 * @module
 */
import type { StreamConfig } from "nats.ws";
import { BrokerRefusedError } from "../../kit/core.ts";
import { type JetStreamApi, JetStreamError } from "../connection/jetstream_api.ts";

/**
 * Adds a note. Returns false if the user may not change the stream, because jobs must run all the same.
 *
 * @param config a fresh copy. An update replaces all of it, so an old one could undo another client's change.
 */
export async function addMetadata(
  api: JetStreamApi,
  config: StreamConfig,
  name: string,
  value: string,
): Promise<boolean> {
  try {
    await api.ask(`STREAM.UPDATE.${config.name}`, {
      ...config,
      metadata: { ...config.metadata, [name]: value },
    });
    return true;
  } catch (error) {
    if (error instanceof BrokerRefusedError || error instanceof JetStreamError) return false;
    throw error;
  }
}
