/**
 * Finds the test files that a change can affect: those that import a changed file or name it in a string,
 * directly or through other files.
 *
 * @module
 */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { BROKERS } from "./needs.ts";
import type { Step } from "./step.ts";

/** The settings of all tests. */
const SETTINGS = /^((tests\/)?package(-lock)?\.json|bunfig\.toml|tsconfig.*\.json)/;
const NOT_RUN = /^\s*(\/\/|\/?\*).*$|^(import|export) type [^;]*;/gm;
/** The start of a string, or its part behind `${ROOT}/`, as far as it can be a path. */
const PATH = /(?<=["'`]|\}\/)[\w./-]+(?![\w./:-])/g;

function git(...args: string[]): string[] {
  return execFileSync("git", args, { encoding: "utf8", stdio: "pipe" })
    .split(/[\0\n]/)
    .filter(Boolean);
}

/** Returns the files that differ from the commit at which this branch left `main`, committed or not. */
export function changedFiles(): string[] {
  const [main = "HEAD"] = git(
    "branch",
    "--all",
    "--list",
    "origin/main",
    "main",
    "--format=%(refname)",
  ).reverse();
  const [base = "HEAD"] = git("merge-base", "HEAD", main);
  return [
    ...git("diff", "-z", "--name-only", "--no-renames", base),
    ...git("ls-files", "-z", "--others", "--exclude-standard"),
  ];
}

/** Returns the paths that a file names. A folder stands for all files below it. */
function pathsIn(file: string, entryPoints: Readonly<Record<string, unknown>>): string[] {
  const texts = readFileSync(file, "utf8").replace(NOT_RUN, "").match(PATH) ?? [];
  // The product names files only relative to itself.
  const isProduct = /^(src|adapters|runtimes)\//.test(file);
  return texts
    .flatMap((text) => {
      if (isProduct) return /^\.\.?\/.*\.\w+$/.test(text) ? [join(dirname(file), text)] : [];
      const built = /^eddy(\/|$)/.test(text) && JSON.stringify(entryPoints[text.replace("eddy", ".")] ?? "");
      return built ? (built.match(/dist\/[^"]+/g) ?? []) : [join(dirname(file), text), join(text)];
    })
    .flatMap((path) => (path === "dist" ? ["src", "adapters", "runtimes"] : [path]))
    .map((path) => path.replace(/^dist\/(.*?)(\.js)?$/, (_, name, js) => (js ? `${name}.ts` : name)))
    .map((path) => path.replace(/\/$/, ""))
    .filter((path) => !file.startsWith(`${path}/`) || texts.includes(path));
}

/** Returns the test files that these changed files can affect. */
export function affectedBy(changed: readonly string[], tests: readonly Step[]): Step[] {
  if (changed.some((file) => SETTINGS.test(file))) return [...tests];
  const { exports = {} } = existsSync("package.json") ? JSON.parse(readFileSync("package.json", "utf8")) : {};
  const users = new Map<string, Set<string>>();
  for (const file of git("ls-files", "-z", "--cached", "--others", "--exclude-standard")) {
    if (!/\.(tsx?|js|toml)$/.test(file) || !existsSync(file)) continue;
    for (const path of pathsIn(file, exports)) users.set(path, (users.get(path) ?? new Set()).add(file));
  }
  const affected = new Set<Step>();
  for (const file of changed) {
    const reached = new Set([file]);
    for (const one of reached)
      for (let path = one; path !== "."; path = dirname(path))
        for (const user of users.get(path) ?? []) reached.add(user);
    // Every app can load every adapter, but only does so for a test that names its broker.
    const broker = BROKERS.find((name) => file.startsWith(`adapters/${name}/`));
    for (const test of tests) {
      const { name, needs } = test;
      const usesIt =
        !broker || needs.includes(broker) || new RegExp(broker, "i").test(readFileSync(name, "utf8"));
      const isOfPackage = name.startsWith("tests/package/") && !file.startsWith("tests/");
      if (isOfPackage || (reached.has(name) && usesIt)) affected.add(test);
    }
  }
  return tests.filter((test) => affected.has(test));
}
