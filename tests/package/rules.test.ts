/**
 * Checks rules for the whole repository: imports, no ambient platform in the core, no unused files and no
 * skipped tests.
 */
import { describe, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";

const ROOT = resolve(import.meta.dir, "../..");
const FOLDERS = ["src", "adapters", "runtimes", "tools", "examples", "tests"];
/** The parts that have rules of their own. The rest of `src` is the core. */
const PARTS = {
  conformance: "adapters/conformance/",
  cli: "runtimes/cli/",
  dashboard: "src/http/dashboard/",
  clients: "src/http/clients/",
  ai: "src/integrations/ai/",
  telemetry: "src/integrations/telemetry/",
};
const ROOMS = [...FOLDERS, ...Object.keys(PARTS)];

function filesBelow(folder: string): string[] {
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
    .filter((name) => /\.tsx?$/.test(name) && name !== "assets.ts")
    .map((name) => join(folder, name));
}

interface Source {
  readonly path: string;
  readonly text: string;
  /** Returns the text without comments and the contents of strings. */
  readonly code: string;
  readonly imports: readonly string[];
}

const transpilers = {
  ts: new Bun.Transpiler({ loader: "ts" }),
  tsx: new Bun.Transpiler({ loader: "tsx" }),
};

function importsOf(path: string, text: string): string[] {
  // The transpiler removes type-only imports, but they connect folders too.
  const types = [
    ...text.matchAll(/\bimport\s+type\s[^;]*?from\s+"([^"]+)"/g),
    ...text.matchAll(/\bexport\s+type\s[^;]*?from\s+"([^"]+)"/g),
  ];
  return [
    ...new Set([
      ...transpilers[path.endsWith("x") ? "tsx" : "ts"]
        .scan(text.replace(/^#!.*/, ""))
        .imports.map((one) => one.path),
      ...types.map((one) => one[1] as string),
    ]),
  ];
}

/** Blanks comments, strings, templates and regular expressions, so that only code is searched. */
function codeOf(text: string): string {
  return text
    .replace(/\/\*[\s\S]*?\*\//g, " ")
    .replace(/"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'/g, '""')
    .replace(/`(?:[^`\\]|\\.)*`/g, "``")
    .replace(/\/\/.*$/gm, " ");
}

const sources: Source[] = FOLDERS.flatMap(filesBelow).map((path) => {
  const text = readFileSync(join(ROOT, path), "utf8");
  return { path, text, code: codeOf(text), imports: importsOf(path, text) };
});

function room(path: string): string {
  return (
    Object.entries(PARTS).find(([, folder]) => path.startsWith(folder))?.[0] ?? (path.split("/")[0] as string)
  );
}

/** Returns the target of an import: a path in this project, or a package's name. */
function target(source: Source, specifier: string): string {
  if (!specifier.startsWith(".")) return specifier;
  return relative(ROOT, resolve(ROOT, dirname(source.path), specifier));
}

function wrongImports(allowed: (source: Source, to: string) => boolean, inRoom: string): string[] {
  return sources
    .filter((source) => room(source.path) === inRoom)
    .flatMap((source) => source.imports.map((one) => ({ source, to: target(source, one) })))
    .filter(({ source, to }) => !allowed(source, to))
    .map(({ source, to }) => `${source.path} imports ${to}`);
}

/** Returns the circles among files or folders, given what each of them imports. */
function circlesIn(imports: ReadonlyMap<string, readonly string[]>): string[] {
  /** The paths whose imports were all followed. */
  const done = new Set<string>();
  const circles: string[] = [];
  const follow = (path: string, way: readonly string[]): void => {
    const from = way.indexOf(path);
    if (from >= 0) circles.push([...way.slice(from), path].join(" > "));
    if (from >= 0 || done.has(path)) return;
    for (const next of imports.get(path) ?? []) follow(next, [...way, path]);
    done.add(path);
  };
  for (const path of imports.keys()) follow(path, []);
  return circles;
}

const CLIENTS: Record<string, readonly RegExp[]> = {
  nats: [/^nats\.ws$/],
  rabbitmq: [/^@cloudamqp\/amqp-client$/],
  redis: [/^@upstash\/redis/],
  // The SQLite modules of the runtimes.
  sqlite: [/^bun:sqlite$/, /^node:(sqlite|fs|path)$/],
};

describe("imports", () => {
  test("are found", () => {
    for (const one of ["src", "adapters", "runtimes"]) {
      expect(sources.filter((source) => room(source.path) === one).length).toBeGreaterThan(3);
    }
    expect(sources.flatMap((source) => source.imports).length).toBeGreaterThan(200);
  });

  test("of src are src itself, hono, valibot and devalue", () => {
    const allowed = ({ path }: Source, to: string) =>
      room(to) === "src" ||
      /^(hono|valibot|devalue)(\/|$)/.test(to) ||
      (to === "croner" && path === "src/schedules/times.ts");
    expect(wrongImports(allowed, "src")).toEqual([]);
  });

  test("of the cron library are only reached through eddy/schedules", () => {
    const reached = (path: string, seen: Set<string>): Set<string> => {
      const source = sources.find((one) => one.path === path);
      if (source === undefined || seen.has(path)) return seen;
      seen.add(path);
      for (const one of source.imports) reached(target(source, one), seen);
      return seen;
    };
    const entries = ["src/mod.ts", "src/http/mod.ts", "runtimes/workers/mod.ts", "runtimes/cli/main.ts"];
    for (const entry of entries)
      expect([...reached(entry, new Set())]).not.toContain("src/schedules/times.ts");
    expect([...reached("src/schedules/mod.ts", new Set())]).toContain("src/schedules/times.ts");
  });

  test("of an adapter are src, its own folder, shared files of the adapters, and its own client", () => {
    const allowed = (source: Source, to: string) => {
      const own = source.path.split("/")[1] as string;
      if (room(to) === "src") return true;
      // The rest of the Redis adapter also runs on Workers.
      if (/^(node:|@redis\/client$|adapters\/redis\/tcp\/)/.test(to) && own === "redis")
        return source.path.startsWith("adapters/redis/tcp/");
      return (
        to.startsWith("adapters/kit/") ||
        to.startsWith(`adapters/${own.replace(/\.ts$/, "")}/`) ||
        (CLIENTS[own] ?? []).some((one) => one.test(to))
      );
    };
    expect(wrongImports(allowed, "adapters")).toEqual([]);
  });

  test("of the conformance cases are src and each other, and no test runner", () => {
    expect(wrongImports((_, to) => ["src", "conformance"].includes(room(to)), "conformance")).toEqual([]);
  });

  test("of library code are never the command line or the tools", () => {
    const isLauncher = ({ path }: Source) => /^runtimes\/\w+\/main\.ts$/.test(path);
    const allowed = (source: Source, to: string) =>
      isLauncher(source) || !["cli", "tools"].includes(room(to));
    expect(
      ["runtimes", "dashboard", "clients", "ai", "telemetry"].flatMap((one) => wrongImports(allowed, one)),
    ).toEqual([]);
  });

  test("of the AI SDK are in eddy/ai only, and its client has no code of the server", () => {
    const others = ROOMS.filter((one) => one !== "ai" && one !== "tests");
    expect(others.flatMap((one) => wrongImports((_, to) => room(to) !== "ai", one))).toEqual([]);
    const client = /^ai$|\/(ai\/(client|transcript|protocol)|clients\/stream|streams\/parts)\.ts$/;
    expect(wrongImports(({ path }, to) => !client.test(path) || client.test(to), "ai")).toEqual([]);
  });

  test("of the workflows' engine are only where a queue is set up", () => {
    // The worker also keeps the list and the journals tidy, which needs no engine.
    const engine = /^src\/workflow\/(?!list\/|journal\/|sweep\.ts)/;
    expect(
      wrongImports(({ path }, to) => !(path.startsWith("src/worker/") && engine.test(to)), "src"),
    ).toEqual(["src/worker/queue_setup.ts imports src/workflow/execution.ts"]);
  });

  test("of tests are in tests only", () => {
    const wrong = ["src", "adapters", "conformance", "runtimes", "cli", "examples"].flatMap((one) =>
      wrongImports((_, to) => !to.startsWith("tests/"), one),
    );
    expect(wrong).toEqual([]);
  });

  test("have no cycles, not even for types", () => {
    const imports = new Map(
      sources
        .filter(({ path }) => room(path) !== "tests")
        .map((source) => [source.path, source.imports.map((one) => target(source, one))]),
    );
    expect(circlesIn(imports)).toEqual([]);
  });

  test("between the folders of src go one way, also for types", () => {
    // The files directly in src count as one folder. Only the public barrel imports from everywhere.
    const folderOf = (path: string): string => dirname(path).split("/").slice(0, 2).join("/");
    const imports = new Map<string, string[]>();
    for (const source of sources.filter(({ path }) => room(path) === "src" && path !== "src/mod.ts")) {
      const own = folderOf(source.path);
      const folders = source.imports.map((one) => folderOf(target(source, one)));
      imports.set(own, [...new Set([...(imports.get(own) ?? []), ...folders.filter((one) => one !== own)])]);
    }
    expect(imports.get("src/worker")).toContain("src/job");
    expect(circlesIn(imports)).toEqual([]);
  });

  test("of packages match the dependencies", () => {
    const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
    const declared = new Set([
      ...Object.keys(manifest.dependencies),
      ...Object.keys(manifest.devDependencies),
      ...Object.keys(
        JSON.parse(readFileSync(join(ROOT, "tests/support/tools/package.json"), "utf8")).devDependencies,
      ),
    ]);
    const used = new Set<string>();
    for (const source of sources) {
      for (const one of source.imports) {
        if (
          one.startsWith(".") ||
          /^(bun|node|cloudflare):/.test(one) ||
          one === "bun" ||
          /^eddy(\/|$)/.test(one)
        )
          continue;
        used.add(
          one
            .split("/")
            .slice(0, one.startsWith("@") ? 2 : 1)
            .join("/"),
        );
      }
    }
    expect([...used].filter((one) => !declared.has(one))).toEqual([]);
    expect(Object.keys(manifest.dependencies).filter((one: string) => !used.has(one))).toEqual([]);
  });
});

describe("the core uses the Platform port only", () => {
  const BANNED = [
    /\bDate\.now\b/,
    /\bnew Date\(\s*\)/,
    /\bperformance\b/,
    /\b(setTimeout|setInterval|setImmediate)\b/,
    /\bMath\.random\b/,
    /\bcrypto\.(randomUUID|getRandomValues)\b/,
    /\bAbortSignal\.timeout\b/,
    /(?<![.#\w])fetch\(/,
    /\bnew WebSocket\b/,
    /(?<![.\w])process\./,
    /\b(Deno|Bun)\./,
    /\bconsole\./,
    /\bglobalThis\b/,
    /\bimport\.meta\b/,
  ];

  test("the patterns find what they should", () => {
    const offences = [
      "Date.now()",
      "new Date()",
      "performance.now()",
      "setTimeout(f)",
      "Math.random()",
      "crypto.randomUUID()",
      "AbortSignal.timeout(1)",
      "await fetch(u)",
      "new WebSocket(u)",
      "process.env",
      "Bun.env",
      "console.log()",
      "globalThis.x",
      "import.meta.dir",
    ];
    expect(offences.filter((code) => !BANNED.some((one) => one.test(code)))).toEqual([]);
    expect(
      ["platform.fetch(u)", "job.fetch(u)", "this.#fetch(u)", "beforeFetch()"].filter((code) =>
        BANNED.some((one) => one.test(code)),
      ),
    ).toEqual([]);
  });

  test("src has no match", () => {
    const offences = sources
      .filter((source) => room(source.path) === "src")
      .flatMap((source) =>
        BANNED.filter((one) => one.test(source.code)).map((one) => `${source.path}: ${one}`),
      );
    // This declares a method called fetch, and does not call one.
    expect(
      offences.filter(
        (one) =>
          !(
            one.startsWith("src/worker/active_job.ts") ||
            one.startsWith("src/define/job.ts") ||
            one.startsWith("src/platform.ts")
          ) || !one.includes("fetch"),
      ),
    ).toEqual([]);
  });
});

test("the core asks only port/capabilities.ts what a store supports", () => {
  const reads = /\.capabilities\b|\bcapabilities\.|\blacks(Records|JobIndex)\b(?!\?:)/;
  const readers = sources.filter(({ path, code }) => room(path) === "src" && reads.test(code));
  // The route for moves sends the whole list to the command line.
  expect(readers.map(({ path }) => path).sort()).toEqual(["src/http/move.ts", "src/port/capabilities.ts"]);
});

describe("tidiness", () => {
  test("no test is skipped, focused, left to do or retried", () => {
    const pattern = /\b(describe|test|it)\.(skip|only|todo|failing|if|skipIf|todoIf)\b|\bretry:\s*[1-9]/;
    expect(
      sources
        .filter((source) => room(source.path) === "tests" && pattern.test(source.code))
        .map(({ path }) => path),
    ).toEqual([]);
  });

  test("every file is used: imported by another file, an entry point, or a test", () => {
    const manifest = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
    const imported = new Set(sources.flatMap((source) => source.imports.map((one) => target(source, one))));
    const mentions = [
      JSON.stringify(manifest).replaceAll('.js"', '.ts"'),
      ...["bunfig.toml", "deno.json", "wrangler.toml", "README.md"].map((name) => {
        try {
          return readFileSync(join(ROOT, name), "utf8");
        } catch {
          return "";
        }
      }),
      ...sources.map(({ text }) => text),
    ];
    const dead = sources
      .filter(({ path }) => !path.endsWith(".test.ts") && !imported.has(path))
      // The compiler reads these as a folder.
      .filter(({ path }) => !path.startsWith("tests/upgrades/programs/"))
      // Files that are loaded by name: scripts, programs in the README, and processes that tests start.
      .filter(
        ({ path }) =>
          !mentions.some(
            (text) => text.includes(path) || text.includes(path.split("/").slice(-1)[0] as string),
          ),
      );
    expect(dead.map(({ path }) => path)).toEqual([]);
  });
});
