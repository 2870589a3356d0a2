/**
 * Measures jobs per second on Postgres, beside pg-boss and graphile-worker. `bench/README.md` explains the
 * settings.
 *
 * @module
 */

import type { HandlerOptions } from "../../src/mod.ts";
import { startPostgres } from "../../tests/support/postgres_server.ts";
import type { PostgresPeerParams } from "../children/postgres_peer.ts";
import type { Bench } from "../support/bench.ts";
import { runChild } from "../support/child.ts";
import { type Contender, compare, MANY_SLOTS, ONE_SLOT, type Pair, WAITING } from "../support/compare.ts";
import { eddyOn, NO_PREFETCH } from "../support/eddy_contender.ts";
import { peer } from "../support/peers.ts";
import { newDatabase, type SynchronousCommit } from "../support/servers.ts";

/** The most jobs per slot that Eddy claims by default. */
const BATCH = 16;

export const postgres: Bench = {
  name: "postgres",
  title: "jobs per second on Postgres, compared with pg-boss and graphile-worker",
  async run(context) {
    // Otherwise the server would vacuum the databases of earlier runs during later ones.
    const server = await startPostgres("autovacuum=off");
    const eddyWith = (jobs: number, options?: HandlerOptions): Contender =>
      eddyOn(
        "postgres",
        async () => ({ kind: "postgres", url: await newDatabase(server, "on") }),
        jobs,
        options,
      );
    const other = (
      name: PostgresPeerParams["peer"],
      jobs: number,
      commit: SynchronousCommit,
      batch?: number,
    ): Contender => ({
      name: peer(name, name),
      jobs,
      async run(load) {
        const params: PostgresPeerParams = {
          ...load,
          peer: name,
          batch,
          url: await newDatabase(server, commit),
        };
        return runChild("postgres_peer.ts", params);
      },
    });
    const eddy = eddyWith(16_000);
    const keeping = eddyWith(5_000, { keepDone: {} });
    const equal: Pair[] = [
      ["equal", eddy, other("graphile-worker", 16_000, "off", BATCH)],
      ["equal, keepDone", keeping, other("pg-boss", 5_000, "off", BATCH)],
    ];
    const defaults: Pair = ["defaults", eddy, other("graphile-worker", 2_000, "on")];
    try {
      await compare(context, ONE_SLOT, equal);
      await compare(context, MANY_SLOTS, [
        ...equal,
        ["equal, no prefetch", eddyWith(5_000, NO_PREFETCH), other("graphile-worker", 2_000, "off")],
        defaults,
        ["defaults, batches", eddy, other("pg-boss", 5_000, "on", BATCH)],
      ]);
      await compare(context, WAITING, [...equal, defaults]);
    } finally {
      await server.stop();
    }
    context.note("equal: claims and acks have synchronous_commit=off, and take up to 16 jobs per slot.");
    context.note("defaults: the other queue waits for the disk at each claim and ack. Eddy does not.");
    context.note("All queues run on Bun. bench/README.md has the method.");
  },
};
