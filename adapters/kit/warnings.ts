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

/** A broker whose warnings can be redirected. */
interface WarningBroker {
  readonly warningSource?: { warn: Warn };
}

/**
 * Returns a function that reports a setting once, and an event at most every ten minutes. If `report` is such
 * a function already, it is returned as it is.
 *
 * @param scope functions with the same scope report a warning once for the whole process or isolate.
 */
export function warnOnce(report: (text: string) => void, scope?: string): Warn {
  if ("skipsRepeats" in report) return report;
  const seen = scope === undefined ? new Map<string, number>() : seenInProcess;
  const warn: Warn = (text, isEvent = false) => {
    const key = `${scope} ${text}`;
    if (Date.now() < (seen.get(key) ?? 0)) return;
    seen.set(key, isEvent ? Date.now() + EVENT_GAP_MS : Infinity);
    if (seen.size > MAX_WARNINGS) seen.delete(seen.keys().next().value as string);
    report(text);
  };
  return Object.assign(warn, { skipsRepeats: true });
}

/** The default of the option `onWarning`. */
export const warnOnConsole: Warn = warnOnce((text) => console.warn(text), "console");

/** Lets {@linkcode redirectWarnings} find the part of a broker that warns. */
export function registerWarnings(broker: object, connection: { warn: Warn }): void {
  // Not enumerable, because a printed broker would otherwise show its connection's login.
  Object.defineProperty(broker, "warningSource", { value: connection });
}

/** Sends a broker's warnings to `warn`, unless it has its own `onWarning`. Returns the broker. */
export function redirectWarnings<Broker extends object>(broker: Broker, warn: Warn): Broker {
  const connection = (broker as WarningBroker).warningSource;
  if (connection?.warn === warnOnConsole) connection.warn = warn;
  return broker;
}
