// needs: registry, history, redis, nats
/** A user with one runtime follows the README, from a clone to an upgrade. Each test builds on the one before. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { VERSION } from "../../../runtimes/cli/version.ts";
import { cleanEnv, ROOT } from "../../hosts/inside/process.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { pageAt } from "../../support/pages.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { RunningCommand, scratch } from "../../surfaces/cli/process.ts";
import { sh } from "./oldest.ts";

setDefaultTimeout(600_000);

const NEXT = "99.0.0";
const MAIL = '{"to":"ada@example.com","subject":"Hello"}';
/** The shim logs JSON, and the commands log text. */
const WARNING = /"level":"warn"|\bWARN\b/;
const SYSTEM = "sh bash env git rm cp mv chmod sed".split(" ");
const RUNTIMES = {
  Bun: {
    run: "bun run",
    eddy: "bun --bun eddy",
    add: "bun add hono valibot @upstash/redis nats.ws",
    test: "bun test",
    frozen: "bun install --frozen-lockfile",
    pack: "bun install && bun pm pack",
    upgrade: `cp ../eddy/*.tgz . && bun add eddy@file:eddy-${NEXT}.tgz`,
  },
  Deno: {
    run: "deno task",
    eddy: "deno task eddy",
    add: "deno add npm:hono npm:valibot npm:@upstash/redis npm:nats.ws npm:ws && deno install && deno lint",
    test: "deno task test",
    frozen: "deno install --frozen",
    pack: "deno install && deno task build && deno task init ../fresh",
    upgrade: "rm -r vendor/eddy && cp -r ../fresh/vendor/eddy vendor && deno install",
  },
  Node: {
    run: "npm run",
    eddy: "node_modules/.bin/eddy",
    add: "npm install hono valibot @upstash/redis nats.ws",
    test: "npm test",
    frozen: "npm ci",
    pack: "npm pack",
    upgrade: `cp ../eddy/*.tgz . && npm install ./eddy-${NEXT}.tgz`,
  },
};

const [redis, nats] = await Promise.all([startRedisOverHttp(), startNats()]);
afterAll(() => Promise.all([redis.stop(), nats.stop()]));
const BROKERS = {
  SQLite: {},
  "Redis over HTTP": { EDDY_BROKER: redis.gateway.url, EDDY_BROKER_TOKEN: redis.gateway.token },
  NATS: { EDDY_BROKER: nats.url },
};

