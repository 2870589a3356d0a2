// needs: registry, postgres
/** Deploys a project of the template `deno`, by a model of what `deno deploy` uploads. Each test builds on the one before. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, existsSync, rmSync } from "node:fs";
import { cleanEnv, ROOT } from "../../hosts/inside/process.ts";
import { pageAt } from "../../support/pages.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { sized } from "../../support/sized.ts";
import { RunningCommand, scratch } from "../../surfaces/cli/process.ts";
import { sh } from "./oldest.ts";

setDefaultTimeout(300_000);

/** The version of Deno that Deploy runs. In CI, the checkout's stands in for it. */
const ON_DEPLOY = sized(undefined, "2.5.0");

const home = await scratch({ "host/package.json": '{ "allowScripts": { "deno": true } }' });
const postgres = await startPostgres();
afterAll(() => Promise.all([postgres.stop(), home[Symbol.asyncDispose]()]));

const HOST_DENO = `${ON_DEPLOY ? home.file("host") : ROOT}/node_modules/deno/deno`;
const TRUST = { DENO_TLS_CA_STORE: "mozilla,system" };
const inProject = (line) => sh(line, home.file("app"), TRUST);

/**
 * Copies the project's files, and installs them as Deploy's builder does. Returns the folder.
 *
 * The tool skips what git ignores. The first deploy writes the key `deploy` into `deno.json`, in place of any that is
 * there. With that key, the tool also skips the paths in that file's `exclude`. A member's `exclude` does not count.
 */
async function deploy() {
  const folder = home.file("deployed");
  rmSync(folder, { recursive: true, force: true });
  const config = await Bun.file(home.file("app/deno.json")).json();
  const excluded = (config.deploy && config.exclude) || [];
  const pathspecs = excluded.map((path) => `':!${path}'`).join(" ");
  for (const path of (await inProject(`git ls-files --others --exclude-standard ${pathspecs}`)).split("\n"))
    cpSync(home.file(`app/${path}`), `${folder}/${path}`);
  await Bun.write(
    home.file("app/deno.json"),
    JSON.stringify({ ...config, deploy: { org: "org", app: "app" } }),
  );
  expect(existsSync(`${folder}/vendor/eddy`), "the upload has Eddy").toBe(true);
  await sh(`'${HOST_DENO}' install`, folder, TRUST);
  return folder;
}

beforeAll(async () => {
  if (ON_DEPLOY) await sh(`npm install deno@${ON_DEPLOY}`, home.file("host"));
  await sh(`deno run -A '${ROOT}/runtimes/deno/main.ts' init app --template deno`, home.path);
  await inProject("git init --quiet && deno install");
});

test("Deno's tools skip the copy of Eddy, but not the project's files", async () => {
  const faulty = 'var unused: number   = "text";\nthrow new Error("Ran");\n';
  const tools = ["check", "lint", "fmt --check", "test -A --no-check"];
  await Bun.write(home.file("app/vendor/eddy/faulty.test.ts"), faulty);
  await Bun.write(home.file("app/own.test.ts"), faulty);
  for (const tool of tools) {
    const output = await inProject(`! '${HOST_DENO}' ${tool}`);
    expect(output, tool).toContain("own.test.ts");
    expect(output, tool).not.toContain("vendor/eddy");
  }
  await inProject("rm own.test.ts vendor/eddy/faulty.test.ts");
});

test.each(["first", "second"])("the %s deploy runs a job", async () => {
  expect(await sh(`'${HOST_DENO}' task hello`, await deploy())).toContain("Hello, Ada!");
});

test("so does the recipe", async () => {
  const [add, { file, body }] = pageAt("docs/recipes/deno-deploy.md").blocks;
  await inProject(add.body);
  await Bun.write(home.file(`app/${file}`), body);
  if (sized(false, true)) await inProject("deno task check");

  const env = cleanEnv({
    DATABASE_URL: postgres.url,
    EDDY_TOKEN: "a-token-for-this-test",
    DENO_DEPLOY: "true",
    DENO_TIMELINE: "production",
    DENO_SERVE_ADDRESS: "tcp:127.0.0.1:0",
  });
  const command = [HOST_DENO, "run", "-A", "--unstable-cron", file];
  await using app = new RunningCommand(command, { cwd: await deploy(), env });
  const [url] = await app.complains(/http:\/\/127\.0\.0\.1:\d+(?=\/)/);
  const response = await fetch(`${url}/signup`, { method: "POST", body: "Ada" });
  expect(await response.text(), app.err).toContain('"id"');
  await app.outputs(/Welcome, Ada!/);
  const headers = { authorization: "Bearer a-token-for-this-test" };
  expect(await (await fetch(`${url}/admin/jobs/v1/queues`, { headers })).text()).toContain("emails");
});
