/** Tests the bundles that wrangler would upload: they build, stay small, and contain only what is used. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative, resolve } from "node:path";
import { gzipSync } from "node:zlib";
import { buildPackage } from "../../support/build_package.ts";

const ROOT = resolve(import.meta.dir, "../../..");

const WORKERS = ["examples", "templates/workers", "tests/runtimes/workers/cron_only_worker.ts"];

/** Has the built package, which is what users bundle, and copies of the Workers that import it. */
let scratch: string;
beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), "eddy-bundles-"));
  await buildPackage(scratch);
  for (const path of WORKERS) cpSync(join(ROOT, path), join(scratch, path), { recursive: true });
  for (const file of new Bun.Glob("{examples,tests}/**/*.ts").scanSync({ cwd: scratch, absolute: true })) {
    const source = readFileSync(file, "utf8");
    writeFileSync(file, source.replace(/(\.\.\/(?:src|adapters|runtimes)\/[\w/]+)\.ts"/g, '$1.js"'));
  }
}, 120_000);
afterAll(() => {
  rmSync(scratch, { recursive: true, force: true });
});

/** Returns a configuration like those of the examples, for a Worker of the tests. */
function configFor(entry: string, ...more: string[]): string {
  const file = join(mkdtempSync(join(scratch, "config-")), "wrangler.toml");
  const lines = [
    'name = "eddy"',
    `main = ${JSON.stringify(join(scratch, entry))}`,
    'compatibility_date = "2026-04-01"',
    "minify = true",
    "keep_names = false",
    ...more,
  ];
  writeFileSync(file, `${lines.join("\n")}\n`);
  return file;
}

interface Bundle {
  readonly bytes: number;
  /** The size that Cloudflare limits. */
  readonly compressedBytes: number;
  /** The packages and the project's folders with code in the bundle. */
  readonly rooms: readonly string[];
}

/** The parts of esbuild's metadata that are used here. */
interface Metafile {
  readonly outputs: Record<string, { readonly inputs: Record<string, { readonly bytesInOutput: number }> }>;
}

async function build(config: string): Promise<Bundle> {
  const folder = mkdtempSync(join(scratch, "bundle-"));
  const metafile = join(folder, "meta.json");
  const wrangler = Bun.spawn(
    [
      ...[join(ROOT, "node_modules/.bin/wrangler"), "deploy", "--dry-run"],
      ...["--config", resolve(scratch, config), "--outdir", folder, "--metafile", metafile],
    ],
    {
      cwd: ROOT,
      env: { ...Bun.env, WRANGLER_SEND_METRICS: "false", CI: "true", NO_COLOR: "1" },
      stdin: "ignore",
      stdout: "pipe",
      stderr: "pipe",
    },
  );
  const [out, err] = await Promise.all([
    new Response(wrangler.stdout).text(),
    new Response(wrangler.stderr).text(),
  ]);
  expect(await wrangler.exited, out + err).toBe(0);
  const scripts = readdirSync(folder).filter((name) => name.endsWith(".js"));
  expect(scripts).toHaveLength(1);
  const script = readFileSync(join(folder, scripts[0]!));
  const { outputs } = JSON.parse(readFileSync(metafile, "utf8")) as Metafile;
  const used = Object.values(outputs)
    .flatMap(({ inputs }) => Object.entries(inputs))
    .filter(([, { bytesInOutput }]) => bytesInOutput > 0);
  return {
    bytes: script.byteLength,
    compressedBytes: gzipSync(script).byteLength,
    // Paths are relative to the configuration.
    rooms: [...new Set(used.map(([path]) => roomOf(resolve(scratch, dirname(config), path))))].sort(),
  };
}

/**
 * Returns `hono` for `…/node_modules/hono/dist/hono.js` and `adapters/redis` for `…/adapters/redis/mod.ts`.
 * The core's folders all count as `src`, except `src/http`, which a Worker can do without.
 */
function roomOf(path: string): string {
  const [, inPackage] = path.split("node_modules/");
  if (inPackage !== undefined) return inPackage.split("/")[0] as string;
  const room = dirname(relative(scratch, path)).split("/").slice(0, 2).join("/");
  return room.startsWith("src/") && room !== "src/http" ? "src" : room;
}

interface Expected {
  readonly name: string;
  readonly config: () => string;
  /** The largest allowed size after gzip, in bytes. */
  readonly most: number;
  readonly rooms: readonly string[];
}

const CORE = ["adapters/kit", "devalue", "runtimes", "runtimes/workers", "src", "valibot"];
const HTTP = ["hono", "src/http"];
const REDIS = ["@upstash", "adapters/redis", "uncrypto"];

const EXPECTED: readonly Expected[] = [
  {
    name: "a Worker with Redis, its HTTP app and a consumer",
    config: () => "examples/workers_redis/wrangler.toml",
    most: 223_000,
    rooms: [...CORE, ...HTTP, ...REDIS, "examples", "examples/workers_redis"],
  },
  {
    name: "a Worker with Redis that serves no HTTP",
    config: () => configFor("tests/runtimes/workers/cron_only_worker.ts"),
    most: 187_000,
    rooms: [...CORE, ...REDIS, "tests/runtimes"],
  },
  {
    name: "a Worker with objects alone",
    config: () => "examples/workers_object/wrangler.toml",
    most: 176_500,
    rooms: [...CORE, ...HTTP, "adapters/sqlite", "examples", "examples/workers_object"],
  },
  {
    name: "a Worker with Cloudflare Queues",
    config: () => "examples/workers_queues/wrangler.toml",
    most: 142_000,
    rooms: [
      ...CORE.filter((room) => room !== "adapters/kit"),
      ...HTTP,
      "examples",
      "examples/workers_queues",
    ],
  },
  {
    name: "a Worker with NATS",
    config: () => "examples/workers_nats/wrangler.toml",
    most: 253_000,
    rooms: [...CORE, ...HTTP, "adapters/nats", "nats.ws", "examples", "examples/workers_nats"],
  },
  {
    name: "a Worker with Postgres",
    config: () => "examples/workers_postgres/wrangler.toml",
    most: 225_500,
    rooms: [...CORE, ...HTTP, "adapters/postgres", "postgres", "examples", "examples/workers_postgres"],
  },
];

describe("wrangler deploy --dry-run", () => {
  for (const { name, config, most, rooms } of EXPECTED) {
    test(`builds ${name} with only the modules that it uses, and stays small`, async () => {
      const bundle = await build(config());
      const kilobytes = (bytes: number) => `${(bytes / 1000).toFixed(1)} kB`;
      console.log(`${name}: ${kilobytes(bundle.bytes)}, ${kilobytes(bundle.compressedBytes)} after gzip`);
      expect(bundle.rooms).toEqual([...rooms].sort());
      expect(bundle.compressedBytes).toBeLessThan(most);
    }, 120_000);
  }

  test("builds the template for Durable Objects without Redis", async () => {
    const aliases = Object.entries({ eddy: "src/mod.js", "eddy/app/objects": "runtimes/app/objects.js" });
    const lines = aliases.map(([name, path]) => `"${name}" = ${JSON.stringify(join(scratch, path))}`);
    const { rooms } = await build(configFor("templates/workers/index.ts", "[alias]", ...lines));
    expect(rooms).toContain("adapters/sqlite");
    expect(rooms.filter((room) => REDIS.includes(room))).toEqual([]);
  }, 120_000);
});
