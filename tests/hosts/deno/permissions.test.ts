// needs: registry, redis, nats
/** The least permissions of an app and of the commands, in a project that has Eddy installed. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, existsSync, mkdirSync } from "node:fs";
import { sh } from "../../package/installs/oldest.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { sized } from "../../support/sized.ts";
import { RunningCommand, scratch } from "../../surfaces/cli/process.ts";
import { ROOT } from "../inside/process.ts";

setDefaultTimeout(180_000);

const FILES = {
  "package.json": '{ "type": "module", "dependencies": { "eddy": "*" } }',
  "older/package.json": '{ "allowScripts": { "deno": true } }',
  "worker.ts": `import { createJobs, queue } from "eddy/app";
    export const mails = queue("mails").handle((job) => console.log("Sent", job.id));
    export const jobs = createJobs({ queues: [mails] });`,
  "app.ts": `import { jobs, mails } from "./worker.ts";
    await jobs.enqueue(mails, 1);
    await jobs.drain();
    await jobs.start();
    await jobs.close();`,
};
const EDDY = "node_modules/eddy/dist/runtimes/main.js";
const ENV = "--allow-env=EDDY_*";

const [redis, nats, project] = await Promise.all([
  startRedisOverHttp({ persist: true }),
  startNats(),
  scratch(FILES),
]);
afterAll(() => Promise.all([redis.stop(), nats.stop(), project[Symbol.asyncDispose]()]));

// Deno would need the permission to read a linked package.
const copy = (from, to = from) => cpSync(`${ROOT}/${from}`, project.file(to), { recursive: true });
const { dependencies } = await Bun.file(`${ROOT}/package.json`).json();
for (const path of ["package.json", "dist"]) copy(path, `node_modules/eddy/${path}`);
for (const name of [...Object.keys(dependencies), "@upstash/redis", "uncrypto", "nats.ws", "ws"])
  copy(`node_modules/${name}`);
mkdirSync(project.file("data"));

const DENOS = { newest: `${ROOT}/node_modules/.bin/deno` };
for (const version of sized([], ["2.5.0"])) {
  await sh(`npm install deno@${version}`, project.file("older"));
  // The launcher in `.bin` does not pass signals on.
  DENOS[version] = project.file("older/node_modules/deno/deno");
}

const net = (url) => `--allow-net=${new URL(url).host}`;
const WS = `${ENV},WS_NO_BUFFER_UTIL,WS_NO_UTF_8_VALIDATE`;
const SERVERS = [
  ["Redis", { EDDY_BROKER: redis.gateway.url, EDDY_BROKER_TOKEN: redis.gateway.token }, ENV],
  ["NATS", { EDDY_BROKER: nats.url }, ENV],
  ["NATS with the package ws", { EDDY_BROKER: nats.url }, WS],
];
const BROKERS = [
  ["SQLite", { EDDY_BROKER: "sqlite:data/jobs.sqlite" }, `${ENV} --allow-read=data --allow-write=data`],
  ...SERVERS.map(([name, env, flags]) => [name, env, `${flags} ${net(env.EDDY_BROKER)}`]),
];

describe.each(Object.entries(DENOS))("Deno %s", (_, deno) => {
  const start = (line, env) =>
    new RunningCommand([deno, "run", "--no-prompt", ...line.split(" ")], { cwd: project.path, env });
  async function run(line, env = {}) {
    await using command = start(line, env);
    return await command.ended();
  }
  const SENT = {
    code: 0,
    err: expect.not.stringMatching(/warn|error/i),
    out: expect.stringContaining("Sent"),
  };

  test.each(BROKERS)("an app runs on %s", async (_, env, flags) => {
    expect(await run(`${flags} app.ts`, env)).toEqual(SENT);
  });

  test.each(BROKERS)("the commands run on %s", async (_, env, flags) => {
    const eddy = `${flags} --allow-read=worker.ts ${EDDY}`;
    expect(await run(`${eddy} enqueue mails 1`, env)).toMatchObject({ code: 0, err: "" });
    expect(await run(`${eddy} drain`, env)).toEqual(SENT);
    await using worker = start(`${eddy} worker`, env);
    await run(`${eddy} enqueue mails 2`, env);
    await worker.outputs(/Sent/);
    worker.signal("SIGTERM");
    expect(await worker.ended()).toEqual(SENT);
  });

  test.each(SERVERS)("a missing --allow-net is named on %s", async (_, env, flags) => {
    expect((await run(`${flags} app.ts`, env)).err).toContain("--allow-net");
  });

  test.each(["app.ts", `${EDDY} drain`])(
    "%s does not choose SQLite if Upstash may be meant",
    async (program) => {
      const { err } = await run(`${ENV} --allow-read=. --allow-write=. ${program}`);
      expect(err).toContain("Set EDDY_BROKER, or add UPSTASH_* to --allow-env");
      expect(existsSync(project.file("eddy.sqlite"))).toBe(false);
    },
  );

  test("the default file is decided without the variables that Deno hides", async () => {
    const line = `${ENV},UPSTASH_* --allow-read=. --allow-write=. app.ts`;
    expect((await run(line, { EDDY_BROKER_TOKEN: "hush" })).err).toContain("only for development");
    try {
      expect(await run(line)).toEqual(SENT);
    } finally {
      await sh("rm -f eddy.sqlite*", project.path);
    }
  });

  test("a worker says that it cannot see EDDY_TOKEN", async () => {
    const flags = "--allow-env=EDDY_BROKER,EDDY_HTTP_TOKEN --allow-read=. --allow-net=127.0.0.1";
    await using worker = start(`${flags} ${EDDY} worker --http 0`, {
      EDDY_BROKER: "memory:",
      EDDY_TOKEN: "secret",
    });
    const [, url] = await worker.outputs(/Serving HTTP url=(\S+) /);
    const refused = await fetch(`${url}/v1/queues`, { headers: { authorization: "Bearer secret" } });
    expect(refused.status).toBe(503);
    expect(await refused.text()).toContain("Deno does not permit reading EDDY_TOKEN");
    worker.signal("SIGTERM");
    await worker.ended();
  });

  test("`serve` gives a route its caller's address", async () => {
    await Bun.write(
      project.file("index.ts"),
      'import "./worker.ts"; export default { fetch: (_, env) => new Response(env.remoteAddr.hostname) };',
    );
    const line = `${ENV},PORT,remoteAddr --allow-read=. --allow-net=127.0.0.1 ${EDDY} serve index.ts`;
    await using server = start(line, { EDDY_BROKER: "memory:", PORT: "0" });
    const [, url] = await server.outputs(/Ready url=(\S+)\n/);
    expect(await (await fetch(url)).text()).toBe("127.0.0.1");
    server.signal("SIGTERM");
    await server.ended();
  });

  test("Upstash's variables work once they are permitted", async () => {
    const { url, token } = redis.gateway;
    const env = { UPSTASH_REDIS_REST_URL: url, UPSTASH_REDIS_REST_TOKEN: token };
    expect(await run(`${ENV},UPSTASH_* ${net(url)} app.ts`, env)).toEqual(SENT);
  });
});
