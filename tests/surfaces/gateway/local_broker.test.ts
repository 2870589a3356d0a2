// needs: redis, nats
/** Tests `npm run broker` with the README's commands. */
import { describe, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { parse } from "dotenv";
import { ROOT, reachedFrom, sources } from "../../support/imports.ts";
import { freePort } from "../../support/kept_server.ts";
import { RunningCommand, scratch } from "../cli/process.ts";

const EMAIL = '{"to":"ada@example.com","subject":"Hello"}';
const start = (args, env = {}) =>
  new RunningCommand([process.execPath, "--silent", "run", ...args], { cwd: ROOT, env });

describe.each(["redis", "nats"])("%s", (name) => {
  test("runs a job with the printed lines as an env file, and leaves nothing behind", async () => {
    await using data = await scratch();
    const port = await freePort();
    await using broker = start(["broker", name, "--port", `${port}`], { TEST_SERVERS_FOLDER: data.path });
    const [, lines] = await broker.outputs(/\n\n(.*TOKEN=.*\n)/s);
    // The commands read `.env` with dotenv, and so does wrangler with `.dev.vars`.
    const env = parse(lines);
    expect(env.EDDY_BROKER).toEndWith(`://127.0.0.1:${port}`);

    expect(await start(["enqueue", "emails", EMAIL], env).ended()).toMatchObject({ code: 0, err: "" });
    const { out, err } = await start(["drain"], env).ended();
    expect(out + err).toContain("E-mail sent");

    expect(readdirSync(data.path)).toHaveLength(1);
    broker.signal("SIGINT");
    expect(await broker.ended()).toMatchObject({ code: 0, err: "" });
    expect(readdirSync(data.path)).toEqual([]);
  });

  test("refuses a port that another server has", async () => {
    using other = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response() });
    expect(await start(["broker", name, "--port", `${other.port}`]).ended()).toMatchObject({
      code: 1,
      err: `Port ${other.port} is in use. Choose another one with --port\n`,
    });
  });
});

test("an unknown broker is refused", async () => {
  const err = 'Unknown broker "kafka". Pass redis or nats\n';
  expect(await start(["broker", "kafka"]).ended()).toMatchObject({ code: 2, err });
});

test("the command and the runner start without the tests' libraries", async () => {
  const libraries = Object.keys((await Bun.file(`${ROOT}/tests/package.json`).json()).devDependencies);
  const reached = reachedFrom(["tests/support/local_broker.ts", "tests/support/runner/main.ts"]);
  const loads = sources.filter(({ path }) => reached.includes(path)).flatMap(({ loads }) => loads);
  expect(loads).toContain("@redis/client");
  expect(loads.filter((one) => libraries.some((name) => `${one}/`.startsWith(`${name}/`)))).toEqual([]);
});
