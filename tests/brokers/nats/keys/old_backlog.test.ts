// needs: nats
/** After a restart or an election, the server delivers running jobs again that had waited for over a lease. */
import { expect, test } from "bun:test";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { queue } from "../../../../runtimes/app/mod.ts";
import { sized } from "../../../support/sized.ts";
import { until } from "../../../support/until.ts";
import { appOn, untilEmpty } from "./apps.ts";
import { SETUPS, startServers, stepDown } from "./fleet.ts";

/** Its first renewal must come after the server's check, which takes up to 1.5 s. */
const LEASE_MS = 15_000;

test.each(sized([SETUPS[1]], SETUPS))(
  "jobs with a record run once and in order, nats-server %s with %d nodes",
  async (version, nodes) => {
    await using stack = new AsyncDisposableStack();
    const { broker, servers, operator } = await startServers(stack, version, nodes);
    const starts: string[] = [];
    const gate = Promise.withResolvers();
    const work = queue<string>("work").handle(
      async (job) => {
        starts.push(job.body);
        await gate.promise;
      },
      { lease: LEASE_MS, concurrency: 2, limits: { perKey: { ordered: true } }, keyOptional: true },
    );
    const connect = () =>
      stack.adopt(appOn(new NatsBroker({ ...broker, index: true, onWarning() {} }), work), (app) =>
        app.close(),
      );
    const [one, other] = [connect(), connect()];
    await one.drain();
    await one.enqueueMany(work, [
      { body: "first", key: "a" },
      { body: "next", key: "a" },
      { body: "indexed" },
    ]);
    await Bun.sleep(LEASE_MS);
    await one.start();
    await until("two jobs run", () => starts.length === 2);
    await other.start();
    if (nodes > 1) await until("a leader steps down", () => stepDown(operator, "work", 2));
    else await servers[0]!.shutDown().then(() => servers[0]!.restart());
    await Bun.sleep(LEASE_MS / 3);
    expect(starts.toSorted()).toEqual(["first", "indexed"]);
    gate.resolve(undefined);
    expect(await untilEmpty(one, "work")).toMatchObject({ failed: 0 });
    expect(starts.slice(2)).toEqual(["next"]);
  },
  120_000,
);
