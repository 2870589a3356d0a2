/**
 * Creates and checks the stream that holds a queue's state.
 *
 * @module
 */
import type { StreamConfig } from "nats.ws";
import { BrokerRefusedError } from "../../kit/core.ts";
import { type JetStreamApi, JetStreamError, STREAM_NOT_FOUND, unless } from "../connection/jetstream_api.ts";
import { nats } from "../connection/library.ts";
import type { ResolvedNatsOptions } from "../options.ts";
import { deletions, type NewStream, streamObjection } from "../streams/config.ts";
import { createStream } from "../streams/create_stream.ts";
import type { QueueNames } from "../streams/names.ts";

/** The first token of the keys whose changes the server reports to all workers, below the queue's `news`. */
export const SHARED = "shared";

/**
 * Creates the stream if it is missing, with the storage and the replicas of the jobs' stream. Returns its
 * configuration.
 *
 * @throws {BrokerRefusedError} if the stream could lose data.
 */
export async function ensureStateStream(
  api: JetStreamApi,
  names: QueueNames,
  options: ResolvedNatsOptions,
): Promise<StreamConfig> {
  const find = async (): Promise<StreamConfig | undefined> =>
    (await unless(STREAM_NOT_FOUND, api.streamInfo(names.state)))?.config;
  const [found, { config: jobs }] = await Promise.all([find(), api.streamInfo(names.jobs)]);
  let config = found;
  try {
    config ??= await createStream(api, stateStream(names, jobs), { ...options, replicas: jobs.num_replicas });
  } catch (error) {
    // Another client may have created it at this moment.
    if (error instanceof JetStreamError) config = await find();
    if (config === undefined) throw error;
  }
  const why = objection(config, names, jobs);
  if (why !== undefined)
    throw new BrokerRefusedError("nats", api.verb, `Cannot ${api.verb}: the stream ${names.state} ${why}`);
  return config;
}

function stateStream({ state, stateSubject, news }: QueueNames, jobs: StreamConfig): NewStream {
  return {
    name: state,
    subjects: [`${stateSubject}.>`],
    retention: nats.RetentionPolicy.Limits,
    storage: jobs.storage,
    num_replicas: jobs.num_replicas,
    ...(jobs.placement && { placement: jobs.placement }),
    max_msgs_per_subject: 1,
    discard: nats.DiscardPolicy.New,
    republish: { src: `${stateSubject}.${SHARED}.>`, dest: `${news}.${SHARED}.>`, headers_only: true },
  };
}

function objection(config: StreamConfig, names: QueueNames, jobs: StreamConfig): string | undefined {
  const { subjects, republish } = stateStream(names, jobs);
  if (config.retention !== nats.RetentionPolicy.Limits)
    return `has retention "${config.retention}". Create it again with retention "limits"`;
  if (config.max_msgs_per_subject !== 1 || config.discard_new_per_subject === true)
    return "does not replace a subject's message. Set max_msgs_per_subject to 1, without discard_new_per_subject";
  if (!config.subjects.includes(subjects[0] as string)) return `lacks the subject ${subjects[0]}. Add it`;
  if (config.republish?.src !== republish?.src || config.republish?.dest !== republish?.dest)
    return `does not republish ${republish?.src} to ${republish?.dest}. Set republish to that, with headers_only`;
  if (config.num_replicas < jobs.num_replicas)
    return `has fewer replicas than its queue. Run nats stream edit ${names.state} --replicas ${jobs.num_replicas}`;
  const isInMemory = jobs.storage === nats.StorageType.Memory;
  return streamObjection({ ...config, max_msgs_per_subject: 0 }, isInMemory) ?? deletions(config);
}
