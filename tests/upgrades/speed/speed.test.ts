/** Tests that no queue does more than a tenth worse than in the last release. `record.ts` gives its figures. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { ROOT } from "../stored/releases.ts";
import { ACCEPTED } from "./accepted.ts";
import release from "./figures.json";
import { measure } from "./measure.ts";
import { mixes } from "./mixes.ts";

function allowed(loss, before) {
  const accepted = ACCEPTED[release.commit]?.find(({ losses }) => losses.includes(loss));
  return accepted ? Math.max(1, before) * accepted.factor : before * 1.1;
}

test.each(sized(mixes(4), mixes()))(
  "$name does as well as in the last release",
  async (mix) => {
    const losses = [];
    for (const [queue, figures] of Object.entries(await measure(ROOT, mix)))
      for (const [figure, before] of Object.entries(release.figures[queue]))
        if (figures[figure] > allowed(`${queue}: ${figure}`, before))
          losses.push(`${queue}: ${figure} rose from ${before} to ${figures[figure]}`);
    expect(losses).toEqual([]);
  },
  120_000,
);
