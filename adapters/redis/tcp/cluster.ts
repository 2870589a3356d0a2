/**
 * Keeps a broker in one slot of a Redis Cluster. The prefix is the hash tag of all keys.
 *
 * Scripts derive most of their keys, so one that ran while the slot moves would find only some of them. Each
 * script therefore also declares the fence, a key that never exists. While a slot moves, its old owner
 * answers ASK or TRYAGAIN to every command with a missing key, before it runs. The new owner answers MOVED
 * until the slot is its own, because Eddy never sends ASKING. So a script runs with all keys, or not at all.
 *
 * @module
 */
import { crc16 } from "../../kit/crc16.ts";
import { connectionFailure, type RequestFailure } from "../connection/errors.ts";
import type { RedisClient } from "../connection/transport.ts";
import { type RedisSettings, unusableRedis } from "../settings.ts";
import type { RedisNode } from "./address.ts";
import { Outage } from "./errors.ts";
import { FIND_PRIMARY_VERB, type FoundPrimary, type PrimaryFinder } from "./failover.ts";
import type { Endpoint } from "./options.ts";
import { clientOptions, type RedisLibrary, requestFailureOf } from "./socket.ts";

/** Commands without a key, whose reply is only right on the node with all keys. */
const OF_THE_OWNER: readonly string[] = ["SCAN", "PUBLISH"];
const ONE_COMMAND = "return redis.call(unpack(ARGV))";

/**
 * Returns the settings with the prefix as a hash tag.
 *
 * @throws {TypeError} if a source has another tag.
 */
export function clusterSettings(settings: Required<RedisSettings>): Required<RedisSettings> {
  const prefix = `{${settings.prefix}}`;
  for (const [queue, { list }] of Object.entries(settings.sources)) {
    if (/\{[^}]*\}/.exec(list)?.[0] === prefix) continue;
    throw unusableRedis(
      `the source of ${queue} is in another slot of the cluster; put ${prefix} into its key`,
    );
  }
  return { ...settings, prefix };
}

export class ClusterFinder implements PrimaryFinder {
  readonly #library: RedisLibrary;
  readonly #slot: number;
  readonly #fence: string;

  constructor(library: RedisLibrary, tag: string) {
    this.#library = library;
    this.#slot = slotOf(tag);
    this.#fence = `{${tag}}:fence`;
  }

  async find(node: Endpoint, timeoutMs: number): Promise<FoundPrimary> {
    const ending = new AbortController();
    const cluster = this.#library.createCluster({
      rootNodes: [clientOptions(node, timeoutMs, ending.signal)],
      RESP: 2,
      minimizeConnections: true,
      useReplicas: true,
    });
    const outcome = Promise.withResolvers<RequestFailure | undefined>();
    const fail = (error: unknown): void => outcome.resolve(requestFailureOf(FIND_PRIMARY_VERB, error));
    const timer = setTimeout(() => outcome.resolve(connectionFailure(undefined, timeoutMs)), timeoutMs);
    // The event has the cause. The rejection only says that no node has answered.
    cluster.on("error", fail);
    cluster.connect().then(() => outcome.resolve(undefined), fail);
    try {
      const failure = await outcome.promise;
      const owner = cluster.slots[this.#slot]?.master;
      if (failure !== undefined || owner === undefined) {
        const why =
          failure?.message ?? `knows no owner of slot ${this.#slot}; assign all slots of the cluster`;
        throw new Outage(why, failure?.outcome === "refused" ? "refused" : "unchanged").during(
          FIND_PRIMARY_VERB,
          node.origin,
        );
      }
      // A node that does not know its own address leaves the host out.
      const nodeOf = ({ host, port }: RedisNode): RedisNode => ({ host: host || node.host, port });
      return { primary: nodeOf(owner), others: [...cluster.masters, ...cluster.replicas].map(nodeOf) };
    } finally {
      clearTimeout(timer);
      cluster.destroy();
      ending.abort();
    }
  }

  guard(client: RedisClient): RedisClient {
    const run: RedisClient["run"] = (verb, text, keys, args) =>
      client.run(verb, fenced(text), [...keys, this.#fence], args);
    const command: RedisClient["command"] = (verb, name, ...args) => {
      if (OF_THE_OWNER.includes(name)) return run(verb, ONE_COMMAND, [], [name, ...args]);
      if (name !== "EVAL") return client.command(verb, name, ...args);
      const [text = "", count, ...rest] = args;
      const keys = [...rest.splice(0, Number(count)), this.#fence];
      return client.command(verb, name, fenced(text), String(keys.length), ...keys, ...rest);
    };
    return { ...client, run, command };
  }
}

const fencedScripts = new Map<string, string>();

/** Returns a script that ignores its last key. */
function fenced(script: string): string {
  let text = fencedScripts.get(script);
  if (text === undefined) {
    text = `KEYS[#KEYS] = nil ${script}`;
    fencedScripts.set(script, text);
  }
  return text;
}

/** Returns the slot of an ASCII tag, from its CRC-16. The library does not export its own function. */
function slotOf(tag: string): number {
  return crc16(new TextEncoder().encode(tag)) % 16_384;
}
