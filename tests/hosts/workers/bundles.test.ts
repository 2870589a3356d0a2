/** Tests the bundles that wrangler would upload: they build, stay small, and contain only what is used. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, relative, resolve } from "node:path";
import { gzipSync } from "node:zlib";
import { buildPackage } from "../../support/build_package.ts";
import { sized } from "../../support/sized.ts";

const ROOT = resolve(import.meta.dir, "../../..");

/** `createJobs` has the client of Durable Objects, which names the capabilities of SQLite. */
const OF_EXAMPLES = ["examples", "runtimes/app", "adapters/sqlite", "src/http/dashboard"];
const WORKERS = ["examples", "templates", "tests/hosts/workers/cron_only_worker.ts"];

/** Has the built package, which is what users bundle, and copies of the Workers that import it. */
let scratch: string;
beforeAll(async () => {
  scratch = mkdtempSync(join(tmpdir(), "eddy-bundles-"));
  await buildPackage(scratch);
  const filter = (path: string) => !path.endsWith("node_modules");
  for (const path of WORKERS) cpSync(join(ROOT, path), join(scratch, path), { recursive: true, filter });
  for (const file of new Bun.Glob("{examples,tests}/**/*.ts").scanSync({ cwd: scratch, absolute: true })) {
    const source = readFileSync(file, "utf8");
    writeFileSync(file, source.replace(/(\.\.\/(?:src|adapters|runtimes)\/[\w/]+)\.ts"/g, '$1.js"'));
  }
  // The templates find the package where an install puts it.
  for (const template of ["workers", "workers-redis", "workers-chat"]) {
    const installed = join(scratch, "templates", template, "node_modules/eddy");
    mkdirSync(installed, { recursive: true });
    cpSync(join(ROOT, "package.json"), join(installed, "package.json"));
    symlinkSync(scratch, join(installed, "dist"));
  }
  mkdirSync(join(scratch, "templates/workers-chat/.wrangler/page"), { recursive: true });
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
    ...more,
  ];
  writeFileSync(file, `${lines.join("\n")}\n`);
  return file;
}

interface Bundle {
  readonly file: string;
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
      env: { ...Bun.env, CI: "true", NO_COLOR: "1" },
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
    file: join(folder, scripts[0]!),
    bytes: script.byteLength,
    compressedBytes: gzipSync(script).byteLength,
    // Paths are relative to the configuration.
    rooms: [...new Set(used.map(([path]) => roomOf(resolve(scratch, dirname(config), path))))].sort(),
  };
}

/**
 * Returns `hono` for `…/node_modules/hono/dist/hono.js` and `adapters/redis` for `…/adapters/redis/mod.ts`.
 * The core's folders all count as `src`, except `src/http` and its dashboard, which a Worker can do without.
 */
function roomOf(path: string): string {
  const [, inPackage] = path.split("node_modules/");
  if (inPackage !== undefined) return inPackage.split("/")[0] as string;
  if (relative(scratch, path).startsWith("src/http/dashboard/")) return "src/http/dashboard";
  const room = dirname(relative(scratch, path)).split("/").slice(0, 2).join("/");
  return room.startsWith("src/") && room !== "src/http" ? "src" : room;
}

interface Expected {
  readonly name: string;
  readonly config: () => string;
  readonly rooms: readonly string[];
}

const CORE = ["adapters/kit", "devalue", "runtimes/platform", "runtimes/cloudflare", "src", "valibot"];
const HTTP = ["hono", "src/http"];
const REDIS = ["@upstash", "adapters/redis", "uncrypto"];
/** `eddy/app` opens Redis from a URL. */
const BY_URL = [...REDIS, "runtimes/brokers"];

const EXAMPLES: readonly Expected[] = [
  {
    name: "a Worker with Redis",
    config: () => "examples/workers_redis/wrangler.toml",
    rooms: [...CORE, ...HTTP, ...BY_URL, ...OF_EXAMPLES, "examples/workers_redis"],
  },
  {
    name: "a Worker with Redis on eddy/workers",
    config: () => variant("redis", (source) => `${source}export { RedisBroker } from "eddy/adapters/redis";`),
    rooms: [
      ...CORE,
      ...HTTP,
      ...REDIS,
      ...OF_EXAMPLES.filter((room) => room !== "examples"),
      "templates/workers",
    ],
  },
  {
    name: "a Worker with Redis that serves no HTTP",
    config: () => configFor("tests/hosts/workers/cron_only_worker.ts"),
    // `jobs.cron` uses the API's check of tokens, and that Hono's comparison.
    rooms: [...CORE, ...HTTP, ...REDIS, "runtimes/app", "adapters/sqlite", "tests/hosts"],
  },
  {
    name: "a Worker with Cloudflare Queues",
    config: () => "examples/workers_queues/wrangler.toml",
    rooms: [...CORE, ...HTTP, ...OF_EXAMPLES, "examples/workers_queues"],
  },
  {
    name: "a Worker with NATS",
    config: () => "examples/workers_nats/wrangler.toml",
    rooms: [...CORE, ...HTTP, ...BY_URL, "adapters/nats", "nats.ws", ...OF_EXAMPLES, "examples/workers_nats"],
  },
  {
    name: "a Worker with Postgres",
    config: () => "examples/workers_postgres/wrangler.toml",
    rooms: [
      ...CORE,
      ...HTTP,
      ...BY_URL,
      "adapters/postgres",
      "postgres",
      ...OF_EXAMPLES,
      "examples/workers_postgres",
    ],
  },
];

const ON_JOBS = [...CORE, "runtimes/app"];
const DASHBOARD = [...HTTP, "src/http/dashboard"];
const AI_SDK = ["@ai-sdk", "@vercel", "@workflow", "ai", "eventsource-parser", "zod"];
const ON_OBJECTS = [...ON_JOBS, "adapters/sqlite", "templates/workers"];

const TEMPLATES: readonly Expected[] = [
  {
    name: "the template workers",
    config: () => "templates/workers/wrangler.jsonc",
    rooms: [...ON_OBJECTS, ...DASHBOARD],
  },
  {
    name: "the template workers without its dashboard and HTTP API",
    config: () =>
      variant("bare", (source) => source.replace("createDashboard(jobs)", "() => new Response()")),
    // `jobs.cron` uses the API's check of tokens, and that Hono's comparison.
    rooms: [...ON_OBJECTS, ...HTTP],
  },
  {
    name: "the template workers with the dashboard's files in its script",
    config: () =>
      variant("embedded", (source) =>
        source
          .replace("createDashboard(jobs)", "createDashboard(jobs, { files })")
          .concat('import { dashboard as files } from "eddy/dashboard";'),
      ),
    rooms: [...ON_OBJECTS, ...DASHBOARD],
  },
  {
    name: "the template workers on eddy/app",
    config: () =>
      variant(
        "app",
        () =>
          'import { createJobs } from "eddy/app"; export const EddyQueue = createJobs().QueueObject; export default {};',
      ),
    rooms: [...ON_OBJECTS, ...DASHBOARD, ...BY_URL],
  },
  {
    name: "the template workers-redis",
    config: () => "templates/workers-redis/wrangler.jsonc",
    rooms: [...ON_JOBS, ...DASHBOARD, ...BY_URL, "adapters/sqlite", "templates/workers-redis"],
  },
  {
    name: "the template workers-chat",
    config: () => "templates/workers-chat/wrangler.jsonc",
    rooms: [...ON_JOBS, ...DASHBOARD, ...AI_SDK, "adapters/sqlite", "templates/workers-chat"],
  },
];

/** Returns the configuration of the template `workers` with a changed `index.ts`. */
function variant(name: string, change: (source: string) => string): string {
  const file = (base: string) => join(scratch, "templates/workers", base);
  writeFileSync(file(`${name}.ts`), change(readFileSync(file("index.ts"), "utf8")));
  writeFileSync(file(`${name}.jsonc`), readFileSync(file("wrangler.jsonc"), "utf8").replace("index", name));
  return file(`${name}.jsonc`);
}

/** The templates have Redis too. */
const SAMPLE = EXAMPLES.filter(({ name }) => !/Redis$|Redis on/.test(name));

const kilobytes = (bytes: number) => `${(bytes / 1000).toFixed(1)} kB`;

describe("wrangler deploy --dry-run", () => {
  for (const { name, config, rooms } of [...TEMPLATES, ...sized(SAMPLE, EXAMPLES)]) {
    test(`builds ${name} with only the modules that it uses`, async () => {
      const bundle = await build(config());
      console.log(`${name}: ${kilobytes(bundle.bytes)}, ${kilobytes(bundle.compressedBytes)} after gzip`);
      expect(bundle.rooms).toEqual([...rooms].sort());
      // V8 keeps a script with one such character in two bytes each. esbuild escapes none in a pattern.
      if (!rooms.includes("ai"))
        expect(readFileSync(bundle.file, "utf8").match(/\P{ASCII}.{0,40}/gu)).toBeNull();
    }, 120_000);
  }
});

test("the static assets, which are public, are only the dashboard's files", () => {
  const cwd = join(scratch, "assets");
  const paths = [...new Bun.Glob("**").scanSync({ cwd })].sort();
  const bytes = paths.reduce((sum, path) => sum + gzipSync(readFileSync(join(cwd, path))).byteLength, 0);
  console.log(`the static assets: ${kilobytes(bytes)} after gzip`);
  const names = ["icon.svg", "licenses.txt", "main.js", "openapi.json", "page.txt", "style.css"];
  expect(paths).toEqual(names.map((name) => `eddy-dashboard/${name}`));
});
