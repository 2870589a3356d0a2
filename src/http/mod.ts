/**
 * Eddy's HTTP app, made with Hono.
 *
 * @module
 */

export {
  type AcceptedLine,
  type IngestFailure,
  type IngestOptions,
  type IngestStep,
  ingestLines,
  type RejectedLine,
} from "../producer/ndjson.ts";
export { isLoopbackHost } from "../util/loopback.ts";
export { type AppOptions, createApp } from "./app.ts";
export { assertToken, isToken } from "./auth.ts";
export { DrainLock } from "./routes/drain.ts";
