/**
 * The parts for Cloudflare Workers that `createJobs` does not cover: Durable Objects of your own, and
 * Cloudflare Queues.
 *
 * Loads only in the Workers runtime, because Durable Objects extend its class.
 *
 * @module
 */

export type { WorkersPlan } from "../platform/cloudflare/limits.ts";
export type { DefinitionSource } from "./definition.ts";
export type { ObjectAnswer, ObjectCall, QueueObjectStub } from "./objects/queue/protocol.ts";
export { DurableObjectBroker, type DurableObjectBrokerOptions } from "./objects/queue/remote_broker.ts";
export { type QueueObjectClass, type QueueObjectOptions, queueObject } from "./objects/queue_object.ts";
export { CloudflareQueues } from "./queues/broker.ts";
export { createQueueHandler, type QueueHandlerOptions } from "./queues/handler.ts";
export type { RetentionOptions } from "./queues/retention.ts";
export type {
  AlarmStorage,
  InvocationContext,
  MessageBatch,
  MessageToSend,
  ObjectContext,
  ObjectId,
  ObjectNamespace,
  QueueBinding,
  QueueMessage,
  ScheduledEvent,
} from "./types.ts";
