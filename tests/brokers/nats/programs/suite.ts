/**
 * Declares the tests of random programs. `SEED` runs one program, and `SEEDS` that many from there on.
 *
 * @module
 */
import { describe, test } from "bun:test";
import { farAway } from "../../../hosts/busy/distance.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { sized } from "../../../support/sized.ts";
import { compare } from "./compare.ts";

const FIRST = Number(process.env.SEED ?? 0);
const COUNT = Number(process.env.SEEDS ?? (process.env.SEED ? 1 : sized(16, 500)));
const SEEDS = Array.from({ length: COUNT }, (_, at) => FIRST + at);

/** Eight programs run side by side, on a server of their own. The versions take turns. */
export function testPrograms(generate): void {
  for (const [batch, seeds] of Map.groupBy(SEEDS, (seed) => Math.floor(seed / 8))) {
    const version = batch % 2 === 0 ? "2.10" : "newest";

    describe(`nats-server ${version}`, () => {
      const nats = natsForFile(undefined, { version });
      const agrees = async (seed) => {
        await using stack = new AsyncDisposableStack();
        const program = generate(seed);
        // Only a distant server keeps a stock, and not for ordered keys.
        const isFar = seed % 3 !== 0 && !program.perKey?.ordered;
        await compare(
          program,
          isFar ? await farAway(nats.server.url, stack, 6) : nats.server.url,
          `seed-${seed}`,
        );
      };
      test.concurrent.each(seeds)("the program of SEED=%d agrees", agrees, 600_000);
    });
  }
}
