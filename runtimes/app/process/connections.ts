/**
 * The connections of a process, one for each broker URL. They are kept on `globalThis`, because a development
 * server loads modules again after each change, and a bundler may give each route its own copy of Eddy.
 *
 * @module
 */
import type { Broker } from "../../../src/broker.ts";
import {
  BrokerError,
  BrokerRefusedError,
  InvalidOptionError,
  NotSupportedError,
  QueueAbsentError,
  TooLargeError,
} from "../../../src/errors.ts";
import type { LogSink } from "../../../src/log.ts";
import type { RunningWorker } from "../../../src/worker/worker.ts";

export interface SharedConnection {
  readonly broker: Broker;
  /** The long-lived workers, by the names of their queues. */
  readonly workers: Map<string, Promise<RunningWorker>>;
  /** Closes the broker, unless others still use it. */
  release(): Promise<void>;
}

interface Shared extends Pick<SharedConnection, "workers"> {
  readonly opening: Promise<Broker>;
  /** The error classes of the copy of Eddy that opened the broker. */
  readonly errors: typeof ERRORS;
  /** The option `log` of each app that uses the broker. */
  readonly logs: (LogSink | undefined)[];
}

/** The classes of the errors that brokers throw. */
const ERRORS: readonly object[] = [
  BrokerError,
  BrokerRefusedError,
  QueueAbsentError,
  InvalidOptionError,
  NotSupportedError,
  TooLargeError,
];
const copies = new Set([ERRORS]);

const CONNECTIONS = Symbol.for("eddy.connections");

/** Returns the connection with this key. Opens it if the process has none. */
export async function sharedConnection(
  key: unknown,
  log: LogSink | undefined,
  open: (logs: Shared["logs"]) => Promise<Broker>,
): Promise<SharedConnection> {
  const globals = globalThis as { [CONNECTIONS]?: Map<unknown, Shared> };
  globals[CONNECTIONS] ??= new Map();
  const all = globals[CONNECTIONS];
  const logs = all.get(key)?.logs ?? [];
  logs.push(log);
  const shared = all.get(key) ?? { opening: open(logs), errors: ERRORS, workers: new Map(), logs };
  all.set(key, shared);
  recognizeErrors(shared.errors);
  const broker = await shared.opening.catch((error) => {
    all.delete(key);
    throw error;
  });
  return {
    broker,
    workers: shared.workers,
    async release() {
      logs.splice(logs.indexOf(log), 1);
      if (logs.length > 0) return;
      all.delete(key);
      await broker.close();
    },
  };
}

/** Makes `instanceof` accept the errors of a broker that another copy of Eddy opened. */
function recognizeErrors(theirs: typeof ERRORS): void {
  if (copies.has(theirs)) return;
  copies.add(theirs);
  for (const [index, own] of ERRORS.entries()) {
    Object.defineProperty(own, Symbol.hasInstance, {
      configurable: true,
      value(this: object, error: unknown): boolean {
        // Subclasses inherit this method.
        const classes = this === own ? [...copies].map((copy) => copy[index]) : [this];
        return classes.some((one) => Function.prototype[Symbol.hasInstance].call(one, error));
      },
    });
  }
}
