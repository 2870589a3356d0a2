/** Runs the root's scripts, Deno tasks and `wrangler dev` in a copy of the checkout, as a newcomer does. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, mkdirSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import jsr from "../../../deno.json" with { type: "json" };
import manifest from "../../../package.json" with { type: "json" };
import { RunningCommand, scratch } from "./process.ts";

setDefaultTimeout(180_000);

const ROOT = resolve(import.meta.dir, "../../..");
const PARTS = "src adapters runtimes examples tools/dev_vars.js tests/package.json dist".split(" ");
const SETTINGS = "package.json deno.json tsconfig.json bunfig.toml wrangler.toml".split(" ");
const EMAIL = '{"to":"ada@example.com","subject":"Hello"}';
const TOKEN = "a-token-for-this-test";

const clone = await scratch();
beforeAll(() => {
  const filter = (path: string) => !path.endsWith("node_modules");
  for (const path of [...PARTS, ...SETTINGS])
    cpSync(join(ROOT, path), clone.file(path), { recursive: true, filter });
  symlinkSync(join(ROOT, "node_modules"), clone.file("node_modules"));
});
afterAll(() => clone[Symbol.asyncDispose]());

function start(line: string, env: Readonly<Record<string, string>> = {}): RunningCommand {
  const PATH = `${ROOT}/node_modules/.bin:${process.env.PATH}`;
  return new RunningCommand(["bash", "-c", `exec ${line}`], {
    cwd: clone.path,
    env: { PATH, NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1", ...env },
  });
}

/** Like {@linkcode start}, but ends the command with a signal that it passes on to its children. */
function serve(line: string, env: Readonly<Record<string, string>> = {}) {
  const command = start(line, env);
  return {
    outputs: (pattern: RegExp) => command.outputs(pattern),
    async [Symbol.asyncDispose]() {
      command.signal("SIGTERM");
      await command.exited();
    },
  };
}

/** Returns the output of a command that has to succeed. */
async function run(line: string, env: Readonly<Record<string, string>> = {}): Promise<string> {
  await using command = start(line, env);
  const ended = await command.ended();
  expect(ended).toMatchObject({ code: 0 });
  return ended.out + ended.err;
}

/** Checks that the page loads with its files, and that its API needs the token. */
async function expectDashboard(page: string, token: string): Promise<void> {
  const html = await (await fetch(page)).text();
  const files = [...html.matchAll(/ (?:href|src)="(.+?)"/g)].map(([, link]) => new URL(link!, page));
  expect(files.length).toBeGreaterThan(1);
  for (const file of files) expect((await fetch(file)).status).toBe(200);
  const api = new URL("/v1/queues", page);
  expect((await fetch(api)).status).toBe(401);
  const response = await fetch(api, { headers: { authorization: `Bearer ${token}` } });
  expect(await response.json()).toMatchObject({ queues: [{ queue: "emails" }] });
}

/** Prints what a workflow catches, and the entries whose exports are not those of the source. */
const OWN_WORKER = `
  import { createJobs, queue, StepError } from "eddy/app";
  const strangers = [];
  for (const [entry, file] of Object.entries(${JSON.stringify(jsr.exports)})) {
    // These need workerd, or a permission that the AI SDK asks for.
    if (entry.includes("workers") || entry.startsWith("./ai")) continue;
    const [named, source] = [await import(entry.replace(".", "eddy")), await import(file)];
    if (Object.keys(source).some((name) => named[name] !== source[name])) strangers.push(entry);
  }
  const own = queue("own").workflow(async (run) => {
    const fail = () => { throw new Error("No"); };
    const error = await run.step("fail", fail, { maxAttempts: 1 }).catch((thrown) => thrown);
    console.log(JSON.stringify({ isStepError: error instanceof StepError, strangers, own: process.env.OWN }));
  });
  export const jobs = createJobs({ queues: [own] });`;

