/** A handler that throws leaves a log line that says where, on every runtime and without any option. */
import { expect, test } from "bun:test";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DENO } from "../deno/process.ts";
import { cleanEnv, ROOT } from "../inside/process.ts";
import { NODE } from "../node/process.ts";

/** Checks the only line that was printed. */
function expectFailure(output: string, place: RegExp): void {
  expect(output.trim().split("\n")).toHaveLength(1);
  expect(JSON.parse(output)).toEqual({
    level: "error",
    message: "The job is now a dead letter",
    queue: "emails",
    job: "mail-1",
    attempt: 1,
    ms: expect.any(Number),
    error: "Error: SMTP 451",
    stack: expect.stringMatching(place),
  });
}

const RUNTIMES = {
  bun: [process.execPath, "-e"],
  node: [NODE, "--input-type=module", "-e"],
  deno: [DENO, "eval", "--quiet", "--no-check"],
};

for (const [name, command] of Object.entries(RUNTIMES)) {
  async function run(options = {}): Promise<string> {
    const program = `
      import { createJobs } from ${JSON.stringify(join(ROOT, "runtimes/app/mod.ts"))};
      import { runFailing } from ${JSON.stringify(join(import.meta.dir, "failing.ts"))};
      await runFailing(createJobs, ${JSON.stringify(options)});`;
    const child = Bun.spawn([...command, program], {
      cwd: ROOT,
      env: cleanEnv(),
      stdio: ["ignore", "ignore", "pipe"],
    });
    return await new Response(child.stderr).text();
  }

  test(`on ${name}`, async () => {
    expectFailure(await run(), /sendMail.*failing\.ts:12:\d+/);
  });

  test(`on ${name}, if a request fails`, async () => {
    using server = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data: (one) => one.terminate() } });
    const { stack } = JSON.parse(await run({ url: `http://127.0.0.1:${server.port}/` }));
    expect(stack).toMatch(/^TypeError: .+\n( {4}at .+\n)* {4}at async .*sendByHttp .*failing\.ts:17:\d+/);
  });
}

test("on Workers, where wrangler shows places in the source instead of the bundle", async () => {
  const folder = await mkdtemp(join(tmpdir(), "eddy-failing-"));
  const main = join(import.meta.dir, "worker.ts");
  const config = { name: "failing", main, compatibility_date: "2026-04-01" };
  await writeFile(join(folder, "wrangler.json"), JSON.stringify(config));
  const wrangler = Bun.spawn(["sh", "-c", `exec '${ROOT}/node_modules/.bin/wrangler' dev --port 0 2>&1`], {
    cwd: folder,
    env: cleanEnv({ WRANGLER_SEND_METRICS: "false" }),
    stdio: ["ignore", "pipe", "ignore"],
  });
  try {
    let output = "";
    let response: Promise<Response> | undefined;
    const decoder = new TextDecoder();
    for await (const chunk of wrangler.stdout) {
      output += decoder.decode(chunk, { stream: true });
      const [, url] = /Ready on (\S+)\s/.exec(output) ?? [];
      if (url !== undefined) response ??= fetch(url);
      if (/now a dead letter[\s\S]+\}/.test(output)) break;
    }
    expect(await (await response)?.text()).toBe("done");
    const place = "sendMail .*failing\\.ts:12:\\d+";
    expect(output).toMatch(
      new RegExp(`will be tried again[\\s\\S]+${place}[\\s\\S]+now a dead letter[\\s\\S]+${place}`),
    );
  } finally {
    wrangler.kill();
    await wrangler.exited;
    await rm(folder, { recursive: true });
  }
});
