/**
 * Ends a stored follow-up that its queue can never take. Its sender has succeeded, so no caller can get the
 * error, and a retry would hold up the sender for ever.
 *
 * @module
 */
import type { NewJob } from "../../../src/broker.ts";
import { byteLength, type TooLargeError } from "../../kit/core.ts";
import { publishMessage } from "../connection/batched_requests.ts";
import type { JetStreamApi } from "../connection/jetstream_api.ts";
import { asciiJson, HEADER, type HeaderList, headerBytes, ownHeaders, toNats } from "../messages/envelope.ts";
import { fitDeadLetter } from "../messages/size_limits.ts";
import type { NatsQueueState } from "../queue_state.ts";

/** Stores the job as a dead letter, with as much of it as fits. */
export async function storeAsDeadLetter(
  { names }: NatsQueueState,
  api: JetStreamApi,
  { job, name }: { readonly job: NewJob; readonly name: string },
  { message }: TooLargeError,
): Promise<void> {
  const headersWith = (error: string): HeaderList =>
    fitDeadLetter([
      [HEADER.messageId, `unfit:${name}`],
      [HEADER.id, job.id],
      [HEADER.priority, job.priority],
      ...ownHeaders({ headers: job.headers }),
      [HEADER.error, asciiJson(error)],
    ]);
  const whole = headersWith(message);
  const fits = headerBytes(whole) + byteLength(job.body) <= api.session.maxPayload;
  await publishMessage(api, {
    stream: names.dead,
    subject: names.deadSubject,
    payload: fits ? job.body : "",
    headers: toNats(fits ? whole : headersWith(`The body was left out. ${message}`)),
  });
}
