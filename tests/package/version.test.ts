/** Tests that package.json's version is new, and that every copy of it agrees. */
import { expect, test } from "bun:test";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import { VERSION } from "../../runtimes/cli/version.ts";

const ROOT = join(import.meta.dir, "../..");
const read = (path: string) => readFileSync(join(ROOT, path), "utf8");
const json = (path: string) => JSON.parse(read(path));
const [next, ...releases] = [...read("CHANGELOG.md").matchAll(/^## (\S+) \((\w+)\)$/gm)].map(
  ([, version = "", commit = ""]) => ({ version, commit }),
);

test.each([
  ["the command line", VERSION],
  ["deno.json", json("deno.json").version],
  ["create-eddy", json("tools/create-eddy/package.json").version],
  ["the lock file", json("package-lock.json").version],
  ["the OpenAPI document", json("src/http/dashboard/openapi.json").info.version],
])("%s has the package's version", (_, version) => {
  expect(version).toBe(manifest.version);
});

test("docs and templates name the packed file of this version", () => {
  const paths = globSync(["*.md", "docs/**/*.md", "templates/*/*.{json,md}"], {
    cwd: ROOT,
    exclude: ["**/node_modules/**"],
  });
  const names = paths.flatMap((path) => read(path).match(/eddy-\d[\w.-]*\.tgz/g) ?? []);
  expect([...new Set(names)]).toEqual([`eddy-${manifest.version}.tgz`]);
});

test("the changelog begins with this version", () => {
  expect(next).toEqual({ version: manifest.version, commit: "unreleased" });
});

test("the version is higher than that of every release", () => {
  expect(releases.filter(({ version }) => Bun.semver.order(version, manifest.version) >= 0)).toEqual([]);
});
