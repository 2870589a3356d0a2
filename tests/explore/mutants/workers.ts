/**
 * The guards of the Workers runtime.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";

export const WORKERS: readonly Mutant[] = [
  {
    name: "workers-poke-starts",
    loses: "an enqueue starts a consumer's object that was never started",
    file: "runtimes/workers/objects/consumer_object.ts",
    search: "if (on !== true) await this.#storage.put(ON, true);",
    replace: "if (on !== true) return;",
    tests: ["tests/hosts/workers/no_cron.test.ts"],
  },
  {
    name: "workers-stopped-stays",
    loses: "a consumer's object that was stopped is started on purpose only",
    file: "runtimes/workers/objects/consumer_object.ts",
    search: "if (on === false) return;",
    replace: "",
    tests: ["tests/hosts/workers/no_cron.test.ts"],
  },
  {
    name: "workers-poke-kept-back",
    loses: "the call of the consumer's object is one of the invocation's requests",
    file: "runtimes/workers/invocations.ts",
    search: "requests - POKE_REQUESTS",
    replace: "requests",
    tests: ["tests/hosts/workers/poking.test.ts"],
  },
  {
    name: "workers-own-connection",
    loses: "no invocation uses the connection of another",
    file: "runtimes/workers/invocation_broker.ts",
    search: "const key = id + brokerKey;",
    replace: "const key = brokerKey;",
    tests: ["tests/hosts/workers/nats_url.test.ts"],
  },
  {
    name: "workers-shared-files",
    loses: "invocations that share their files get no id",
    file: "runtimes/platform/workers/invocation_id.ts",
    search: "return id === MARKER ? undefined : id;",
    replace: "return id;",
    tests: ["tests/hosts/workers/nats_url.test.ts"],
  },
];
