// needs: registry, postgres, pgbouncer, redis, nats, rabbitmq
/** Installs Eddy in an app that has the oldest allowed libraries, and runs jobs through each of them. */

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, existsSync, mkdirSync } from "node:fs";
import manifest from "../../../package.json" with { type: "json" };
import { ROOT } from "../../hosts/inside/process.ts";
import tools from "../../package.json" with { type: "json" };
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPgBouncer } from "../../support/pgbouncer.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { startRabbitMq } from "../../support/rabbitmq_server.ts";
import { sized } from "../../support/sized.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { OLDEST, sh } from "./oldest.ts";

setDefaultTimeout(300_000);

/** The app's other packages. Its valibot is older than Eddy's, so there are two copies. */
const OTHERS = `valibot@1.0.0 @opentelemetry/sdk-trace-base@${tools.devDependencies["@opentelemetry/sdk-trace-base"]}`;

const folder = await scratch();
const [postgres, redis, nats, rabbitmq] = await Promise.all([
  startPostgres(),
  startRedisOverHttp(),
  startNats(),
  startRabbitMq(),
]);
afterAll(async () => {
  await Promise.all([postgres, redis, nats, rabbitmq].map((server) => server.stop()));
  await folder[Symbol.asyncDispose]();
});

// `npm pack` would rebuild the `dist` that other tests use.
beforeAll(async () => {
  cpSync(`${ROOT}/dist`, folder.file("package/dist"), { recursive: true });
  await Bun.write(folder.file("package/package.json"), JSON.stringify({ ...manifest, scripts: {} }));
  await sh("tar czf eddy.tgz package", folder.path);
});

test.each(["postgres@3.4.7", "ws@8.18.0", "@upstash/redis@1.34.0", "@hono/node-server@1.13.7"])(
  "the ranges allow %s, which many apps have",
  (library) => {
    const [name, version] = library.split(/(?!^)@/) as [keyof typeof manifest.peerDependencies, string];
    expect(Bun.semver.satisfies(version, manifest.peerDependencies[name])).toBe(true);
  },
);

test("docs/reference/installing.md names the oldest versions", async () => {
  const page = await Bun.file(`${ROOT}/docs/reference/installing.md`).text();
  const rows = [...page.matchAll(/^\| `(\S+)` .*\| ([\d.]+) +\|$/gm)];
  expect(rows.map(([, name, version]) => `${name}@${version}`).sort()).toEqual(OLDEST[0]!.toSorted());
});

describe.each(sized(OLDEST.slice(0, 1), OLDEST).map((libraries) => libraries.join(" ")))(
  "beside %s",
  (libraries) => {
    const app = folder.file(crypto.randomUUID());

    beforeAll(async () => {
      mkdirSync(app);
      await Bun.write(`${app}/package.json`, '{ "type": "module" }');
      cpSync(`${import.meta.dir}/app.ts.txt`, `${app}/app.ts`);
      cpSync(`${ROOT}/templates/node/worker.ts`, `${app}/worker.ts`);
      await sh(`npm install --save-exact ${libraries} ${OTHERS} ../eddy.tgz`, app);
    });

    test("Eddy uses the app's copies", async () => {
      for (const library of libraries.split(" ")) {
        const [name, version] = library.split(/(?!^)@/);
        const installed = await Bun.file(`${app}/node_modules/${name}/package.json`).json();
        expect(installed.version.replace(/^v/, "")).toBe(version);
        expect(existsSync(`${app}/node_modules/eddy/node_modules/${name}`), name).toBe(false);
      }
    });

    test("the app and Eddy's declarations compile", async () => {
      const types = `--types node --typeRoots '${ROOT}/node_modules/@types'`;
      const output = await sh(
        `GOGC=400 tsc --singleThreaded --noEmit --strict --module nodenext ${types} app.ts || true`,
        app,
      );
      // Old libraries have errors of their own under today's compiler.
      expect(output.split("\n").filter((line) => /^(?!node_modules\/(?!eddy\/))\S/.test(line))).toEqual([]);
    });

    test.each([
      ["postgres", postgres.url],
      ["upstash", redis.gateway.url],
      ["redis", redis.server.url],
      ["nats", nats.url],
      ["rabbitmq", rabbitmq.url],
    ])("a job runs on %s", async (broker, url) => {
      // An old @hono/node-server prints a line of its own first.
      expect(await sh(`timeout 120 node app.ts ${broker} ${url}`, app)).toEndWith(
        "401 422 201\nHello, Ada 🌊!\n2 spans",
      );
    });

    test("a pooler's refusal keeps its reason", async () => {
      await using stack = new AsyncDisposableStack();
      const pooler = stack.adopt(await startPgBouncer(postgres, false), (one) => one.stop());
      const command = "node node_modules/eddy/dist/runtimes/main.js stats 2>&1 || true";
      const EDDY_BROKER = pooler.url.replace(/postgres$/, "shop");
      expect(await sh(command, app, { EDDY_BROKER })).toContain("(no such database: shop)");
    });

    test("Hono 4 chooses the same routes as Hono 5", async () => {
      const source = await Bun.file(`${ROOT}/tests/surfaces/http/final_slash.test.ts`).text();
      await Bun.write(`${app}/slash.test.ts`, source.replace(/"[./]+runtimes\/app\/mod\.ts"/, '"eddy/app"'));
      expect(await sh("bun test --timeout 180000 ./slash.test.ts", app)).toMatch(/\b[1-9]\d* pass/);
    });

    test("a job runs on NATS from Deno, which uses ws", async () => {
      const eddy = "deno run --allow-all --node-modules-dir=manual node_modules/eddy/dist/runtimes/main.js";
      const commands = `${eddy} enqueue greetings '{"name":"Ada"}' && ${eddy} drain`;
      expect(await sh(commands, app, { EDDY_BROKER: nats.url })).toContain("Hello, Ada!");
    });
  },
);
