/**
 * Registers one test on Bun for each test that runs inside Deno or Node.
 *
 * @module
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cases } from "../../../adapters/conformance/cases.ts";
import { applies } from "../../../adapters/conformance/run_cases.ts";
import {
  EXPECTED,
  memoryHarness,
  natsHarness,
  postgresHarness,
  rabbitMqHarness,
  redisHarness,
  sqliteHarness,
} from "../../brokers/conformance/harnesses.ts";
import { SAMPLE_STRIDE, sampleOf } from "../../brokers/conformance/sample.ts";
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
const COMMANDS: Record<Runtime, (pattern: string, stride: number) => string[]> = {
  deno: (pattern, stride) => [
    DENO,
    "task",
    "--quiet",
    "test",
    "--reporter=tap",
    `--filter=/${pattern}/`,
    "--",
    String(stride),
  ],
  node: (pattern, stride) => [
    NODE,
    "--test-reporter=tap",
    `--test-name-pattern=${pattern}`,
    "tests/hosts/node/inside.ts",
    String(stride),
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
  const stride = sized(SAMPLE_STRIDE, 1);
  const names = [...casesOf("memory", stride), ...casesOf("sqlite", 1), ...platform];
  register(runtime, COMMANDS[runtime](".", stride), names, async () => ({}));
}

/** Registers the conformance cases of a broker with a server, on one runtime. A release has all on both. */
export function registerBroker(
  broker: BrokerName,
  start: Start,
  usual: Runtime = "node",
  usualStride = SAMPLE_STRIDE,
): void {
  const stride = sized(usualStride, 1);
  for (const runtime of sized([usual], ["deno", "node"]))
    register(runtime, COMMANDS[runtime](`^${broker} > `, stride), casesOf(broker, stride), start);
}

function casesOf(broker: BrokerName, stride: number): string[] {
  const applying = cases.filter((one) => applies(one, HARNESSES[broker]));
  return [
    "declares what it has, and no more",
    ...sampleOf(applying, stride).map((one) => one.name),
    `exactly ${EXPECTED[broker]} of ${cases.length} cases apply`,
  ].map((name) => `${broker} > ${name}`);
}

function register(
  runtime: Runtime,
  command: readonly string[],
  names: readonly string[],
  start: Start,
): void {
  describe(`inside ${runtime}`, () => {
    const stack = new AsyncDisposableStack();
    let run: TapRun;

    beforeAll(async () => {
      const { origin } = stack.adopt(startPlatformServer(), (one) => one.stop());
      run = new TapRun(command, { EDDY_TEST_ORIGIN: origin, ...(await start(stack)) });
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
