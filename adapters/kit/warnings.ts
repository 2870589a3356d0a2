/**
 * Reports the warnings of brokers without repeating them.
 *
 * @module
 */

/** Reports a warning. Pass `isEvent` if it describes something that can happen again, and not a setting. */
export type Warn = (text: string, isEvent?: boolean) => void;

/** The shortest time between two reports of the same event, in milliseconds. */
const EVENT_GAP_MS = 600_000;
/** Beyond this many warnings, the oldest is forgotten. */
const MAX_WARNINGS = 1_000;

/** Until when each warning is left out, in Unix milliseconds. */
const seenInProcess = new Map<string, number>();
/** The functions that `warnOnce` has returned. */
const filters = new WeakSet<Warn>();
/** The connection of each broker. */
const connections = new WeakMap<object, { warn: Warn }>();

/**
 * Returns a function that reports a setting once, and an event at most every ten minutes. If `report` is such
 * a function already, it is returned as it is.
 *
 * @param scope functions with the same scope report a warning once for the whole process or isolate.
 */
export function warnOnce(report: (text: string) => void, scope?: string): Warn {
  if (filters.has(report)) return report;
  const seen = scope === undefined ? new Map<string, number>() : seenInProcess;
  const warn: Warn = (text, isEvent = false) => {
    const key = `${scope} ${text}`;
    if (Date.now() < (seen.get(key) ?? 0)) return;
    seen.set(key, isEvent ? Date.now() + EVENT_GAP_MS : Infinity);
    if (seen.size > MAX_WARNINGS) seen.delete(seen.keys().next().value as string);
    report(text);
  };
  filters.add(warn);
  return warn;
}

/** The default of the option `onWarning`. */
export const warnOnConsole: Warn = warnOnce((text) => console.warn(text), "console");

/** Lets {@linkcode redirectWarnings} find the part of a broker that warns. */
export function registerWarnings(broker: object, connection: { warn: Warn }): void {
  connections.set(broker, connection);
}

/** Sends a broker's warnings to `warn`, unless it has its own `onWarning`. Returns the broker. */
export function redirectWarnings<Broker extends object>(broker: Broker, warn: Warn): Broker {
  const connection = connections.get(broker);
  if (connection?.warn === warnOnConsole) connection.warn = warn;
  return broker;
}
