/**
 * Lets the calls of one invocation share a connection. Workers do not say when an invocation ends, so the
 * connection closes shortly after its last call.
 *
 * @module
 */
import type { Broker } from "../../src/broker.ts";
import type { Platform } from "../../src/platform.ts";
import { invocationId } from "../platform/cloudflare/invocation_id.ts";

/** How long an invocation's first connection waits for another call. An account allows few connections. */
const FIRST_IDLE_MS = 50;
/** How long its later connections wait. It pauses between its calls, and each connection costs a request. */
const LATER_IDLE_MS = 1_000;
/** An invocation that is killed leaves its entry behind. Beyond this many, the oldest is no longer shared. */
const MAX_CONNECTIONS = 256;

interface Connection {
  readonly opening: Promise<Broker>;
  readonly idleMs: number;
  users: number;
  /** Ends the wait for another call. */
  stopWaiting?: () => void;
}

const connections = new Map<string, Connection>();
/** The keys of the latest connections that were closed for being idle. */
const closedKeys = new Set<string>();

/**
 * Returns this invocation's broker with that key, and calls `open` if it has none. The caller closes it as
 * usual. Where invocations cannot be told apart, each caller gets a broker of its own.
 */
export async function invocationBroker(
  brokerKey: string,
  platform: Platform,
  open: () => Promise<Broker>,
): Promise<Broker> {
  const id = invocationId();
  if (id === undefined) return await open();
  const key = id + brokerKey;
  const connection: Connection = connections.get(key) ?? {
    opening: open(),
    idleMs: closedKeys.delete(key) ? LATER_IDLE_MS : FIRST_IDLE_MS,
    users: 0,
  };
  connections.set(key, connection);
  dropOldest(connections);
  connection.users += 1;
  connection.stopWaiting?.();
  const forget = (): boolean => connections.get(key) === connection && connections.delete(key);
  const broker = await connection.opening.catch((error: unknown) => {
    forget();
    throw error;
  });
  return withClose(broker, async () => {
    connection.users -= 1;
    if (connection.users > 0) return;
    await new Promise<void>((resolve) => {
      const cancel = platform.setTimer(connection.idleMs, () => {
        forget();
        dropOldest(closedKeys.add(key));
        resolve(broker.close());
      });
      connection.stopWaiting = () => {
        cancel();
        resolve();
      };
    });
  });
}

function dropOldest(entries: Map<string, Connection> | Set<string>): void {
  if (entries.size > MAX_CONNECTIONS) entries.delete(entries.keys().next().value as string);
}

/** Returns the broker with another `close`, which runs once. */
function withClose(broker: Broker, close: () => Promise<void>): Broker {
  let closing: Promise<void> | undefined;
  return new Proxy(broker, {
    get(_, name: keyof Broker): unknown {
      if (name === "close") return () => (closing ??= close());
      const member = broker[name];
      return typeof member === "function" ? member.bind(broker) : member;
    },
  });
}
