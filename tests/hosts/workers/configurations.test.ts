/** Tests the configurations of the Workers that can be deployed. */
import { expect, test } from "bun:test";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

const ROOT = resolve(import.meta.dir, "../../..");
const FOLDERS = readdirSync(join(ROOT, "examples")).filter((name) => name.startsWith("workers_"));

/** Returns wrangler's settings with resolved paths. */
function configurationOf(path: string): Record<string, unknown> {
  const text = readFileSync(join(ROOT, path), "utf8");
  const read = Bun.TOML.parse(text) as Record<string, unknown>;
  return { ...read, main: resolve(ROOT, dirname(path), String(read.main)) };
}

test("each example for Workers has its own folder", () => {
  expect(FOLDERS.sort()).toEqual(["workers_nats", "workers_postgres", "workers_queues", "workers_redis"]);
  for (const folder of FOLDERS) {
    const { main } = configurationOf(`examples/${folder}/wrangler.toml`);
    expect(main).toBe(join(ROOT, "examples", folder, "worker.ts"));
    expect(existsSync(String(main))).toBe(true);
  }
});

test("the repository's configuration deploys the commands' example, with no address and no token", () => {
  const { main, vars } = configurationOf("wrangler.toml");
  expect([main, vars]).toEqual([join(ROOT, "examples/worker.ts"), undefined]);
});

test.each([".", "examples/workers_redis", "examples/workers_nats", "examples/workers_postgres"])(
  "the Worker in %s has an object that drains, and a cron",
  (folder) => {
    expect(configurationOf(`${folder}/wrangler.toml`)).toMatchObject({
      durable_objects: {
        bindings: expect.arrayContaining([{ name: "EDDY_DRAINS", class_name: "EddyQueue" }]),
      },
      migrations: [{ new_sqlite_classes: ["EddyQueue"] }],
      triggers: { crons: ["* * * * *"] },
    });
  },
);

test("wrangler reads a delay of 30 seconds for the new code of every object, and warns of nothing", async () => {
  const found = ["examples", "templates"].flatMap((folder) => [
    ...new Bun.Glob(`${folder}/*/wrangler.*`).scanSync(ROOT),
  ]);
  const files = ["wrangler.toml", ...found].filter((file) => !file.includes("workers_queues"));
  const script = `const { unstable_readConfig: read } = require("wrangler");
    const files = ${JSON.stringify(files)};
    console.log(JSON.stringify(files.map((config) => read({ config }).durable_objects.code_update_strategy)));`;
  const { stdout, stderr } = await Bun.$`${ROOT}/node_modules/.bin/node -e ${script}`.cwd(ROOT).quiet();
  expect(String(stderr)).not.toContain("Processing");
  expect(JSON.parse(String(stdout))).toEqual(Array(8).fill({ mode: "deferred", max_delay: 30 }));
}, 60_000);

test("git ignores secrets and wrangler's own files, and the package holds none", () => {
  const ignored = readFileSync(join(ROOT, ".gitignore"), "utf8").split("\n");
  expect(ignored).toContain(".dev.vars*");
  expect(ignored).toContain(".wrangler/");
  // Besides the build, the package has the manual, the files for Prometheus and Grafana, and the templates.
  // Their `.gitignore` keeps secrets out of them.
  const { files } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as { files: string[] };
  expect(files.filter((entry) => !entry.startsWith("!"))).toEqual([
    "dist",
    "templates",
    "monitoring",
    "docs",
    "CHANGELOG.md",
    // The README links to these.
    "src/loop/loop.ts",
    "src/loop/prefetch.ts",
    "src/loop/lease_times.ts",
    "runtimes/platform/README.md",
    "adapters/redis/mod.ts",
    "adapters/nats/mod.ts",
  ]);
});
