/** Tests commands on Deno that need a broker's client package, or a file outside the folder. */
import { describe, expect, test } from "bun:test";
import { cp, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Ended, RunningCommand, scratch } from "../../surfaces/cli/process.ts";
import { DENO, ROOT } from "./process.ts";

describe("in a project outside the checkout", () => {
  const packages = {
    devalue: join(ROOT, "node_modules/devalue/src/index.js"),
    hono: join(ROOT, "node_modules/hono/dist/index.js"),
    valibot: join(ROOT, "node_modules/valibot/dist/index.mjs"),
  };

  async function stats(broker: string, config: object, root = ROOT): Promise<Ended> {
    await using folder = await scratch();
    await writeFile(folder.file("deno.json"), JSON.stringify(config));
    // With an empty cache, Deno would print its downloads.
    const line = [DENO, "run", "--quiet", "--allow-all", "--no-lock", "--no-check", "--no-remote"];
    const eddy = ["--config", "deno.json", join(root, "runtimes/deno/main.ts"), "stats", "emails"];
    await using command = new RunningCommand([...line, ...eddy, "--broker", broker], {
      cwd: folder.path,
      env: { NO_COLOR: "1", EDDY_BROKER_TOKEN: "token" },
    });
    return await command.ended();
  }

  const clients = [
    ["nats.ws", "ws://127.0.0.1:9", "there is no connection to ws://127.0.0.1:9"],
    ["@cloudamqp/amqp-client", "amqp://127.0.0.1:9", "ECONNREFUSED"],
    ["@upstash/redis", "http://127.0.0.1:9", "http://127.0.0.1:9 cannot be reached"],
  ] as const;

  test.each(clients)("a missing %s is reported with what to do", async (name, broker) => {
    expect(await stats(broker, { imports: packages })).toEqual({
      code: 1,
      out: "",
      err: `The package ${name} is missing. Run \`deno add npm:${name}\`, or \`npm install ${name}\` if npm has installed Eddy\n`,
    });
  });

  test("a missing ws is named, and not taken for a fault of the server", async () => {
    await using copy = await scratch();
    for (const part of ["src", "adapters", "runtimes"])
      await cp(join(ROOT, part), copy.file(part), { recursive: true });
    await cp(join(ROOT, "package.json"), copy.file("package.json"));
    for (const name of [...Object.keys(packages), "croner", "dotenv", "nats.ws"])
      await cp(join(ROOT, "node_modules", name), copy.file(`node_modules/${name}`), { recursive: true });
    expect((await stats("ws://127.0.0.1:9", { nodeModulesDir: "manual" }, copy.path)).err).toContain(
      "npm install ws",
    );
  });

  test.each(clients)("%s is found afterwards", async (_name, broker, words) => {
    const { code, err } = await stats(broker, { nodeModulesDir: "manual" });
    expect(code).toBe(1);
    expect(err).toContain(words);
  });
});

test("a credentials file outside the folder needs a permission that no task has", async () => {
  await using command = new RunningCommand([DENO, "task", "--quiet", "stats", "emails"], {
    cwd: ROOT,
    env: { NO_COLOR: "1", EDDY_BROKER: "ws://127.0.0.1:9", EDDY_NATS_CREDS: "/etc/hostname" },
  });
  const { code, err } = await command.ended();
  expect(code).toBe(1);
  expect(err).toStartWith(
    'Missing permission: Requires read access to "/etc/hostname" (--allow-read)\nTo permit it, add it to --allow-read of the task in deno.json',
  );
});