describe.each(["bun run", "deno task"])("%s", (runner) => {
  const env = { EDDY_BROKER: `sqlite:${runner.split(" ")[0]}.sqlite` };

  test("drain runs the example", async () => {
    await run(`${runner} enqueue emails '${EMAIL}'`, env);
    expect(await run(`${runner} drain`, env)).toContain("E-mail sent");
  });

  test("worker runs the example, and serves the dashboard behind EDDY_TOKEN", async () => {
    await using worker = serve(`${runner} worker --http 0.0.0.0:0`, { ...env, EDDY_TOKEN: TOKEN });
    const [, port] = await worker.outputs(/Serving HTTP.*?:(\d{2,5})\b.*\n/);
    const page = `http://127.0.0.1:${port}/dashboard/`;
    await expectDashboard(page, TOKEN);
    const request = { method: "POST", headers: { authorization: `Bearer ${TOKEN}` }, body: EMAIL };
    expect((await fetch(new URL("/v1/queues/emails/jobs", page), request)).status).toBe(201);
    await worker.outputs(/E-mail sent/);
  });

  test("./worker.ts shares one copy of Eddy with the command, and reads its own variables", async () => {
    await Bun.write(clone.file("worker.ts"), OWN_WORKER);
    try {
      await run(`${runner} enqueue own 1`, env);
      expect(await run(`${runner} drain`, { ...env, OWN: "mine" })).toContain(
        '{"isStepError":true,"strangers":[],"own":"mine"}',
      );
    } finally {
      await Bun.file(clone.file("worker.ts")).delete();
    }
  });
});

test("Deno takes every entry from the source", async () => {
  const names = Object.keys(jsr.exports).map((entry) => entry.replace(".", "eddy"));
  await Bun.write(
    clone.file("entries.ts"),
    "for (const name of Deno.args) console.log(import.meta.resolve(name));",
  );
  expect(await run(`deno run entries.ts ${names.join(" ")}`)).toBe(
    Object.values(jsr.exports)
      .map((file) => `file://${clone.file(file)}\n`)
      .join(""),
  );
});

test("a list in Deno's --allow-env without EDDY_TOKEN is named", async () => {
  const flags =
    "--no-prompt --allow-net --allow-read=. --allow-env=EDDY_BROKER*,EDDY_NATS_*,EDDY_HTTP_*,UPSTASH_*";
  await using worker = serve(`deno run ${flags} runtimes/deno/main.ts worker --broker memory: --http 0`);
  const [, url] = await worker.outputs(/Serving HTTP url=(\S+) /);
  const { error } = await (await fetch(`${url}/v1/queues`)).json();
  expect(error).toContain("Deno does not permit reading EDDY_TOKEN. Add it to --allow-env");
});

test("wrangler dev runs the example and its dashboard after npm ci alone", async () => {
  // Of `prepare`, only the build is left out. The copy has `dist`.
  await run(manifest.scripts.prepare.replace("node tools/prepare.js && ", ""));
  await using wrangler = serve("wrangler dev --ip 127.0.0.1 --port 0 --inspector-port 0");
  const [, origin] = await wrangler.outputs(/Ready on (\S+)\n/);
  const post = async (body: string) => (await fetch(`${origin}/emails`, { method: "POST", body })).status;
  expect([await post('{"to":"nobody"}'), await post("no JSON"), await post(EMAIL)]).toEqual([400, 400, 202]);
  await wrangler.outputs(/E-mail sent/);
  const [, token] = /^EDDY_TOKEN=(.{16,})$/m.exec(await Bun.file(clone.file(".dev.vars")).text());
  await expectDashboard(`${origin}/`, token);
});

test("npm ci leaves a user's .dev.vars alone, and writes none into a dependency", async () => {
  await using folder = await scratch({ ".dev.vars": "MINE=1\n" });
  mkdirSync(folder.file("node_modules/eddy"), { recursive: true });
  for (const cwd of [folder.path, folder.file("node_modules/eddy")])
    await Bun.$`${process.execPath} ${ROOT}/tools/dev_vars.js`.cwd(cwd);
  expect(await Bun.file(folder.file(".dev.vars")).text()).toBe("MINE=1\n");
  expect(await Bun.file(folder.file("node_modules/eddy/.dev.vars")).exists()).toBe(false);
});
