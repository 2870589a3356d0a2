/// <reference path="./cloudflare.d.ts" />
/**
 * The parts of the Workers runtime that Eddy uses. Objects of `@cloudflare/workers-types` fit these types.
 *
 * @module
 */
import type { ObjectStorage } from "../../adapters/sqlite/connection/durable_object_driver.ts";

/** The `ctx` of an invocation. */
export interface InvocationContext {
  waitUntil(promise: Promise<unknown>): void;
}

/** The event of a cron. */
export interface ScheduledEvent {
  readonly cron: string;
  readonly scheduledTime: number;
}

/** A message that Cloudflare Queues delivers. */
export interface QueueMessage {
  readonly id: string;
  readonly timestamp: Date;
  readonly body: unknown;
  /** 1 for the first delivery. */
  readonly attempts: number;
  ack(): void;
  retry(options?: { delaySeconds?: number }): void;
}

/** The event of a consumer of Cloudflare Queues. */
export interface MessageBatch {
  /** The queue's name at Cloudflare. */
  readonly queue: string;
  readonly messages: readonly QueueMessage[];
}

/** A message for Cloudflare Queues. */
export interface MessageToSend {
  body: unknown;
  contentType?: "json" | "text" | "bytes" | "v8";
  delaySeconds?: number;
}

/** The binding of a queue of Cloudflare Queues. */
export interface QueueBinding {
  sendBatch(messages: Iterable<MessageToSend>): Promise<unknown>;
}

/** The storage of a Durable Object: SQL, keys, and its alarm in Unix milliseconds. */
export interface AlarmStorage extends ObjectStorage {
  setAlarm(scheduledTime: number): Promise<void>;
  getAlarm(): Promise<number | null>;
  deleteAlarm(): Promise<void>;
  deleteAll(): Promise<void>;
  /** Resolves when everything written so far is on disk. */
  sync(): Promise<void>;
  get<T>(key: string): Promise<T | undefined>;
  put(key: string, value: unknown): Promise<void>;
}

/** The `ctx` of a Durable Object. */
export interface ObjectContext extends InvocationContext {
  readonly storage: AlarmStorage;
  readonly id?: ObjectId;
  /** Bindings of the Worker's own classes. Absent with old compatibility dates. */
  readonly exports?: unknown;
}

/** The id of a Durable Object. */
export interface ObjectId {
  readonly name?: string;
  toString(): string;
  equals(other: ObjectId): boolean;
}

/** The binding of a Durable Object class. */
export interface ObjectNamespace<Id = unknown> {
  idFromName(name: string): Id;
  get(id: Id): unknown;
}

/** An instance of one of Eddy's Durable Objects. */
export interface ObjectInstance {
  /** Exists only as a type. The file that `wrangler types` writes requires it. */
  __DURABLE_OBJECT_BRAND: never;
  alarm(): Promise<void>;
}
