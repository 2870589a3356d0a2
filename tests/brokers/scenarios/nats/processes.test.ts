/** Runs the scenarios on NATS with Bun, Deno and Node, on the oldest server and on the newest. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { DENO, ROOT } from "../../../hosts/deno/process.ts";
import { NODE } from "../../../hosts/node/process.ts";
import { startNats } from "../../../support/nats_server.ts";
import { shareOf } from "../../../support/share.ts";
import { sized } from "../../../support/sized.ts";
import { RunningCommand } from "../../../surfaces/cli/process.ts";
import { SCENARIOS } from "../list.ts";
import { MODES } from "../play.ts";
import { echo, expectOutcome } from "../run.ts";
import type { Progress } from "../scenario.ts";
import { NATS_SCENARIOS } from "./list.ts";

test("scenarios are left out only for capabilities that NATS lacks", () => {
  const broker = new NatsBroker({ url: "ws://127.0.0.1" });
  const has = (need) => broker.capabilities.has(need);
  expect(SCENARIOS.flatMap(({ needs = [] }) => needs).filter(has)).toEqual([]);
});

const RUNTIMES = [
  ["bun", "2.10", "drains", [process.execPath]],
  [
    "deno",
    "2.10",
    "a long-lived worker",
    [DENO, "run", "--allow-net=127.0.0.1", "--allow-read", "--allow-env"],
  ],
  ["node", "newest", "drains", [NODE]],
] as const;

describe.each([...RUNTIMES])("on %s with NATS %s", (runtime, version, shortMode, command) => {
  const turn = RUNTIMES.findIndex(([name]) => name === runtime);
  describe.each(sized([shortMode], [...MODES]))("in %s", (mode) => {
    const stack = new AsyncDisposableStack();
    let port: string | undefined;
    beforeAll(async () => {
      const nats = stack.adopt(await startNats({ version }), (one) => one.stop());
      const args = [`${import.meta.dir}/program.ts`, mode, nats.url, echo.url.href];
      const program = new RunningCommand([...command, ...args], {
        cwd: ROOT,
        env: { DENO_NO_UPDATE_CHECK: "1" },
      });
      [, port] = await stack.use(program).outputs(/port (\d+)\n/);
    });
    afterAll(() => stack.disposeAsync());

    for (const [index, scenario] of shareOf([...NATS_SCENARIOS.entries()], turn, RUNTIMES.length)) {
      test(scenario.name, async () => {
        const response = await fetch(`http://127.0.0.1:${port}/${index}`);
        expectOutcome(scenario, (await response.json()) as Progress);
      });
    }
  });
});
