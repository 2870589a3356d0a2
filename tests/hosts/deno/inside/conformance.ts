/**
 * The conformance suites of the brokers and of the Platform port, as Deno tests.
 *
 * @module
 */
import { denoPlatform } from "../../../../runtimes/platform/deno.ts";
import { type Runner, registerConformance } from "../../inside/conformance.ts";
import { registerPlatform } from "../../inside/platform.ts";

const runner: Runner = {
  newPlatform: denoPlatform,
  env: (name) => Deno.env.get(name),
  stride: Number(Deno.args[0] ?? 1),
  test: (name, leavesNothing, run) =>
    Deno.test(name, { sanitizeOps: leavesNothing, sanitizeResources: leavesNothing }, run),
};

// The platform's cases come first: Deno checks that they leave no timer behind, and would count those of the
// Redis and NATS clients that earlier tests have used.
registerPlatform(runner, "deno", Deno.pid);
registerConformance(runner);
