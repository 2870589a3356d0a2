// needs: registry, redis, nats
/** Eddy on the versions that hosts run, and on the oldest that it supports. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { nkeyAuthenticator, nkeys } from "nats.ws";
import { OLDEST_VERSIONS } from "../../runtimes/platform/process/inspect.ts";
import { sh } from "../package/installs/oldest.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startNats } from "../support/nats_server.ts";
import { sized } from "../support/sized.ts";
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";
import { cleanEnv, ROOT } from "./inside/process.ts";

setDefaultTimeout(300_000);

/** Supabase is based on the oldest Deno. This is the version of Deno Deploy. */
const DEPLOY = "2.5.0";

const [redis, nats, folder] = await Promise.all([startRedisOverHttp(), startNats(), scratch()]);
afterAll(() => Promise.all([redis.stop(), nats.stop(), folder[Symbol.asyncDispose]()]));

/** Returns the path of the program. */
async function install(name: string, version: string) {
  const cwd = folder.file(`${name}-${version}`);
  await Bun.write(join(cwd, "package.json"), JSON.stringify({ allowScripts: { [name]: true } }));
  await sh(`npm install ${name}@${version}`, cwd);
  return join(cwd, "node_modules/.bin", name);
}

const node = await install("node", OLDEST_VERSIONS.Node);
const bun = await install("bun", OLDEST_VERSIONS.Bun);
const denos = {
  [OLDEST_VERSIONS.Deno]: await install("deno", OLDEST_VERSIONS.Deno),
  [DEPLOY]: await install("deno", DEPLOY),
  newest: join(ROOT, "node_modules/.bin/deno"),
};
const RUNTIMES: [string, string[]][] = [
  [`Node ${OLDEST_VERSIONS.Node}`, [node, "--no-warnings"]],
  [`Bun ${OLDEST_VERSIONS.Bun}`, [bun]],
  ...Object.entries(denos).flatMap(([version, deno]): typeof RUNTIMES => [
    [`Deno ${version}`, [deno, "run", "-A"]],
    [`Deno ${version} without internal`, [deno, "run", "-A", join(import.meta.dir, "without_internal.ts")]],
  ]),
];

/** As hosts have them. In CI, only the doctor runs on the others. `process.test.ts` has the newest Deno. */
const ON_HOSTS = [
  `Node ${OLDEST_VERSIONS.Node}`,
  `Bun ${OLDEST_VERSIONS.Bun}`,
  `Deno ${OLDEST_VERSIONS.Deno} without internal`,
  `Deno ${DEPLOY}`,
];

describe.each(RUNTIMES)("%s", (name, runtime) => {
  async function run(line: string, variables = {}) {
    const [program, ...args] = line.split(" ");
    const command = [...runtime, join(import.meta.dir, program as string), ...args];
    await using running = new RunningCommand(command, { cwd: ROOT, env: cleanEnv(variables) });
    return await running.ended();
  }

  async function printed(line: string, variables = {}) {
    const { code, out, err } = await run(line, variables);
    expect(code, err).toBe(0);
    expect(err).not.toContain("Cannot empty");
    return JSON.parse(out);
  }

  test("the doctor names the version, and finds the host sound", async () => {
    const version = name.includes("newest") ? "Deno" : name.replace(" without internal", "");
    expect(await printed("doctor_main.ts")).toMatchObject([
      { check: "runtime", status: "ok", message: expect.stringContaining(version) },
      ...["rejections", "token", "contexts"].map((check) => ({ check, status: "ok" })),
    ]);
  });

  if (sized(!ON_HOSTS.includes(name), false)) return;

  test("no job sees another tenant", async () => {
    expect(await printed("process/tenants_main.ts drain")).toEqual({ ended: 1_000, wrong: [] });
  });

  test("a store that `context` enters reaches neither handlers nor the app", async () => {
    expect(await printed("process/entering_main.ts")).toEqual([null, null, null]);
  });

  test("a helper's rejection stays in its run, and the app hears its own", async () => {
    const counts = await printed("process/rejections_main.ts start listens");
    expect(counts).toEqual({ failed: 6, ended: 3, unheard: 0, foreign: 0 });
  });

  test("the app's own rejection ends the process", async () => {
    const ended = await run("process/rejections_main.ts start crashes");
    expect(ended).toMatchObject({ code: 1, err: expect.stringContaining("The app's own") });
  });

  test("the runtime itself signs a NATS login", async () => {
    const seed = nkeys.createUser().getSeed();
    const signature = await printed(`nkey_main.ts ${new TextDecoder().decode(seed)} nonce`);
    expect(signature).toEqual(nkeyAuthenticator(seed)("nonce"));
  });

  const sqlite = { FILE: folder.file(`${name}.sqlite`) };
  if (name.includes(OLDEST_VERSIONS.Deno))
    test("SQLite is refused by name", async () => {
      expect((await run("sqlite_main.ts", sqlite)).err).toContain("this runtime has no node:sqlite");
    });
  else
    test("SQLite rolls back a failed transaction, and the doctor names one that can corrupt a file", async () => {
      const { rows, findings } = await printed("sqlite_main.ts", sqlite);
      expect(rows).toEqual([{ name: "kept" }]);
      const bug = { message: expect.stringContaining("SQLite 3.49.1 can corrupt the file") };
      expect(findings).toMatchObject(name.includes(DEPLOY) ? [bug] : []);
    });

  test.each([
    ["Redis over HTTP", { EDDY_BROKER: redis.gateway.url, EDDY_BROKER_TOKEN: redis.gateway.token }],
    ["NATS", { EDDY_BROKER: nats.url }],
  ])("drains run each tenant's workflow on %s", async (_, variables) => {
    expect(await printed("app_main.ts", variables)).toEqual(
      ["a", "b", "c"].map((tenant) => `${tenant}: stored as ${tenant}, sees undefined`),
    );
  });
});

test("the command refuses an older Node", async () => {
  const older = await install("node", "24.21.0");
  // The folder has no Bun to take over.
  const command = new RunningCommand([older, "runtimes/main.js", "stats"], { cwd: `${ROOT}/dist` });
  const { code, err } = await command.ended();
  expect(err).toMatch(/^Eddy needs Node 26 or later, Bun or Deno\. This is Node 24.+\n.+`npm install node`/);
  expect(code).toBe(1);
});
