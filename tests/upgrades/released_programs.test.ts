// needs: history, registry, redis, nats, postgres, release
/** Runs the examples, Deno tasks and README of each release, unchanged, on today's source. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { $ } from "bun";
import { startSink } from "../package/examples/sink.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { linkPackages } from "../support/linked_packages.ts";
import { startNats } from "../support/nats_server.ts";
import { Operator } from "../support/nats_tap.ts";
import { startPostgres } from "../support/postgres_server.ts";
import { Workerd } from "../support/workerd.ts";
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";

setDefaultTimeout(180_000);

const ROOT = resolve(import.meta.dir, "../..");
const TODAY = "src adapters runtimes tools templates dist package.json tsconfig.json".split(" ");
const EDDY = "node_modules/.bin/eddy";
const MAIL = '{"to":"ada@example.com","subject":"Hello"}';

const folder = await scratch();
const [redis, nats, postgres] = await Promise.all([startRedisOverHttp(), startNats(), startPostgres()]);
const REDIS = { EDDY_BROKER: redis.gateway.url, EDDY_BROKER_TOKEN: redis.gateway.token };
afterAll(() => Promise.all([redis.stop(), nats.stop(), postgres.stop(), folder[Symbol.asyncDispose]()]));

const RELEASES = [
  "849d2178",
  "e183adf3",
  "2f20e1ae",
  "87c04888",
  "8cfdef4d",
  "23faddf0",
  "99d39dbd",
  "8ee1cb49",
  "32f92b50",
  "db390414",
  "8689419b",
];

describe.each(RELEASES)("%s", (commit) => {
  const isFirst = commit === "849d2178";
  const isSince = (release: string) => RELEASES.indexOf(commit) >= RELEASES.indexOf(release);
  // Since 8cfdef4d, the shop replaces the examples of a service, of a cron on Bun and of a queue object.
  const hasShop = isSince("8cfdef4d");
  const checkout = folder.file(`${commit}/eddy`);
  const tools = { PATH: `${ROOT}/node_modules/.bin:${process.env.PATH}`, DENO_NO_UPDATE_CHECK: "1" };
  const inherited = Object.entries(process.env).filter(([name]) => !/^(EDDY|UPSTASH)_/.test(name));

  /** Returns the output of a script that has to succeed. */
  async function sh(script: string, env = {}, cwd = checkout): Promise<string> {
    const variables = { ...Object.fromEntries(inherited), ...tools, ...env };
    const { exitCode, stdout, stderr } = await $`bash -ec ${script}`
      .cwd(cwd)
      .env(variables)
      .nothrow()
      .quiet();
    expect(exitCode, `${script}\n${stdout}${stderr}`).toBe(0);
    return `${stdout}${stderr}`;
  }
  const start = (command: string, env = {}) =>
    new RunningCommand(["bash", "-c", `exec ${command}`], { cwd: checkout, env: { ...tools, ...env } });
  async function stop(running: RunningCommand): Promise<void> {
    running.signal("SIGTERM");
    expect(await running.exited()).toMatchObject({ code: 0 });
  }
  const readmeText = () => readFileSync(join(checkout, "README.md"), "utf8");
  /** Returns the block of code in the release's README that contains a text. */
  function readme(text: string): string {
    const blocks = readmeText().split(/^```.*\n/m);
    const found = blocks.find((block, index) => index % 2 === 1 && block.includes(text));
    if (found === undefined) throw new Error(`No block of the README has "${text}"`);
    return found;
  }

  beforeAll(async () => {
    for (const path of TODAY) cpSync(join(ROOT, path), join(checkout, path), { recursive: true });
    linkPackages(checkout);
    await sh(`git archive ${commit} examples README.md deno.json | tar -xC "$TO"`, { TO: checkout }, ROOT);
    // The copy is built already.
    await sh("npm pkg delete scripts.prepare");
  });

  test("the examples compile", async () => {
    const config = { extends: "./tsconfig.json", include: ["examples", "runtimes/cloudflare/*.d.ts"] };
    await Bun.write(join(checkout, "examples.json"), JSON.stringify(config));
    expect(await sh("tsc -p examples.json")).toBe("");
  });

  test("the README's demo", async () => {
    const [command] = /npm run demo.*/.exec(readme("npm run demo"))!;
    expect(await sh(command)).toContain("no job is lost");
  });

  test("the README's own project", async () => {
    const own = join(checkout, "../own");
    mkdirSync(own);
    await Bun.write(join(own, "package.json"), "{}");
    if (isFirst) {
      // That README asks for Node 20, which cannot run TypeScript.
      expect(await sh(readme("npm install ../eddy"), { NODE_OPTIONS: "--no-strip-types" }, own)).toContain(
        "1 accepted",
      );
      await Bun.write(join(own, "program.ts"), readme("new Producer"));
      expect(await sh("bun program.ts", {}, own)).toBe("3\n7\nempty 2 0\n");
      await Bun.write(join(own, "brokers.ts"), readme("const brokers"));
      await Bun.write(join(own, "worker.ts"), readme("export default defineWorker"));
      expect(await sh("bun brokers.ts; bun node_modules/.bin/eddy stats", {}, own)).toContain("emails");
    } else {
      // Since 32f92b50, the command is in a table, and runs in the clone. With only Node 20, it needs a template.
      if (isSince("32f92b50")) await sh(`${/npm run init[^`]+/.exec(readmeText())} --template node`);
      else await sh(readme("init my-jobs"), {}, join(own, ".."));
      expect(existsSync(join(own, "../my-jobs/worker.ts"))).toBe(true);
      if (isSince("87c04888")) {
        await sh(readme("npm pack"), {}, own);
        await Bun.write(join(own, "app.ts"), readme("createJobs("));
        // Since 8ee1cb49, the README shows no workflow.
        await Bun.write(join(own, "orders.ts"), isSince("8ee1cb49") ? "" : readme(".workflow("));
        // Since 23faddf0, the README's app is a worker file.
        const [script, output] = isSince("23faddf0")
          ? [`${EDDY} enqueue emails '${MAIL}'; ${EDDY} drain app.ts`, "E-mail sent"]
          : ["node app.ts", "Welcome, ada@example.com"];
        expect(await sh(`node orders.ts; ${script}`, {}, own)).toContain(output);
        return;
      }
      await Bun.write(join(own, "worker.ts"), readme("// worker.ts"));
      // The packed file has the current version in its name.
      const install = readme("npm pack").replace("eddy-0.1.0.tgz", "eddy-*.tgz");
      expect(await sh(install + readme("npx eddy enqueue"), {}, own)).toContain("1 accepted");
    }
    if (commit === "2f20e1ae") {
      await Bun.write(join(own, "app.ts"), readme("createJobs()"));
      expect(await sh("node app.ts && npx eddy stats emails --json", {}, own)).toContain('"ready":2');
    }
  });

  if (isFirst) {
    test("the README's commands", async () => {
      const output = await sh(readme("npm run drain") + readme("npm run redis-http"));
      expect(output.match(/E-mail sent/g)).toHaveLength(3);
    });

    test("the README's NATS source, whose consumer has a max_deliver", async () => {
      const operator = await Operator.connect(nats.url);
      await operator.api("STREAM.CREATE.ORDERS", {
        name: "ORDERS",
        subjects: ["orders"],
        retention: "workqueue",
        discard: "new",
      });
      const config = { durable_name: "eddy", ack_policy: "explicit", max_deliver: 1_000 };
      await operator.api("CONSUMER.DURABLE.CREATE.ORDERS.eddy", { stream_name: "ORDERS", config });
      await operator.publish("orders", '{"id":7}');
      await operator.close();
      await Bun.write(
        join(checkout, "orders.ts"),
        readme("sources:").replace("ws://127.0.0.1:8080", nats.url),
      );
      expect(await sh("bun orders.ts")).toBe("order 7\n1 0\n");
    });
  }

  describe.each(["bun run", "deno task"])("%s worker runs jobs", (run) => {
    test.each([
      ["SQLite", {}],
      ["Redis", REDIS],
      ["NATS", { EDDY_BROKER: nats.url }],
    ])("on %s", async (_, env) => {
      await sh(`${run} enqueue emails '${MAIL}'`, env);
      await using worker = start(`${run} worker --http 0 2>&1`, env);
      await worker.outputs(/E-mail sent/);
      await stop(worker);
    });
  });

  if (hasShop)
    test("the shop's own tests", async () => {
      // Since 99d39dbd, the shop is a package, whose install links the checkout.
      if (isSince("99d39dbd"))
        await sh("cd examples/shop; mkdir node_modules; ln -s ../../.. node_modules/eddy");
      expect(await sh("bun test ./examples/shop --timeout 60000")).toMatch(/ [1-9]\d* pass/);
    });
  else
    test.each(["bun examples/bun_service.ts", "deno task example:service"])("%s", async (command) => {
      await using service = start(command, { ADDRESS: "127.0.0.1:0", EDDY_BROKER: "memory:" });
      const [, url] = await service.outputs(/"url":"(.+?)"/);
      await fetch(`${url}/signup`, { method: "POST", body: '{"email":"ada@example.com"}' });
      await service.outputs(/E-mail sent/);
      await stop(service);
    });

  // Since 2f20e1ae, Deno's example is an app for Deno Deploy. It exports nothing.
  const isApp = !isFirst && commit !== "e183adf3";
  if (isApp)
    test("the cron app on deno", async () => {
      await using app = start("deno task example:cron", { DENO_SERVE_ADDRESS: "tcp:127.0.0.1:0" });
      await app.outputs(/Draining by the schedule/);
      await stop(app);
    });

  if (!hasShop)
    test.each([["bun", "bun -e"], ...(isApp ? [] : [["deno", "deno eval"]])])(
      "the cron drain on %s",
      async (runtime, evaluate) => {
        const tick = `import { tick } from "./examples/${runtime}_cron.ts"; console.log(JSON.stringify(await tick()))`;
        const env = { EDDY_BROKER: `sqlite:${runtime}.sqlite` };
        expect(await sh(`bun run enqueue emails '${MAIL}'; ${evaluate} '${tick}'`, env)).toContain(
          '"acked":1,',
        );
      },
    );

  test("the webhooks", async () => {
    await using sink = startSink("secret");
    const env = { EDDY_WEBHOOK_URL: sink.url, EDDY_WEBHOOK_SECRET: "secret" };
    const output = await sh("bun examples/webhooks_enqueue.ts; bun run drain examples/webhooks.ts", env);
    expect(output).toContain(`webhooks: ${sink.accepted.length} payloads accepted`);
  });

  const drains = isSince("99d39dbd") && { EDDY_DRAINS: "EddyQueue" };
  const consumer = {
    objects: drains || (hasShop ? {} : { EDDY_CONSUMER: "EddyConsumer" }),
    flags: ["nodejs_compat"],
  };
  const workers: Record<string, Partial<Parameters<typeof Workerd.start>[0]>> = {
    ...(!hasShop && { object: { objects: { EDDY_QUEUE: "EddyQueue" } } }),
    redis: { ...(drains ? consumer : { objects: { EDDY_CONSUMER: "EddyConsumer" } }), bindings: REDIS },
    nats: { ...consumer, bindings: { EDDY_BROKER: nats.url } },
    ...(!isFirst && {
      postgres: {
        ...consumer,
        hyperdrives: { HYPERDRIVE: postgres.url.replace("postgres@", "postgres:any@") },
      },
      queues: {
        queues: { EMAILS: "emails", DEAD_EMAILS: "dead-emails" },
        consumes: { emails: { maxBatchSize: 10, maxBatchTimeout: 0, maxRetries: 10 } },
      },
    }),
  };
  test.each(Object.entries(workers))("examples/workers_%s", async (name, options) => {
    let output = "";
    const workerd = await Workerd.start({
      ...options,
      entry: join(checkout, `examples/workers_${name}/worker.ts`),
      bindings: { ...options.bindings, EDDY_TOKEN: "token" },
      output: (text) => {
        output += text;
      },
    });
    try {
      const request = { method: "POST", headers: { authorization: "Bearer token" }, body: MAIL };
      expect((await workerd.fetch("/v1/queues/emails/jobs", request)).status).toBe(201);
      for (let polls = 0; polls < 600 && !output.includes("E-mail sent"); polls++) await Bun.sleep(100);
      expect(output).toContain("E-mail sent");
    } finally {
      await workerd.stop();
    }
  });
});
