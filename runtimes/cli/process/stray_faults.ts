/**
 * Logs errors that a worker's code throws outside of any job: in a timer, or in a promise that nobody awaits.
 *
 * @module
 */
import process from "node:process";
import { cutErrorText, describeThrown } from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import { placesOf } from "../output/stack_trace.ts";

const EVENTS = ["uncaughtException", "unhandledRejection"] as const;

/**
 * Logs such errors and keeps the process alive, because other jobs are running in it. Returns a function that
 * removes the handlers.
 */
export function logStrayFaults(log: LogSink): () => void {
  const report = (thrown: unknown) =>
    log(
      "error",
      "The worker's code failed outside of any job. Await every promise in a handler",
      faultFields(thrown),
    );
  for (const event of EVENTS) process.on(event, report);
  return () => {
    for (const event of EVENTS) process.off(event, report);
  };
}

/** Returns the log fields for an error of the user's code. Never throws, even if the error's getters do. */
export function faultFields(thrown: unknown): Record<string, unknown> {
  return { error: cutErrorText(describeThrown(thrown)), at: placesOf(thrown as Error)[0] };
}
