/**
 * Eddy on Cloudflare Workers: entry points of a Worker, a queue and a consumer in Durable Objects, and the
 * Platform.
 *
 * Loads only in the Workers runtime, because Durable Objects extend its class.
 *
 * @module
 */

export { consoleLog } from "../platform/workers/console_log.ts";
export { type WorkersPlan, type WorkersTrigger, workersLimits } from "../platform/workers/limits.ts";
export { unpatchFetch } from "../platform/workers/request_meter.ts";
export { type WorkersPlatformOptions, workersPlatform } from "../platform/workers.ts";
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
export type { DefinitionSource } from "./definition.ts";
export type { InvocationOptions } from "./invocations.ts";
export {
  type ConsumerObjectClass,
  type ConsumerObjectOptions,
  type ConsumerObjectStub,
  type ConsumerStatus,
  consumerObject,
} from "./objects/consumer_object.ts";
export type { ObjectAnswer, ObjectCall, QueueObjectStub } from "./objects/queue/protocol.ts";
export { DurableObjectBroker, type DurableObjectBrokerOptions } from "./objects/queue/remote_broker.ts";
export { type QueueObjectClass, type QueueObjectOptions, queueObject } from "./objects/queue_object.ts";
export type { GapOptions } from "./objects/shared/poll_gaps.ts";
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
