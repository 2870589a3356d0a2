// needs: registry
/** Tests the data of the published package. */
import { expect, test } from "bun:test";
import jsr from "../../deno.json" with { type: "json" };
import manifest from "../../package.json" with { type: "json" };
import { denoEnv, ROOT } from "../hosts/deno/process.ts";
import { copyCheckout } from "../support/checkout_copy.ts";
import { scratch } from "../surfaces/cli/process.ts";
import { sh } from "./installs/oldest.ts";

async function lockedIn(folder) {
  const { packages } = await Bun.file(`${ROOT}/${folder}/package-lock.json`).json();
  return Object.entries(packages).filter(([path, { link }]) => path.startsWith("node_modules/") && !link);
}

test("npm ci brings only the build's tools, the runtimes, the optional peers and the examples' needs", () => {
  const forBuild = ["@types/bun", "@valibot/to-json-schema", "preact", "rolldown", "typescript", "uplot"];
  const runtimes = ["bun", "deno", "esbuild", "miniflare", "node", "wrangler"];
  const libraries = [...Object.keys(manifest.peerDependencies), "@octokit/webhooks-examples", "zod"];
  expect(Object.keys(manifest.devDependencies), "Other packages belong in tests/package.json").toEqual(
    [...forBuild, ...runtimes, ...libraries].sort(),
  );
});

test("deno install brings no more, because it would install each member of a workspace", () => {
  expect(jsr).not.toHaveProperty("workspace");
  expect(manifest).not.toHaveProperty("workspaces");
});

test.each(["tests", "examples/shop"])("no package of %s hides the copy that Eddy uses", async (folder) => {
  const shared = { ...manifest.dependencies, ...manifest.devDependencies };
  const names = (await lockedIn(folder)).map(([path]) => path.replace("node_modules/", ""));
  expect(names).toContain("stripe");
  expect(names.filter((name) => name in shared)).toEqual([]);
});

// Without an address, npm downloads the package's list of versions, and ignores its cached file.
test.each([".", "tests", "examples/shop"])("the lock file in %s has public addresses", async (folder) => {
  const isPublic = ({ resolved }) => resolved?.startsWith("https://registry.npmjs.org/");
  expect((await lockedIn(folder)).filter(([, one]) => !isPublic(one))).toEqual([]);
});

test("JSR gets the same package, without the modules for Bun, which Deno cannot check", () => {
  const sources = Object.entries(manifest.exports).flatMap(([name, target]) =>
    typeof target === "string" || name.includes("bun")
      ? []
      : [[name, target.default.replace("/dist", "").replace(/js$/, "ts")]],
  );
  expect(jsr.exports).toEqual(Object.fromEntries(sources));
});

test("the package passes the checks of JSR, under a scoped name", async () => {
  await using copy = await scratch();
  await copyCheckout(copy.path);
  await Bun.write(copy.file("deno.json"), JSON.stringify({ ...jsr, name: "@scope/eddy" }));
  // Later versions of Deno download another program for these checks.
  await using tools = await scratch({ "package.json": '{ "allowScripts": { "deno": true } }' });
  await sh("npm install deno@2.9.6", tools.path);
  // `deno task check` checks the types.
  const child = Bun.spawn(
    [tools.file("node_modules/.bin/deno"), "publish", "--dry-run", "--allow-dirty", "--no-check"],
    {
      cwd: copy.path,
      env: denoEnv(),
      stdio: ["ignore", "pipe", "pipe"],
    },
  );
  const output = await new Response(child.stderr).text();
  expect({ code: await child.exited, output }).toEqual({ code: 0, output });
  // The command line imports the user's worker by its path.
  const warnings = output.match(/^(warning|error).*\n.*/gm) ?? [];
  expect(warnings).toEqual([expect.stringContaining("runtimes/cli/process/load_worker.ts")]);
});
