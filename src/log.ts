/**
 * Log lines, as handlers write them and as a platform prints them.
 *
 * @module
 */
export type LogLevel = "debug" | "info" | "warn" | "error";

/** Writes log lines. Each gets the job's queue, id and attempt. */
export interface Log {
  debug(message: string, fields?: Record<string, unknown>): void;
  info(message: string, fields?: Record<string, unknown>): void;
  warn(message: string, fields?: Record<string, unknown>): void;
  error(message: string, fields?: Record<string, unknown>): void;
}

/** Receives log lines, to print or store them. */
export type LogSink = (level: LogLevel, message: string, fields: Record<string, unknown>) => void;
