/**
 * The door through which commands and integrations reach the private parts of the HTTP API.
 *
 * @module
 */
export { assertReadToken } from "./auth.ts";
export { MOVE_VERBS, type MoveOffer, receivedBody, type SentBody, sentBody } from "./move.ts";
export { partitionsApp } from "./partitions.ts";
export type { QueueReport } from "./queues.ts";
export { Refusal, readLimited } from "./request.ts";
