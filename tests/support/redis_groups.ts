/**
 * A real Redis Cluster, and a real Redis with a replica and sentinels.
 *
 * @module
 */
import { freePort } from "./kept_server.ts";
import { type RedisOptions, type RedisServer, startRedis } from "./redis_server.ts";
import { until } from "./until.ts";

/** Returns more settings for one server. A `tls-port` makes the servers use TLS among themselves. */
type Configure = () => Promise<Record<string, string>>;

/** Servers that keep a broker's keys together. */
export interface RedisGroup extends AsyncDisposable {
  readonly url: string;
  /** The servers that hold data. */
  readonly servers: readonly RedisServer[];
  /** Returns the primary and its replica once that has all keys of the prefix. */
  pair(prefix?: string): Promise<[primary: RedisServer, replica: RedisServer]>;
  /** Promotes the replica in the way that the manual describes. */
  failOver(): Promise<void>;
}

export const NODE_PASSWORD = "hush-node";
export const SENTINEL_PASSWORD = "hush-sentinel";
/** How long a server may be silent before the others replace it, in milliseconds. */
const DOWN_AFTER_MS = 2_000;
const SLOTS = 16_384;
const NODE = {
  requirepass: NODE_PASSWORD,
  masterauth: NODE_PASSWORD,
  "repl-diskless-sync-delay": "0",
  "repl-ping-replica-period": "1",
};

/** Sends a command whose arguments have no spaces, and returns the reply as text. */
export async function send(server: RedisServer, command: string): Promise<string> {
  return String(await server.command(...command.split(" ")));
}

async function replication(server: RedisServer, field: string): Promise<string | undefined> {
  const info = await send(server, "INFO replication").catch(() => "");
  return new RegExp(`^${field}:(\\S+)`, "m").exec(info)?.[1];
}

/** Resolves when the replica has everything that the primary has now. */
export async function caughtUp(primary: RedisServer, replica: RedisServer): Promise<void> {
  // Only a replica that has received a part of the stream can be promoted.
  await until("the primary has sent something", async () => {
    return Number(await replication(primary, "master_repl_offset")) > 0;
  });
  const offset = Number(await replication(primary, "master_repl_offset"));
  await until(
    "the replica has caught up",
    async () =>
      (await replication(replica, "master_link_status")) === "up" &&
      Number(await replication(replica, "slave_repl_offset")) >= offset,
  );
}

class Servers {
  /** The port on which clients reach each server. */
  readonly ports = new Map<RedisServer, string>();
  readonly #configure: Configure;

  constructor(configure: Configure) {
    this.#configure = configure;
  }

