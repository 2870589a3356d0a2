/**
 * Registers one test on Bun for each test that runs inside Deno or Node.
 *
 * @module
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { applies } from "../../../adapters/conformance/case.ts";
import { cases } from "../../../adapters/conformance/cases.ts";
import {
  EXPECTED,
  memoryHarness,
  natsHarness,
  postgresHarness,
  rabbitMqHarness,
  redisHarness,
  sqliteHarness,
} from "../../brokers/conformance/harnesses.ts";
import { startPlatformServer } from "../../support/platform_server.ts";
import { sized } from "../../support/sized.ts";
import { DENO } from "../deno/process.ts";
import { NODE } from "../node/process.ts";
import { PLATFORM_EXPECTED, platformCases } from "../platform_cases.ts";
import { TapRun } from "./process.ts";

type Runtime = "deno" | "node";
/** Starts servers, which end with the stack. Returns the variables with their addresses. */
type Start = (stack: AsyncDisposableStack) => Promise<Record<string, string>>;

/** The commands that run the tests whose names match a pattern. */
const COMMANDS: Record<Runtime, (pattern: string) => string[]> = {
  deno: (pattern) => [DENO, "task", "--quiet", "test", "--reporter=tap", `--filter=/${pattern}/`],
  node: (pattern) => [
    NODE,
    "--test-reporter=tap",
    `--test-name-pattern=${pattern}`,
    "tests/hosts/node/inside.ts",
  ],
};

const never = () => {
  throw new Error("this harness only runs in the other runtime");
};
const HARNESSES = {
  memory: memoryHarness,
  sqlite: sqliteHarness(never),
  redis: redisHarness(never),
  postgres: postgresHarness(never),
  nats: natsHarness(never),
  rabbitmq: rabbitMqHarness(never),
};
type BrokerName = keyof typeof HARNESSES;

/** Registers everything that runs without a broker's server. */
export function registerInside(runtime: Runtime): void {
  const platform = [
    ...platformCases.map(({ name }) => name),
    `exactly ${PLATFORM_EXPECTED[runtime]} of ${platformCases.length} cases ran`,
  ].map((name) => `platform > ${name}`);
  register(runtime, ".", [...casesOf("memory"), ...casesOf("sqlite"), ...platform], async () => ({}));
}

/** Registers the conformance cases of a broker with a server, on one runtime. A release has both. */
export function registerBroker(broker: BrokerName, start: Start, usual: Runtime = "node"): void {
  for (const runtime of sized([usual], ["deno", "node"]))
    register(runtime, `^${broker} > `, casesOf(broker), start);
}

function casesOf(broker: BrokerName): string[] {
  return [
    "declares what it has, and no more",
    ...cases.filter((one) => applies(one, HARNESSES[broker])).map((one) => one.name),
    `exactly ${EXPECTED[broker]} of ${cases.length} cases ran`,
  ].map((name) => `${broker} > ${name}`);
}

function register(runtime: Runtime, pattern: string, names: readonly string[], start: Start): void {
  describe(`inside ${runtime}`, () => {
    const stack = new AsyncDisposableStack();
    let run: TapRun;

    beforeAll(async () => {
      const { origin } = stack.adopt(startPlatformServer(), (one) => one.stop());
      run = new TapRun(COMMANDS[runtime](pattern), { EDDY_TEST_ORIGIN: origin, ...(await start(stack)) });
      stack.defer(() => run.stop());
    });
    afterAll(() => stack.disposeAsync());

    for (const name of names) test(name, () => run.passed(name));

    test("every other test passes, and the run ends with code 0", async () => {
      const { code, err } = await run.ended();
      const failures = [...run.results].filter(([, failure]) => failure !== undefined);
      expect(failures).toEqual([]);
      expect({ code, err: code === 0 ? "" : err }).toEqual({ code: 0, err: "" });
    });
  });
}
