/**
 * The connections of a process, one for each broker URL. They are kept on `globalThis`, because a development
 * server loads modules again after each change, and a bundler may give each route its own copy of Eddy.
 *
 * @module
 */
import type { Broker } from "../../src/broker.ts";
import {
  BrokerError,
  BrokerRefusedError,
  type ErrorCode,
  InvalidOptionError,
  isEddyError,
  NotSupportedError,
  QueueAbsentError,
  TooLargeError,
} from "../../src/errors.ts";
import type { RunningWorker } from "../../src/worker/worker.ts";

export interface Connection {
  readonly broker: Broker;
  /** The long-lived workers, by the names of their queues. */
  readonly workers: Map<string, Promise<RunningWorker>>;
  /** Closes the broker, unless others still use it. */
  release(): Promise<void>;
}

interface Shared extends Pick<Connection, "workers"> {
  readonly opening: Promise<Broker>;
  /** Identifies the copy of Eddy that opened the broker. */
  readonly opener: unknown;
  users: number;
}

const CONNECTIONS = Symbol.for("eddy.connections");

/** Returns the connection with this key. Opens it if the process has none. */
export async function sharedConnection(key: unknown, open: () => Promise<Broker>): Promise<Connection> {
  const globals = globalThis as { [CONNECTIONS]?: Map<unknown, Shared> };
  globals[CONNECTIONS] ??= new Map();
  const all = globals[CONNECTIONS];
  const shared = all.get(key) ?? { opening: open(), opener: BrokerError, workers: new Map(), users: 0 };
  all.set(key, shared);
  shared.users += 1;
  if (shared.opener !== BrokerError) recognizeErrorsByCode();
  const broker = await shared.opening.catch((error) => {
    all.delete(key);
    throw error;
  });
  return {
    broker,
    workers: shared.workers,
    async release() {
      shared.users -= 1;
      if (shared.users > 0) return;
      all.delete(key);
      await broker.close();
    },
  };
}

/** Makes `instanceof` accept the errors of a broker that another copy of Eddy opened. */
function recognizeErrorsByCode(): void {
  const classes: readonly [object, ...ErrorCode[]][] = [
    [BrokerError, "broker-failed", "broker-refused", "queue-absent"],
    [BrokerRefusedError, "broker-refused", "queue-absent"],
    [QueueAbsentError, "queue-absent"],
    [InvalidOptionError, "invalid-option"],
    [NotSupportedError, "not-supported"],
    [TooLargeError, "too-large"],
  ];
  for (const [errorClass, ...codes] of classes) {
    Object.defineProperty(errorClass, Symbol.hasInstance, {
      configurable: true,
      value(this: object, error: unknown): boolean {
        // Subclasses inherit this method.
        if (this === errorClass && isEddyError(error) && codes.includes(error.code)) return true;
        return Function.prototype[Symbol.hasInstance].call(this, error);
      },
    });
  }
}