  async start(options: RedisOptions): Promise<RedisServer> {
    const config = { ...options.config, ...(await this.#configure()) };
    const server = await startRedis({ ...options, config });
    this.ports.set(server, config["tls-port"] ?? String(server.port));
    return server;
  }

  at(port: unknown): RedisServer {
    return [...this.ports].find(([, one]) => one === String(port))![0];
  }

  hosts(servers: readonly RedisServer[]): string {
    return servers.map((server) => `127.0.0.1:${this.ports.get(server)}`).join(",");
  }

  async stop(): Promise<void> {
    await Promise.all([...this.ports.keys()].map((server) => server.stop()));
  }
}

export interface RedisCluster extends RedisGroup {
  /** Begins to move the slot of the prefix to another primary. */
  beginMove(prefix?: string): Promise<SlotMove>;
}

export interface SlotMove {
  readonly from: RedisServer;
  readonly to: RedisServer;
  /** Moves up to `count` keys, and returns how many it moved. */
  moveKeys(count: number): Promise<number>;
  /** Moves the other keys, and hands the slot over, as redis-cli does. */
  finish(): Promise<void>;
}

/** Starts three primaries with a replica each. */
export async function startCluster(configure: Configure = async () => ({})): Promise<RedisCluster> {
  const all = new Servers(configure);
  const servers: RedisServer[] = [];
  const config = { ...NODE, "cluster-enabled": "yes", "cluster-node-timeout": String(DOWN_AFTER_MS) };
  const buses: string[] = [];
  for (let at = 0; at < 6; at++) {
    const bus = String(await freePort());
    const server = await all.start({ config: { ...config, "cluster-port": bus } });
    await send(server, `CLUSTER SET-CONFIG-EPOCH ${at + 1}`);
    const [first, next] = [at, at + 1].map((part) => Math.floor((part * SLOTS) / 3));
    if (at < 3) await send(server, `CLUSTER ADDSLOTSRANGE ${first} ${next! - 1}`);
    for (const [index, other] of servers.entries())
      await send(server, `CLUSTER MEET 127.0.0.1 ${other.port} ${buses[index]}`);
    servers.push(server);
    buses.push(bus);
  }
  const idOf = (server: RedisServer): Promise<string> => send(server, "CLUSTER MYID");
  for (const [at, replica] of servers.slice(3).entries()) {
    const command = `CLUSTER REPLICATE ${await idOf(servers[at]!)}`;
    await until("the nodes have met", async () => (await send(replica, command).catch(String)) === "OK");
  }
  for (const server of servers) {
    await until(
      "the node knows the whole cluster",
      async () =>
        (await send(server, "CLUSTER INFO")).includes("cluster_state:ok") &&
        (await send(server, "CLUSTER NODES")).match(/slave/g)?.length === 3,
    );
  }

  const slotOf = (prefix: string): Promise<string> => send(servers[0]!, `CLUSTER KEYSLOT ${prefix}`);
  async function pair(prefix = "eddy"): Promise<[RedisServer, RedisServer]> {
    const slot = Number(await slotOf(prefix));
    let found: RedisServer[] = [];
    await until("the slot has a primary and a replica", async () => {
      const ranges = (await servers[0]!.command("CLUSTER", "SLOTS")) as [number, number, ...unknown[][]][];
      const [, , ...nodes] = ranges.find(([first, last]) => first <= slot && slot <= last) ?? [0, 0];
      const ids = await Promise.all(servers.map(idOf));
      found = nodes.map(([, , id]) => servers[ids.indexOf(String(id))]!);
      return found.length === 2 && (await replication(found[0]!, "role")) === "master";
    });
    await caughtUp(found[0]!, found[1]!);
    return [found[0]!, found[1]!];
  }

  return {
    url: `redis+cluster://:${NODE_PASSWORD}@${all.hosts(servers.slice(0, 3))}`,
    servers,
    pair,
    async failOver() {
      const [primary, replica] = await pair();
      await send(replica, "CLUSTER FAILOVER");
      await until("the primary is a replica", async () => (await replication(primary, "role")) === "slave");
    },
    async beginMove(prefix = "eddy") {
      const [from] = await pair(prefix);
      const slot = await slotOf(prefix);
      const roles = await Promise.all(servers.map((server) => replication(server, "role")));
      const others = servers.filter((server, at) => roles[at] === "master" && server !== from);
      const to = others[0]!;
      await send(to, `CLUSTER SETSLOT ${slot} IMPORTING ${await idOf(from)}`);
      await send(from, `CLUSTER SETSLOT ${slot} MIGRATING ${await idOf(to)}`);
      const moveKeys = async (count: number): Promise<number> => {
        const keys = (await from.command("CLUSTER", "GETKEYSINSLOT", slot, String(count))) as string[];
        const target = ["127.0.0.1", all.ports.get(to)!, "", "0", "60000", "AUTH", NODE_PASSWORD];
        if (keys.length > 0) await from.command("MIGRATE", ...target, "KEYS", ...keys);
        return keys.length;
      };
      const finish = async (): Promise<void> => {
        while ((await moveKeys(100)) > 0);
        for (const server of [to, from, ...others.slice(1)])
          await send(server, `CLUSTER SETSLOT ${slot} NODE ${await idOf(to)}`);
        await until("all nodes know the new owner", async () => (await pair(prefix))[0] === to);
      };
      return { from, to, moveKeys, finish };
    },
    [Symbol.asyncDispose]: () => all.stop(),
  };
}

export interface RedisSentinels extends RedisGroup {
  readonly sentinels: readonly RedisServer[];
}

/** Starts a primary, its replica, and three sentinels that know them as `main`. */
export async function startSentinels(configure: Configure = async () => ({})): Promise<RedisSentinels> {
  const all = new Servers(configure);
  const servers = [await all.start({ config: NODE }), await all.start({ config: NODE })] as const;
  const port = all.ports.get(servers[0]);
  await send(servers[1], `REPLICAOF 127.0.0.1 ${port}`);
  await caughtUp(...servers);
  const sentinel = [
    `sentinel monitor main 127.0.0.1 ${port} 2`,
    `sentinel auth-pass main ${NODE_PASSWORD}`,
    `sentinel down-after-milliseconds main ${DOWN_AFTER_MS}`,
    "sentinel failover-timeout main 5000",
  ];
  const sentinels: RedisServer[] = [];
  for (let at = 0; at < 3; at++)
    sentinels.push(await all.start({ sentinel, config: { requirepass: SENTINEL_PASSWORD } }));
  for (const one of sentinels) {
    await until(
      "the sentinel knows the others and the replica",
      async () =>
        (await send(one, "SENTINEL MASTER main")).includes("num-other-sentinels,2") &&
        (await send(one, "SENTINEL REPLICAS main")).includes("master-link-status,ok"),
    );
  }

  const asked = sentinels[2]!;
  const named = async (): Promise<RedisServer> =>
    all.at((await send(asked, "SENTINEL GET-MASTER-ADDR-BY-NAME main")).split(",")[1]);
  async function pair(): Promise<[RedisServer, RedisServer]> {
    const primary = await named();
    const replica = servers.find((server) => server !== primary)!;
    await caughtUp(primary, replica);
    return [primary, replica];
  }

  return {
    url: `redis+sentinel://:${NODE_PASSWORD}@${all.hosts(sentinels)}?name=main&sentinelPassword=${SENTINEL_PASSWORD}`,
    servers,
    sentinels,
    pair,
    async failOver() {
      const [primary, replica] = await pair();
      await send(primary, "CLIENT PAUSE 60000 WRITE");
      await caughtUp(primary, replica);
      await send(asked, "SENTINEL FAILOVER main");
      await until("the replica is the primary", async () => (await named()) === replica);
    },
    [Symbol.asyncDispose]: () => all.stop(),
  };
}
