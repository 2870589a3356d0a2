// needs: redis, nats
/** The projects that `eddy init` makes for a broker run a job under wrangler, which fires no cron. */
import { afterAll, expect, test } from "bun:test";
import { mkdir, symlink } from "node:fs/promises";
import { dirname } from "node:path";
import { $ } from "bun";
import manifest from "../../../package.json" with { type: "json" };
import { ROOT } from "../../hosts/inside/process.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { eddy, RunningCommand, scratch } from "./process.ts";

const TOKEN = "broker-token";
const redis = await startRedisOverHttp({}, { token: TOKEN });
const nats = await startNats({ config: `authorization { token: "${TOKEN}" }` });
afterAll(() => Promise.all([redis.stop(), nats.stop()]));

/** Unpacks the project's Eddy, and links only the packages that the two of them name. */
async function install(project: string) {
  await $`tar xf eddy-*.tgz && mkdir node_modules && mv package node_modules/eddy`.cwd(project);
  const { eddy: _, ...own } = (await Bun.file(`${project}/package.json`).json()).dependencies;
  for (const name of Object.keys({ ...manifest.dependencies, ...own })) {
    await mkdir(dirname(`${project}/node_modules/${name}`), { recursive: true });
    await symlink(`${ROOT}/node_modules/${name}`, `${project}/node_modules/${name}`);
  }
}

test.each([
  ["workers-redis", redis.gateway.url],
  ["workers-nats", nats.url],
])(
  "%s runs a job at once",
  async (template, url) => {
    await using project = await scratch();
    const cwd = project.path;
    // Bun packs faster than npm.
    const created = await eddy(["init", ".", "--template", template], {
      cwd,
      env: { PATH: dirname(process.execPath) },
    });
    expect(created).toMatchObject({ code: 0, out: expect.stringContaining("your broker in .dev.vars") });
    await install(cwd);
    const secrets = Bun.file(project.file(".dev.vars"));
    await secrets.write(
      (await secrets.text()).replace("BROKER=", `$&${url}`).replace("BROKER_TOKEN=", `$&${TOKEN}`),
    );

    const line = `${ROOT}/node_modules/.bin/wrangler dev --ip 127.0.0.1 --port 0 --inspector-port 0`;
    const env = { PATH: `${ROOT}/node_modules/.bin:${process.env.PATH}`, NO_COLOR: "1" };
    const wrangler = new RunningCommand(line.split(" "), { cwd, env });
    try {
      const [, origin] = await wrangler.outputs(/Ready on (\S+)\n/);
      const [, token] = /^EDDY_TOKEN=(.{16,})$/m.exec(await Bun.file(project.file(".dev.vars")).text());
      const request = {
        method: "POST",
        headers: { authorization: `Bearer ${token}` },
        body: '{"name":"Ada"}',
      };
      expect((await fetch(`${origin}/v1/queues/greetings/jobs`, request)).ok).toBe(true);
      await wrangler.outputs(/Hello, Ada!/);
    } finally {
      // Wrangler passes this signal on to workerd.
      wrangler.signal("SIGTERM");
      await wrangler.exited();
    }
  },
  180_000,
);
