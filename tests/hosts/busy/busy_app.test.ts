// needs: redis, nats
/** The busy app's services are healthy, so no job may fail, repeat or starve. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { shareOf } from "../../support/share.ts";
import { sized } from "../../support/sized.ts";
import { runBusyApp } from "./busy_app.ts";
import { BROKERS, RUNNERS } from "./deploy.ts";

setDefaultTimeout(360_000);

describe.each(BROKERS)("%s", (broker) => {
  // A broker's cases run together, because they usually wait. A hook keeps them apart from the next one's.
  afterAll(() => {});

  test.concurrent.each(shareOf(RUNNERS, BROKERS.indexOf(broker), BROKERS.length))(
    "%s: a busy queue harms no other",
    async (runner) => {
      const { failures, ...figures } = await runBusyApp({ broker, runner }, sized(0.2, 1));
      const shown = JSON.stringify(figures);
      expect([...new Set(failures)], shown).toEqual([]);
      expect(figures, shown).toMatchObject({ repeatedEffects: 0, missingEffects: 0 });
      // A machine that stalls can join two periods of the rate. `connections.test.ts` has the exact limits.
      expect(figures.mailBurst.beside, shown).toBeLessThanOrEqual(4);
      if (runner === "cron") return;
      expect(figures.missedOccurrences, shown).toBe(0);
      // During the longest slow call, fewer than two average ones end on each connection.
      expect(figures.slowCallsBeforeMail, shown).toBeLessThanOrEqual(2 * figures.slowCallsAtOnce);
    },
  );
});
