/**
 * The guards of the Workers runtime.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";

export const WORKERS: readonly Mutant[] = [
  {
    name: "workers-own-connection",
    loses: "no invocation uses the connection of another",
    file: "runtimes/cloudflare/invocation_broker.ts",
    search: "const key = id + brokerKey;",
    replace: "const key = brokerKey;",
    tests: ["tests/hosts/workers/nats_url.test.ts"],
  },
  {
    name: "workers-shared-files",
    loses: "invocations that share their files get no id",
    file: "runtimes/platform/cloudflare/invocation_id.ts",
    search: "return id === MARKER ? undefined : id;",
    replace: "return id;",
    tests: ["tests/hosts/workers/nats_url.test.ts"],
  },
  {
    name: "workers-pause-after-failure",
    loses: "an object pauses after a drain that failed, even if it was poked meanwhile",
    file: "runtimes/cloudflare/objects/broker_drains.ts",
    search: "this.#isPoked = false;\n      return retryInMs;",
    replace: "return retryInMs;",
    tests: ["tests/hosts/workers/object_rules.test.ts"],
  },
  {
    name: "workers-finished-deadline",
    loses: "a job that has finished no longer limits the time of an object's drain",
    file: "runtimes/cloudflare/objects/broker_drains.ts",
    search: '["finished", "cancelled",',
    replace: '["cancelled",',
    tests: ["tests/hosts/workers/object_rules.test.ts"],
  },
  {
    name: "workers-overdue-alarm",
    loses: "an overdue alarm is set again, even if nothing calls the object",
    file: "runtimes/cloudflare/objects/shared/alarm.ts",
    search: "this.#clock.setTimer(leftMs, () => this.#watch())",
    replace: "undefined",
    tests: ["tests/hosts/workers/object_rules.test.ts"],
  },
  {
    name: "workers-waiting-alarm",
    loses: "an alarm that waits for the event of the last one is not written again",
    file: "runtimes/cloudflare/objects/shared/alarm.ts",
    search: "this.#handledAt = Number.POSITIVE_INFINITY;",
    replace: "",
    tests: ["tests/hosts/workers/object_rules.test.ts"],
  },
  {
    name: "workers-slow-alarm",
    loses: "an alarm that is only slow is not replaced for ever",
    file: "runtimes/cloudflare/objects/shared/alarm.ts",
    search: "2 * this.#overdueMs",
    replace: "this.#overdueMs",
    tests: ["tests/hosts/workers/object_rules.test.ts"],
  },
];
