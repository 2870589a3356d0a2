// needs: redis, nats
/** The app of docs/guide/start.md runs on both brokers, with the page's files and commands. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { startRedisOverHttp } from "../support/gateway.ts";
import { linkPackages } from "../support/linked_packages.ts";
import { startNats } from "../support/nats_server.ts";
import { pageAt } from "../support/pages.ts";
import { until } from "../support/until.ts";
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";

setDefaultTimeout(300_000);

const ROOT = join(import.meta.dir, "../..");
const { blocks, text } = pageAt("docs/guide/start.md");
const blockWith = (words: string) => blocks.find(({ body }) => body.includes(words))!.body;
const linesWith = (words: string) => blockWith(words).trim().split("\n");
const inline = (start: string) => new RegExp(`\`(${start}[^\`]*)\``).exec(text)![1];
const APP = "localhost:8787";

const BROKERS = {
  async Redis(stack: AsyncDisposableStack): Promise<string> {
    const redis = await startRedisOverHttp({}, { token: "dev" });
    stack.defer(() => redis.stop());
    return redis.gateway.url;
  },
  async NATS(stack: AsyncDisposableStack): Promise<string> {
    const nats = await startNats({ config: 'authorization { token: "dev" }' });
    stack.defer(() => nats.stop());
    return nats.url;
  },
};

/** Each starts the app, and returns its host and port, the process that runs jobs, and the command for its cron. */
const HOSTS = {
  async Bun(start: (line: string) => RunningCommand) {
    const [serve, work] = linesWith("bun --bun run worker");
    const server = start(serve.replace("8787", "0"));
    const runner = start(work);
    await runner.outputs(/Ready/);
    await until("the server listens", () => /localhost:\d+/.test(server.out + server.err));
    return { host: /localhost:\d+/.exec(server.out + server.err)![0], runner, cron: undefined };
  },
  async workerd(start: (line: string) => RunningCommand) {
    const runner = start(`${inline("npx wrangler dev")} --ip 127.0.0.1 --port 0 --inspector-port 0`);
    const [, host] = await runner.outputs(/Ready on http:\/\/(\S+)\n/);
    return { host, runner, cron: inline(`curl ${APP}/cdn-cgi`) };
  },
};

/** Stands before the app's own receiver. It fails its first call, and holds those for `slow` until `release`. */
function startReceiver() {
  const { promise: released, resolve: release } = Promise.withResolvers<void>();
  const seen = { app: "", calls: 0, held: 0 };
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch(request) {
      const { pathname } = new URL(request.url);
      if (++seen.calls === 1) return new Response("Away", { status: 503 });
      if (pathname.endsWith("/slow")) {
        seen.held += 1;
        await released;
      }
      const passed = await fetch(`http://${seen.app}${pathname}`, {
        method: "POST",
        body: await request.text(),
      });
      return new Response(await passed.text(), { status: passed.status });
    },
  });
  return { seen, release, host: server.url.host, [Symbol.asyncDispose]: () => server.stop(true) };
}

describe.each(Object.entries(HOSTS))("%s", (_, startHost) => {
  test.each(Object.entries(BROKERS))("runs the app on %s", async (_, startBroker) => {
    await using stack = new AsyncDisposableStack();
    const receiver = stack.use(startReceiver());
    const project = stack.use(
      await scratch({
        "package.json": readFileSync(join(ROOT, "templates/node/package.json")),
        // A held call must not time out on a busy machine.
        "worker.ts": blockWith("// worker.ts").replace(APP, receiver.host).replace('"20s"', '"2m"'),
        "signup.ts": blockWith("// signup.ts"),
        "wrangler.toml": blockWith("EDDY_DRAINS"),
        ".env": blockWith("EDDY_BROKER=").replace(/http:\S+/, await startBroker(stack)),
      }),
    );
    linkPackages(project.path);
    symlinkSync(ROOT, project.file("node_modules/eddy"));
    symlinkSync(join(ROOT, "dist/runtimes/main.js"), project.file("node_modules/.bin/eddy"));
    const env = { PATH: `${project.file("node_modules/.bin")}:${process.env.PATH}`, NO_COLOR: "1" };
    const start = (line: string) => {
      // npx would not pass the signal on.
      const script = `exec env ${line.replace(/^npx /, "")}`;
      const command = new RunningCommand(["bash", "-c", script], { cwd: project.path, env });
      stack.defer(async () => {
        command.signal("SIGTERM");
        await command.exited();
      });
      return command;
    };
    const { host, runner, cron } = await startHost(start);
    receiver.seen.app = host;
    const run = async (line: string) => {
      const ended = await start(line.replace(APP, host)).ended();
      expect(ended, line).toMatchObject({ code: 0 });
      return ended.out;
    };

    const [send, remind, cancel, trigger] = linesWith("-X DELETE");
    await run(send);
    await runner.outputs(/Delivered paid to ada/);
    expect(receiver.seen.calls).toBe(2);

    for (let count = 0; count < 5; count++) await run(send.replace("/ada", "/slow"));
    await until("two calls are held", () => receiver.seen.held >= 2);
    await run(send.replace("/ada", "/bob"));
    await runner.outputs(/Delivered paid to bob/);
    expect(receiver.seen.held).toBe(2);
    receiver.release();
    await runner.outputs(/(Delivered paid to slow[\s\S]*?){5}/);

    for (const duplicate of [false, true]) expect(JSON.parse(await run(remind))).toMatchObject({ duplicate });
    expect(await run(cancel)).toBe(inline('\\{"was"'));
    expect(await run(cancel)).toBe("{}");

    await run(trigger);
    await run("bun signup.ts");
    if (cron !== undefined) await run(cron);
    await runner.outputs(/Hello, Ada!/);
    await runner.outputs(/Your trial is ending, Grace/);

    const api = await fetch(`http://${host}/v1/queues`, { headers: { authorization: "Bearer dev" } });
    expect(api.status).toBe(200);
  });
});
