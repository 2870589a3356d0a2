/**
 * The number of nodes that store a new queue, if the user has not chosen one.
 *
 * @module
 */
import type { StreamInfo } from "nats.ws";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import type { NatsSession } from "../connection/session.ts";

/** With three replicas, a stream outlasts the loss of any node. */
export const CLUSTER_REPLICAS = 3;

export const ONE_COPY = "To accept that the loss of one node loses jobs, add ?replicas=1 to the URL";

/**
 * Returns the number to ask for. A leaf node does not say if its hub is a cluster, and a lone server can have
 * a cluster's name. Where there is no cluster, the server refuses three with an error of its own.
 */
export function defaultReplicas(session: NatsSession): number {
  return session.isClustered || !session.hasJetStream ? CLUSTER_REPLICAS : 1;
}

/** True if a cluster stores this stream. Only the list of streams tells that for a stream with one copy. */
export async function isInCluster(api: JetStreamApi, { config }: StreamInfo): Promise<boolean> {
  const list = await api.ask<{ streams: StreamInfo[] | null }>("STREAM.LIST", {
    subject: config.subjects[0],
  });
  return list.streams?.[0]?.cluster !== undefined;
}
