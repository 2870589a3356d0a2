// needs: redis, nats, postgres, solo
/**
 * Runs chaos on all real brokers at the same time: producers, workers and servers are killed, frozen and
 * restarted, and the network has faults. `npm run chaos` does the same for as long as you like.
 */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { ADAPTERS } from "./engines.ts";
import { broken, reasons, table } from "./report.ts";
import { runChaos } from "./run.ts";

/** All brokers share a machine with two cores, so each has fewer processes than in a run of its own. */
const SIDE_BY_SIDE = { seconds: sized(14, 110), workers: 2, producers: 1 };

test("no accepted job is lost, only jobs that kill their worker become dead letters, and every repeat has a known cause", async () => {
  const reports = await Promise.all(
    ADAPTERS.map((adapter, n) =>
      runChaos({ adapter, seed: 26 + n, ...SIDE_BY_SIDE, say: (line) => console.log(`${adapter}: ${line}`) }),
    ),
  );
  console.log(`${table(reports)}\n${reasons(reports)}`);
  expect(reports.flatMap((one) => broken(one).map((line) => `${one.adapter}: ${line}`))).toEqual([]);
  for (const { kills } of reports) expect(kills).toBeGreaterThan(0);
}, 400_000);
