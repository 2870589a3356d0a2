/** A registry may have someone else's package under Eddy's name, so nothing may lead there. */
import { expect, test } from "bun:test";
import { ROOT } from "../hosts/inside/process.ts";

const FROM_REGISTRY = [
  /"eddy": "(?:[\^~*\d]|latest)/,
  /\b(?:npm|pnpm|bun|yarn|deno) (?:i|install|add|create|init|dlx) (?:-\S+ )*(?:npm:|jsr:@eddy\/)?eddy(?![\w./-])/,
  /\b(?:npx|bunx) (?:-\S+ )*(?:create-eddy|eddy init)/,
  /["'](?:npm:|jsr:@eddy\/)eddy\b/,
  // A package's script may run before its install.
  /"bunx (?:-\S+ )*eddy/,
];

test.each([
  "*.md",
  "docs/*.md",
  "docs/*/*.md",
  "docs/reference/*/*.md",
  "templates/*/*",
  "tools/create-eddy/*",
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
