/** Rules for the whole repository: no ambient platform in the core, no unused files, no skipped tests. */
import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, room, sources, target } from "../support/imports.ts";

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
  const reads = /\.capabilities\b|\bcapabilities\./;
  const readers = sources.filter(({ path, code }) => room(path) === "src" && reads.test(code));
  expect(readers.map(({ path }) => path)).toEqual(["src/port/capabilities.ts"]);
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