describe.each(sized(["Bun", "Deno"], ["Bun", "Bun 1.3.14", "Deno", "Deno 2.9.1", "Node"]))(
  "only %s",
  (title) => {
    const [name, version] = title.split(" ");
    const tools = RUNTIMES[name];
    const row = pageAt("README.md")
      .text.split("\n")
      .find((line) => line.startsWith(`| ${name} `));
    const [install, serve, init] = row.match(/(?<=\| `)[^`]+/g);
    let home: Awaited<ReturnType<typeof scratch>>;

    // The script that has started the tests names npm and its Node in these variables.
    const inherited = Object.keys(process.env).filter((key) => /^(npm_(?!config_registry)|NODE$)/.test(key));
    const shell = (line) => ["bash", "-c", `unset ${inherited.join(" ")}; exec 2>&1; ${line}`];
    const options = (folder, env) => ({
      cwd: home.file(folder),
      env: cleanEnv({
        PATH: home.file("bin"),
        PORT: "0",
        NO_COLOR: "1",
        DENO_TLS_CA_STORE: "mozilla,system",
        ...env,
      }),
    });
    const start = (line, folder, env = {}) => new RunningCommand(shell(`exec ${line}`), options(folder, env));
    async function run(line, folder, env = {}) {
      const child = Bun.spawn(shell(line), options(folder, env));
      const output = await child.stdout.text();
      expect(await child.exited, `${line}\n${output}`).toBe(0);
      return output;
    }
    async function stop(command) {
      command.signal("SIGTERM");
      expect(await command.ended()).toMatchObject({
        code: 0,
        out: expect.stringMatching(/reason=SIGTERM.+Stopped/s),
      });
    }
    async function expectServed(folder, path, body, logged) {
      await using server = start(serve, folder, { EDDY_TOKEN: "dev" });
      const [, url] = await server.outputs(/Ready url=(\S+)\n/);
      expect((await fetch(url + path, { method: "POST", body })).status).toBe(202);
      for (const page of ["/", "/health"]) expect((await fetch(url + page)).status).toBe(200);
      await server.outputs(logged);
      await stop(server);
      expect(server.out).not.toMatch(WARNING);
    }

    beforeAll(async () => {
      const program = name.toLowerCase();
      home = await scratch({ "old/package.json": JSON.stringify({ allowScripts: { [program]: true } }) });
      if (version) await sh(`npm install ${program}@${version}`, home.file("old"));
      const own = `${version ? home.file("old") : ROOT}/node_modules/${name === "Deno" ? "deno" : ".bin"}/${program}`;
      mkdirSync(home.file("bin"));
      symlinkSync(own, home.file(`bin/${program}`));
      for (const tool of name === "Node" ? [...SYSTEM, "npm"] : SYSTEM)
        symlinkSync(Bun.which(tool), home.file(`bin/${tool}`));
      const files = await Bun.$`git ls-files --cached --others --exclude-standard`.cwd(ROOT).text();
      for (const path of files.trim().split("\n"))
        if (existsSync(`${ROOT}/${path}`)) cpSync(`${ROOT}/${path}`, home.file(`eddy/${path}`));
    });
    afterAll(async () => {
      // Bun 1.3 stands in for Node through links that it never renews.
      for (const link of version ? globSync("/tmp/bun-node-*/*") : [])
        if (readlinkSync(link).startsWith(home.file("old"))) rmSync(link);
      await home[Symbol.asyncDispose]();
    });

    test("the clone installs, and runs the example in each way", async () => {
      await run(install, "eddy");
      await expectServed("eddy", "/emails", MAIL, /E-mail sent/);
      expect(await run(`${tools.run} enqueue emails '${MAIL}' && ${tools.run} drain`, "eddy")).toContain(
        "E-mail sent",
      );
      await using worker = start(`${tools.run} worker`, "eddy");
      await worker.outputs(/Ready/);
      await stop(worker);
      if (sized(false, true))
        expect(await run(`${tools.run} demo`, "eddy")).toContain(init.replace("jobs", "app"));
    });

    test("an unbuilt clone refuses init", async () => {
      const output = await run(`mv dist built; ! ${init} && mv built dist`, "eddy");
      expect(output).toContain(`\`${install.split(" && ").at(-1)}\``);
      expect(existsSync(home.file("my-jobs"))).toBe(false);
    });

    test("a new project takes packages, has types, passes its test and serves", async () => {
      const [first] = /cd \.\.\/my-jobs .+/.exec(await run(init, "eddy"));
      const output = await run(first, "eddy");
      expect(output).toContain("Hello, Ada!");
      expect(output).not.toMatch(WARNING);
      await run(`${tools.add} && ${tools.run} check && ${tools.test}`, "my-jobs");
      await expectServed("my-jobs", "/greetings", "Grace", /Hello, Grace!/);
      const wrong =
        'import { greetings, jobs } from "./worker.ts"; await jobs.enqueue(greetings, { name: 7 });';
      await Bun.write(home.file("my-jobs/wrong.ts"), wrong);
      expect(await run(`! ${tools.run} check && rm wrong.ts`, "my-jobs")).toContain(
        "not assignable to type 'string'",
      );
    });

    test("its clone installs without Eddy's", async () => {
      const commit = "git init && git add . && git -c user.name=test -c user.email= commit -m test";
      await run(`echo dist >> .gitignore && ${commit} && git clone . ../other`, "my-jobs");
      await run("rm -rf my-jobs && mv eddy away", ".");
      expect(await run(`${tools.frozen} && ${tools.run} hello`, "other")).toContain("Hello, Ada!");
      await run("mv away eddy", ".");
    });

    test("an upgrade keeps the waiting jobs", async () => {
      await run(`${tools.eddy} enqueue greetings '{"name":"Early"}'`, "other");
      // This Bun does not stand in for Node in the scripts of a pack.
      const pack = title === "Bun 1.3.14" ? `${tools.pack} --ignore-scripts` : tools.pack;
      await run(`sed -i 's/"${VERSION}"/"${NEXT}"/' package.json runtimes/cli/version.ts && ${pack}`, "eddy");
      await run(`${tools.upgrade} && rm -rf node_modules eddy-${VERSION}.tgz && ${tools.frozen}`, "other");
      expect(await run(`${tools.eddy} --version`, "other")).toContain(NEXT);
      expect(await run(`${tools.run} drain`, "other")).toContain("Hello, Early!");
    });

    test("a file with eddy/workers is served, and restarts once for each save", async () => {
      const file = home.file("other/worker.ts");
      const source = (await Bun.file(file).text()).replace("eddy/app", "eddy/workers");
      await Bun.write(file, source);
      await using server = start(`${tools.eddy} serve --watch`, "other");
      try {
        await server.outputs(/Ready/);
        for (const save of [1, 2, 3]) {
          await Bun.write(`${file}.new`, `${source}console.log("Save ${save}");`);
          renameSync(`${file}.new`, file);
          await server.outputs(RegExp(`Save ${save}.+Ready`, "s"));
        }
      } finally {
        await stop(server);
      }
      expect(server.out.match(/Restarting/g)).toHaveLength(3);
    });

    test.each(Object.entries(BROKERS))("the README's app stops under traffic on %s", async (_, env) => {
      cpSync(`${ROOT}/examples/worker.ts`, home.file("other/worker.ts"));
      await using server = start(serve, "other", env);
      const [, url] = await server.outputs(/Ready url=(\S+)\n/);
      const answered = [];
      const callers = Array.from({ length: 8 }, async () => {
        while (answered.length < 20_000) {
          const response = await fetch(`${url}/emails`, { method: "POST", body: MAIL }).catch(
            () => undefined,
          );
          if (response === undefined || response.status === 503) return;
          answered.push((await response.json()).id);
        }
      });
      await until(
        "jobs run under traffic",
        () => answered.length >= 100 && server.out.includes("E-mail sent"),
      );
      await stop(server);
      await Promise.all(callers);
      expect(server.out).not.toMatch(/ERROR|grace ended/);
      const log = server.out + (await run(`${tools.run} drain`, "other", env));
      expect(log.match(/(?<=E-mail sent .*job=)\S+/g).sort()).toEqual(answered.sort());
    });
  },
);
