/** Tests the data of the published package. */
import { expect, test } from "bun:test";
import jsr from "../../deno.json" with { type: "json" };
import manifest from "../../package.json" with { type: "json" };
import { DENO, denoEnv, ROOT } from "../hosts/deno/process.ts";
import { NODE } from "../hosts/node/process.ts";

test("an install from git gets only the build's tools", () => {
  const tools = Object.keys(manifest.devDependencies);
  const forBuild = ["@valibot/to-json-schema", "bun", "preact", "typescript", "uplot"];
  expect(tools, "Other tools belong in tests/support/tools/package.json").toEqual(forBuild);
});

// Without an address, npm downloads the package's list of versions, and ignores its cached file.
test("the lock file has each package's address on the public registry", async () => {
  const { packages } = await Bun.file(`${ROOT}/package-lock.json`).json();
  const others = Object.entries<{ resolved?: string }>(packages)
    .filter(([, { resolved }]) => !resolved?.startsWith("https://registry.npmjs.org/"))
    .map(([path]) => path);
  expect(others).toEqual(["", "node_modules/eddy-test-tools", "tests/support/tools"]);
});

test("JSR gets the same package, without the modules for Bun, which Deno cannot check", () => {
  const sources = Object.entries(manifest.exports).flatMap(([name, target]) =>
    typeof target === "string" || name.includes("bun")
      ? []
      : [[name, target.default.replace("/dist", "").replace(/js$/, "ts")]],
  );
  expect(jsr.exports).toEqual(Object.fromEntries(sources));
});

test("the package passes the checks of JSR", async () => {
  // `deno task check` checks the types.
  const child = Bun.spawn([DENO, "publish", "--dry-run", "--allow-dirty", "--no-check"], {
    cwd: ROOT,
    env: denoEnv(),
    stdio: ["ignore", "pipe", "pipe"],
  });
  const output = await new Response(child.stderr).text();
  expect({ code: await child.exited, output }).toEqual({ code: 0, output });
  // The command line imports the user's worker by its path.
  const warnings = output.match(/^(warning|error).*\n.*/gm) ?? [];
  expect(warnings).toEqual([expect.stringContaining("runtimes/cli/load_worker.ts")]);
});

test("an old Node is reported with the version that Eddy needs", async () => {
  const child = Bun.spawn([NODE, "--no-strip-types", "runtimes/main.js", "stats"], {
    // A folder without a Bun to take over.
    cwd: `${ROOT}/dist`,
    stdio: ["ignore", "pipe", "pipe"],
  });
  expect(await new Response(child.stderr).text()).toMatch(
    /^Eddy needs Node 22\.18 or later, Bun or Deno\. This is Node .+\n.+`npm install node`/,
  );
  expect(await child.exited).toBe(1);
});
