/**
 * Two Redis servers and three sentinels. The replica gets each write late, so a failover loses the newest.
 *
 * @module
 */
import { type AddressInfo, connect, createServer } from "node:net";
import { caughtUp, send } from "../../support/redis_groups.ts";
import { type RedisServer, startRedis } from "../../support/redis_server.ts";
import { until } from "../../support/until.ts";

/** Starts a server behind a port that delays what it sends to a replica. `lost` gets the undelivered rest. */
async function startNode(lagMs: number, lost: string[]) {
  const front = createServer((client) => {
    const back = connect(server.port, "127.0.0.1");
    let isReplica = false;
    client.on("data", (data) => {
      isReplica ||= data.includes("PSYNC");
      back.write(data);
    });
    back.on("data", (data) => {
      if (!isReplica) return void client.write(data);
      setTimeout(() => (client.destroyed ? lost.push(String(data)) : client.write(data)), lagMs);
    });
    for (const socket of [client, back])
      socket
        .setNoDelay(true)
        .on("error", () => {})
        .on("close", () => [client.destroy(), back.destroy()]);
  });
  await new Promise<void>((resolve) => front.listen(0, "127.0.0.1", resolve));
  const port = String((front.address() as AddressInfo).port);
  const server: RedisServer = await startRedis({
    config: {
      "replica-announce-port": port,
      "repl-diskless-sync-delay": "0",
      "repl-ping-replica-period": "1",
    },
  });
  return { server, port, stop: () => server.stop().then(() => front.close()) };
}

export async function startLaggingSentinel(lagMs: number) {
  const lost: string[] = [];
  let [primary, replica] = [await startNode(lagMs, lost), await startNode(lagMs, lost)];
  const follow = async () => {
    await send(replica.server, `REPLICAOF 127.0.0.1 ${primary.port}`);
    await caughtUp(primary.server, replica.server);
  };
  await follow();
  const sentinel = [
    `sentinel monitor main 127.0.0.1 ${primary.port} 2`,
    "sentinel down-after-milliseconds main 1500",
    "sentinel failover-timeout main 3000",
  ];
  const sentinels = [
    await startRedis({ sentinel }),
    await startRedis({ sentinel }),
    await startRedis({ sentinel }),
  ];
  const allSay = async (command: string, ...texts: string[]) => {
    for (const one of sentinels)
      await until(`${command} has ${texts}`, async () => {
        const reply = await send(one, command);
        return texts.every((text) => reply.includes(text));
      });
  };
  return {
    url: `redis+sentinel://${sentinels.map(({ port }) => `127.0.0.1:${port}`).join(",")}?name=main`,
    /** The commands that a primary has confirmed, and its replica never got. */
    lost: () => lost.join(""),
    /** Kills the primary. Resolves when it is the replica of the other server. */
    async failOver() {
      await allSay("SENTINEL MASTER main", "num-other-sentinels,2");
      await allSay("SENTINEL REPLICAS main", "flags,slave,", "master-link-status,ok");
      await primary.server.kill();
      [primary, replica] = [replica, primary];
      await allSay("SENTINEL GET-MASTER-ADDR-BY-NAME main", primary.port);
      await replica.server.restart();
      await follow();
    },
    [Symbol.asyncDispose]: () => Promise.all([...sentinels, primary, replica].map((one) => one.stop())),
  };
}
