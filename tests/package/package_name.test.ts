/** A registry may have someone else's package under Eddy's name, so nothing may lead there. */
import { expect, test } from "bun:test";
import { ROOT } from "../hosts/inside/process.ts";

const FROM_REGISTRY = [
  /"eddy": "(?:[\^~*\d]|latest)/,
  /\b(?:npm|pnpm|bun|yarn|deno) (?:i|install|add|create|init) (?:-\S+ )*eddy(?![\w./-]|@file:|@npm:@)/,
  /\b(?:npx|pnpx|bunx|dlx|(?:npm|bun|deno) (?:x|exec)) (?:-\S+ )*(?:create-)?eddy\b/,
  /(?:npm:|jsr:@eddy\/)eddy\b/,
];

test.each([
  "*.{md,json,toml}",
  "contributing/*.md",
  "docs/*.md",
  "docs/*/*.md",
  "docs/reference/*/*.md",
  "templates/*/*",
  "tools/create-eddy/*",
  "monitoring/*",
  "examples/*",
  "examples/*/*.{ts,md,toml}",
  "{src,adapters,runtimes}/**/*.{ts,tsx}",
])("%s", async (pattern) => {
  const paths = [...new Bun.Glob(pattern).scanSync(ROOT)];
  expect(paths).not.toBeEmpty();
  for (const path of paths) {
    const lines = (await Bun.file(`${ROOT}/${path}`).text()).split("\n");
    expect(
      lines.filter((line) => FROM_REGISTRY.some((one) => one.test(line))),
      path,
    ).toEqual([]);
  }
});
