/**
 * The conformance suites of the brokers and of the Platform port, as tests of Node's own runner.
 *
 * @module
 */
import process from "node:process";
import { test } from "node:test";
import { nodePlatform } from "../../../runtimes/platform/node.ts";
import { type Runner, registerConformance } from "../inside/conformance.ts";
import { registerPlatform } from "../inside/platform.ts";

const runner: Runner = {
  newPlatform: nodePlatform,
  env: (name) => process.env[name],
  stride: Number(process.argv[2] ?? 1),
  test: (name, _leavesNothing, run) => void test(name, run),
};

registerConformance(runner);
registerPlatform(runner, "node", process.pid);
