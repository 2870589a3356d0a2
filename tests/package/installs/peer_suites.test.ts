// needs: registry, postgres, redis, nats, rabbitmq, release
// peers.test.ts is its short form.
/** Runs Eddy's own tests of each library on its oldest allowed versions. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { ROOT } from "../../hosts/inside/process.ts";
import { isInSlice } from "../../support/sized.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { checkoutWith } from "./checkout_with.ts";
import { OLDEST, sh } from "./oldest.ts";

setDefaultTimeout(900_000);

const bun = (path: string) => `bun test --timeout 180000 ./${path}`;
const SUITES: Readonly<Record<string, string[]>> = {
  postgres: [
    bun("tests/brokers/postgres/conformance.test.ts"),
    bun("tests/brokers/postgres/transactions.test.ts"),
  ],
  "@upstash/redis": [
    bun("tests/brokers/redis/conformance.test.ts"),
    bun("tests/brokers/redis/user_client.test.ts"),
  ],
  "@redis/client": [
    bun("tests/brokers/redis/conformance_tcp.test.ts"),
    // Version 5 accepts a password for a Redis that has none, and this test expects a refusal.
    bun("tests/brokers/redis/tcp.test.ts -t '^(?!a login that cannot work)'"),
  ],
  "nats.ws": [bun("tests/brokers/nats/conformance.test.ts"), bun("tests/brokers/nats/connection.test.ts")],
  "@cloudamqp/amqp-client": [
    bun("tests/brokers/rabbitmq/conformance.test.ts"),
    bun("tests/brokers/rabbitmq/broker.test.ts"),
  ],
  ws: [
    bun("tests/brokers/nats/dialling.test.ts"),
    "deno test -A --no-check tests/hosts/deno/inside/websocket.ts",
  ],
  "@opentelemetry/api": [bun("tests/surfaces/telemetry/")],
  ai: [bun("tests/surfaces/ai/chat.test.ts")],
  hono: [bun("tests/surfaces/http/")],
};

let suites = 0;
describe.each(OLDEST.map((libraries, index) => ({ libraries, index })))(
  "set $index",
  ({ libraries, index }) => {
    let folder: Awaited<ReturnType<typeof scratch>>;
    afterAll(() => folder[Symbol.asyncDispose]());

    beforeAll(async () => {
      folder = await scratch();
      await checkoutWith(libraries, folder.path);
      // The gateway plays the server, and needs a current client of Redis.
      symlinkSync(`${ROOT}/node_modules`, folder.file("tools/gateway/node_modules"));
    });

    for (const library of libraries.filter((one) => !OLDEST[index - 1]?.includes(one))) {
      for (const command of SUITES[library.replace(/@[\d.]+$/, "")] ?? []) {
        suites += 1;
        if (!isInSlice(suites)) continue;
        test(`${library}: ${command}`, async () => {
          expect(await sh(command, folder.path)).toMatch(/\b[1-9]\d* pass/);
        });
      }
    }
  },
);
