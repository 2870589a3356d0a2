// needs: registry, history, postgres, redis, nats, rabbitmq, release
/** Runs some of Eddy's tests on the newest published runtimes and peers, which users have before we pin them. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import manifest from "../../../package.json" with { type: "json" };
import { scratch } from "../../surfaces/cli/process.ts";
import { checkoutWith } from "./checkout_with.ts";
import { sh } from "./oldest.ts";

/** One test is a whole file. */
setDefaultTimeout(1_800_000);

/** The tests start workerd through Miniflare, which is released together with wrangler. */
const PACKAGES = ["bun", "deno", "wrangler", "miniflare", ...Object.keys(manifest.peerDependencies)];
const FILES = {
  "the first week": ["package/installs/first_week", "surfaces/cli/init_workers"],
  "the shim's tricks": [
    "hosts/process/process",
    "hosts/failed_tricks",
    "hosts/inspect",
    "hosts/platform",
    "hosts/vercel",
    "hosts/workers/platform",
    "hosts/workers/tenants",
    "hosts/deno/secure_websocket",
    "surfaces/cli/hot_reload",
  ],
  "the peers": [
    "package/examples/every_broker",
    "hosts/node/inside",
    "surfaces/telemetry/opentelemetry",
    "surfaces/ai/chat",
  ],
};

const folder = await scratch();
const versionOf = async (name) =>
  (await Bun.file(folder.file(`node_modules/${name}/package.json`)).json()).version;
// Their long size has old runtimes too.
const run = (command) =>
  sh(`PATH="$PWD/node_modules/.bin:$PATH"; ${command}`, folder.path, { TEST_RELEASE: "" });

beforeAll(async () => {
  await checkoutWith(
    [...PACKAGES, "hono"].map((name) => `${name}@latest`),
    folder.path,
  );
  await run("git init");
  for (const name of [...PACKAGES, "workerd"]) console.log(`Using ${name} ${await versionOf(name)}`);
});
afterAll(() => folder[Symbol.asyncDispose]());

test.each(["bun", "deno", "wrangler"])("the tests get the newest %s", async (name) => {
  expect(await run(`${name} --version`)).toContain(await versionOf(name));
});

test.each(Object.entries(manifest.peerDependencies))("the newest %s is in %s", async (name, range) => {
  expect(Bun.semver.satisfies(await versionOf(name), range)).toBe(true);
});

for (const [subject, files] of Object.entries(FILES))
  test.each(files)(`${subject}: %s`, async (file) => {
    expect(await run(`bun test --timeout 180000 ./tests/${file}.test.ts`)).toMatch(/\b[1-9]\d* pass/);
  });
