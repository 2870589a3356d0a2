// needs: postgres, redis, nats, solo
/** The stories of `memory.test.ts`, many at once on each real store. */
import { test } from "bun:test";
import postgres from "postgres";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { PostgresBroker } from "../../../../adapters/postgres/mod.ts";
import { RedisTcpBroker } from "../../../../adapters/redis/tcp/mod.ts";
import { bunPlatform } from "../../../../runtimes/bun/mod.ts";
import type { Broker } from "../../../../src/mod.ts";
import { startNats } from "../../../support/nats_server.ts";
import { startPostgres } from "../../../support/postgres_server.ts";
import { startRedis } from "../../../support/redis_server.ts";
import { sized } from "../../../support/sized.ts";
import { Scratch } from "../../../support/sqlite_scratch.ts";
import { Workerd } from "../../../support/workerd.ts";
import { Dice } from "../program.ts";
import { Crowd } from "./crowd.ts";
import { FAULTS, Hosts } from "./hosts.ts";
import { expectNoViolation, type Played, print, seedsUpTo } from "./report.ts";
import { storyOf } from "./story.ts";

const stories = seedsUpTo(sized(12, 300)).map((seed) => storyOf(seed));
const onWarning = (): void => {};

async function playOn(connect: () => Broker): Promise<Played[]> {
  const platform = bunPlatform();
  const broker = connect();
  const dice = new Dice(1);
  const faults = [...FAULTS];
  let processes = 0;
  const crowd = new Crowd(stories);
  const played = crowd.play(stories, broker, platform);
  await new Hosts({
    ...crowd.setup,
    platform,
    latencyMs: 0,
    connect,
    drainMs: () => (processes++ % 2 === 1 ? 20_000 : undefined),
    fault: () => (dice.chance(0.04) ? faults.shift() : undefined),
  })
    .during(played)
    .finally(() => broker.close());
  return played;
}

const STORES: Record<string, () => Promise<Played[]>> = {
  sqlite() {
    const scratch = new Scratch();
    return playOn(() => scratch.broker()).finally(() => scratch.remove());
  },
  async postgres() {
    const server = await startPostgres();
    return playOn(
      () => new PostgresBroker({ client: postgres(server.url), endsClient: true, onWarning }),
    ).finally(() => server.stop());
  },
  async redis() {
    const server = await startRedis();
    return playOn(() => new RedisTcpBroker({ url: server.url, onWarning })).finally(() => server.stop());
  },
  async nats() {
    const server = await startNats();
    return playOn(() => new NatsBroker({ url: server.url, index: true })).finally(() => server.stop());
  },
  async objects() {
    const workerd = await Workerd.start({
      entry: `${import.meta.dir}/object_worker.ts`,
      objects: { QUEUES: "Queues" },
    });
    try {
      // One request plays all operators.
      await workerd.setRules({ requests: null, connections: null, wallMs: null });
      return await workerd.json<Played[]>("/", { method: "POST", body: JSON.stringify(stories) });
    } finally {
      await workerd.stop();
    }
  },
};

test.each(Object.entries(STORES))(
  "operated workflows forget no work and no accepted request on %s",
  async (_, playAll) => {
    const played = await playAll();
    // The real clock may never repeat these.
    played
      .filter(({ violations }) => violations.length > 0)
      .slice(0, 3)
      .forEach(print);
    expectNoViolation(played, ["done", "failed", "undone works"]);
  },
  sized(600_000, 1_800_000),
);
