// needs: nothing
/** Checks which parts of the repository may import which. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  circlesIn,
  ROOMS,
  ROOT,
  reachedFrom,
  room,
  type Source,
  sources,
  target,
  wrongImports,
} from "../support/imports.ts";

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

  test("of src are never runtimes or adapters, also in its clients and integrations", () => {
    const all = sources.map(({ path }) => path).filter((path) => path.startsWith("src/"));
    expect(reachedFrom(all).filter((path) => !path.startsWith("src/"))).toEqual([]);
  });

  test("of the cron library are only reached through schedules()", () => {
    const entries = ["src/mod.ts", "src/http/mod.ts", "runtimes/cloudflare/mod.ts", "runtimes/cli/main.ts"];
    expect(reachedFrom(entries)).not.toContain("src/schedules/times.ts");
    expect(reachedFrom(["src/schedules/mod.ts"])).toContain("src/schedules/times.ts");
  });

  test("of an adapter are src, its own folder, the kit, valibot and its own client", () => {
    const allowed = (source: Source, to: string) => {
      const own = source.path.split("/")[1] as string;
      if (room(to) === "src" || to === "valibot") return true;
      if (to === "node:net" && source.path === "adapters/nats/connection/tcp_socket.ts") return true;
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
    const client =
      /^ai$|\/(ai\/(client|transcript|protocol)|clients\/stream|streams\/parts|util\/jitter)\.ts$/;
    expect(wrongImports(({ path }, to) => !client.test(path) || client.test(to), "ai")).toEqual([]);
  });

  test("of the workflows' engine are only in the job that carries a run", () => {
    // The worker also keeps the list and the journals tidy, which needs no engine.
    const engine = /^src\/workflow\/(?!list\/|journal\/|sweep\.ts)/;
    expect(
      wrongImports(({ path }, to) => !(path.startsWith("src/worker/") && engine.test(to)), "src"),
    ).toEqual(
      ["execution", "run_job", "step_hooks", "store"].map(
        (name) => `src/worker/active_job.ts imports src/workflow/${name}.ts`,
      ),
    );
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

  test("between the folders of src go down the layers of how-eddy-works.md, also for types", () => {
    // The files directly in src count as one folder. Only the public module imports from everywhere.
    const folderOf = (path: string): string => dirname(path).split("/").slice(0, 2).join("/");
    const imports = new Map<string, string[]>();
    for (const source of sources.filter(({ path }) => room(path) === "src" && path !== "src/mod.ts")) {
      const own = folderOf(source.path);
      const folders = source.imports.map((one) => folderOf(target(source, one)));
      imports.set(own, [...new Set([...(imports.get(own) ?? []), ...folders.filter((one) => one !== own)])]);
    }
    expect(imports.get("src/worker")).toContain("src/job");
    const page = readFileSync(join(ROOT, "contributing/how-eddy-works.md"), "utf8");
    const [listing] = /^src\/.*?^adapters\//ms.exec(page);
    const order = ["src", "port", ...listing.match(/(?<=^ {2})\w+(?=\/)/gm)];
    const rankOf = (folder: string): number => order.indexOf(folder.replace("src/", ""));
    const upwards = [...imports].flatMap(([from, all]) =>
      all
        .filter((to) => to.startsWith("src") && !(rankOf(to) >= 0 && rankOf(to) < rankOf(from)))
        .map((to) => `${from} > ${to}`),
    );
    // The contract with brokers passes on its optional parts.
    expect(upwards).toEqual(["src > src/port"]);
  });

  test("of packages match the dependencies", () => {
    const manifestOf = (folder) => JSON.parse(readFileSync(join(ROOT, folder, "package.json"), "utf8"));
    const manifest = manifestOf("");
    const declared = ["", "tests/", "examples/shop/"].map((folder) => {
      const { dependencies, devDependencies } = manifestOf(folder);
      return { folder, names: { ...dependencies, ...devDependencies } };
    });
    const undeclared: string[] = [];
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
        const name = one.split("/", one.startsWith("@") ? 2 : 1).join("/");
        used.add(name);
        if (!declared.some(({ folder, names }) => source.path.startsWith(folder) && name in names))
          undeclared.push(`${source.path} imports ${name}`);
      }
    }
    expect(undeclared).toEqual([]);
    expect(Object.keys(manifest.dependencies).filter((one: string) => !used.has(one))).toEqual([]);
  });
});

describe("the loop", () => {
  const reached = reachedFrom(sources.map(({ path }) => path).filter((path) => path.startsWith("src/loop/")));

  test("reaches only the two contracts and small utilities, also through types", () => {
    expect(reached.filter((path) => !/^src\/(loop|port)\//.test(path))).toEqual([
      "src/broker.ts",
      "src/diagnostics.ts",
      "src/error_secrets.ts",
      "src/errors.ts",
      "src/log.ts",
      "src/names.ts",
      "src/platform.ts",
      "src/root_cause.ts",
      "src/util/async.ts",
      "src/util/jitter.ts",
      "src/util/linked_list.ts",
      "src/util/numbered_ids.ts",
      "src/util/one_at_a_time.ts",
      "src/util/wait_clock.ts",
    ]);
  });

  test("shows its state to other code only through views", () => {
    const inner = sources.filter(({ path }) => path.startsWith("src/loop/"));
    const others = sources.filter((one) => room(one.path) !== "tests" && !inner.includes(one));
    const lists = others.flatMap(({ text }) => text.match(/\{[^{}]*\}(?= from "[^"]*\/loop\/)/g) ?? []);
    const used = lists.join().split(/\W+/);
    // TypeScript lets a read-only record pass for a writable one, so the records' own types stay inside too.
    const classes = inner.flatMap(({ text }) => text.match(/(?<=^export class )\w+/gm) ?? []);
    const writable = [...classes, "HeldJob", "Lease", "Claim", "Request", "OutgoingVerdict"];
    expect(writable.filter((name) => used.includes(name)).sort()).toEqual(["Loop"]);
  });

  test("reaches no package", () => {
    const imports = sources.filter(({ path }) => reached.includes(path)).flatMap(({ imports }) => imports);
    expect(imports.filter((one) => !one.startsWith("."))).toEqual([]);
  });
});

test("nothing is deprecated, and no folder is called compat", () => {
  const product = sources.filter(({ path }) => room(path) !== "tests");
  expect(product.filter(({ text }) => text.includes("@deprecated")).map(({ path }) => path)).toEqual([]);
  expect(sources.map(({ path }) => path).filter((path) => /\bcompat\b/.test(path))).toEqual([]);
});

describe("the walls", () => {
  const IN_BROWSER =
    /^src\/http\/(dashboard\/page|clients)\/|^src\/integrations\/ai\/(client|transcript|protocol)\.ts$/;
  /** The core's files that run in browsers too. */
  const FOR_BROWSERS = [
    "src/define/failed_job.ts",
    "src/define/json.ts",
    "src/define/json_losses.ts",
    "src/define/json_size.ts",
    "src/error_secrets.ts",
    "src/job/error_groups.ts",
    "src/job/list/types.ts",
    "src/job/past_attempts.ts",
    "src/job/status.ts",
    "src/job/streams/parts.ts",
    "src/root_cause.ts",
    "src/worker/drain/past_drains.ts",
    "src/worker/drain/report_words.ts",
    "src/worker/history/entries.ts",
  ];
  const links = (from: readonly Source[], isWrong: (path: string, to: string) => boolean): string[] =>
    from.flatMap((source) =>
      source.imports
        .map((one) => target(source, one))
        .filter((to) => isWrong(source.path, to))
        .map((to) => `${source.path} imports ${to}`),
    );

  test("let adapters reach more than the two contracts only through their kit", () => {
    const adapters = sources.filter(({ path }) => path.startsWith("adapters/"));
    const found = links(adapters, (_, to) => /^src\/(?!(broker|platform)\.ts$)/.test(to));
    expect([...new Set(found.map((line) => line.split(" ")[0]))].sort()).toEqual([
      "adapters/conformance/assert.ts",
      "adapters/conformance/core.ts",
      "adapters/conformance/steps.ts",
      "adapters/kit/core.ts",
      "adapters/kit/mod.ts",
    ]);
  });

  test("keep the producer, the worker and workflows out of that kit", () => {
    const loaded = reachedFrom(["adapters/kit/core.ts", "adapters/kit/mod.ts"], "loads");
    expect(loaded).toContain("src/errors.ts");
    expect(loaded.filter((path) => /^src\/(producer|doctor|worker|workflow)\//.test(path))).toEqual([]);
  });

  test("keep brokers, apps and commands out of the shim", () => {
    const shim = sources.filter(({ path }) => path.startsWith("runtimes/platform/"));
    expect(links(shim, (_, to) => /^(adapters|runtimes)\/(?!platform\/)/.test(to))).toEqual([
      "runtimes/platform/cloudflare.ts imports runtimes/cloudflare/types.ts",
    ]);
  });

  test("keep the TCP socket of NATS out of Workers", () => {
    const entries = ["runtimes/app/workers_nats.ts", "runtimes/app/cloudflare/rehearsal/nats_adapter.ts"];
    expect(reachedFrom(entries, "loads")).not.toContain("adapters/nats/connection/tcp_socket.ts");
    expect(reachedFrom(["adapters/nats/mod.ts"], "loads")).toContain(
      "adapters/nats/connection/tcp_socket.ts",
    );
  });

  test("keep the worker out of a command that only reads", () => {
    const loaded = reachedFrom(["runtimes/cli/commands/stats.ts"], "loads");
    expect(loaded).toContain("src/producer/problems.ts");
    expect(loaded).not.toContain("src/worker/worker.ts");
  });

  test("keep the server's code out of browsers", () => {
    const entries = sources.map(({ path }) => path).filter((path) => IN_BROWSER.test(path));
    const loaded = reachedFrom(entries, "loads");
    expect(loaded.filter((path) => !IN_BROWSER.test(path) && !path.startsWith("src/util/"))).toEqual(
      FOR_BROWSERS,
    );
  });
});
