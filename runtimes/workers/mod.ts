/**
 * Eddy on Cloudflare Workers: entry points of a Worker, a queue and a consumer in Durable Objects, and the
 * Platform.
 *
 * Loads only in the Workers runtime, because Durable Objects extend its class.
 *
 * @module
 */

export { CloudflareQueues } from "./cloudflare_queues.ts";
export {
  type CronHandler,
  type CronHandlerOptions,
  createCronHandler,
  type WorkersDrainOptions,
} from "./compat/cron_handler.ts";
export {
  createWorkersHandler,
  type WorkersHandler,
  type WorkersHandlerOptions,
} from "./compat/workers_handler.ts";
export { consoleLog } from "./console_log.ts";
export {
  type ConsumerObjectClass,
  type ConsumerObjectOptions,
  type ConsumerObjectStub,
  type ConsumerStatus,
  consumerObject,
} from "./consumer_object.ts";
export type { DefinitionSource } from "./definition.ts";
export type { GapOptions } from "./gaps.ts";
export type { InvocationOptions } from "./invocations.ts";
export { type WorkersPlan, type WorkersTrigger, workersLimits } from "./limits.ts";
export { DurableObjectBroker, type DurableObjectBrokerOptions } from "./object_broker.ts";
export type { ObjectAnswer, ObjectCall, QueueObjectStub } from "./object_protocol.ts";
export { type WorkersPlatformOptions, workersPlatform } from "./platform.ts";
export { createQueueHandler, type QueueHandlerOptions } from "./queue_handler.ts";
export { type QueueObjectClass, type QueueObjectOptions, queueObject } from "./queue_object.ts";
export { unpatchFetch } from "./request_meter.ts";
export type { RetentionOptions } from "./retention.ts";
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
