// needs: registry, linux, nginx, redis, nats
/**
 * Deploys the templates as a host would. The guide's Dockerfile builds a fresh clone. Its command runs as
 * process 1 and as a plain user, on a read-only root, behind nginx.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { cleanEnv, ROOT } from "../../hosts/inside/process.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { freePort } from "../../support/kept_server.ts";
import { startNats } from "../../support/nats_server.ts";
import { startNginx } from "../../support/nginx.ts";
import { pageAt } from "../../support/pages.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { RunningCommand, scratch } from "../../surfaces/cli/process.ts";

setDefaultTimeout(600_000);

const TOKEN = "a-secret-that-is-long-enough";
const SYSTEM = "sh bash env git cp findmnt mount unshare".split(" ");
const RUNTIMES = {
  Bun: {
    programs: { bun: ".bin/bun", node: ".bin/node" },
    add: "bun add @upstash/redis nats.ws",
    run: (script, flags = "") => `bun run ${script} ${flags}`,
    sample: ["Redis", "SIGINT"],
  },
  Deno: {
    programs: { deno: "deno/deno" },
    add: "deno add npm:@upstash/redis npm:nats.ws npm:ws",
    run: (script, flags = "") => `deno task ${script} ${flags}`,
    sample: ["NATS", "SIGTERM"],
  },
  Node: {
    programs: { node: ".bin/node" },
    add: "npm install @upstash/redis nats.ws",
    run: (script, flags = "") => `npm run ${script} -- ${flags}`,
    sample: ["NATS", "SIGINT"],
  },
};
const BROKERS = {
  Redis: {
    env: (port) => ({ EDDY_BROKER: `http://127.0.0.1:${port}`, EDDY_BROKER_TOKEN: "test-token" }),
    start: (port) => startRedisOverHttp({}, { port }),
  },
  NATS: {
    env: (port) => ({ EDDY_BROKER: `ws://127.0.0.1:${port}` }),
    start: (webSocketPort) => startNats({ webSocketPort }),
  },
};
const CELLS = Object.keys(BROKERS).flatMap((broker) =>
  ["SIGINT", "SIGTERM"].map((signal) => [broker, signal]),
);

/** Gives the template's jobs uneven times, and shows where they ran. */
const HANDLER = `async (job) => {
    await new Promise((resolve) => setTimeout(resolve, Math.random() * 60));
    const runtime = "Bun" in globalThis ? "Bun" : "Deno" in globalThis ? "Deno" : "Node";
    job.log.info(\`Ran \${job.id} on \${runtime} as \${process.getuid()}\`);`;

const GUIDE = pageAt("docs/guide/deploy.md");

/** Returns the instructions of the guide's Dockerfile, with the changes of its table for this runtime. */
function dockerfileOf(runtime) {
  const { body } = GUIDE.blocks.find(({ language }) => language === "dockerfile");
  const lines = body.trim().split("\n");
  const instructions = Object.fromEntries(lines.map((line) => /^(\w+) (.+)/.exec(line).slice(1)));
  const [names, row] = ["on", runtime].map((first) =>
    RegExp(`^\\| ${first} .+`, "m")
      .exec(GUIDE.text)?.[0]
      .match(/(?<=\| `)[^`]+/g),
  );
  return { ...instructions, ...Object.fromEntries(row?.map((value, index) => [names[index], value]) ?? []) };
}

describe.each(Object.entries(RUNTIMES))("%s", (runtime, { programs, add, run, sample }) => {
  const docker = dockerfileOf(runtime);
  const command = JSON.parse(docker.CMD).join(" ");
  let home: Awaited<ReturnType<typeof scratch>>;

  // The script that has started the tests names npm and its Node in these variables.
  const inherited = Object.keys(process.env).filter((key) => /^(npm_(?!config_registry)|NODE$)/.test(key));
  const shell = (line) => ["bash", "-c", `unset ${inherited.join(" ")}; exec 2>&1; ${line}`];
  const options = (folder, env = {}) => ({
    cwd: home.file(folder),
    env: cleanEnv({
      PATH: home.file("bin"),
      DENO_TLS_CA_STORE: "mozilla,system",
      npm_config_update_notifier: "false",
      ...env,
    }),
  });
  async function sh(line, folder, env = {}) {
    const child = Bun.spawn(shell(line), options(folder, env));
    const output = await child.stdout.text();
    expect(await child.exited, `${line}\n${output}`).toBe(0);
    return output;
  }

  /** Starts a command as a container does. Its user's home is empty, and nothing can be written. */
  function contain(line, env) {
    const script = `for point in $(findmnt -rno TARGET); do
        case $point in /proc*|/sys*|/dev|/dev/pts) ;; *) mount -o remount,bind,ro $point 2>/dev/null;; esac
      done
      for folder in . /tmp $HOME; do test -w $folder && exit 99; done
      test $$ = 1 && exec unshare --map-user=1000 --map-group=1000 ${line}`;
    const outer = new RunningCommand(
      shell(`exec unshare -rmpf --mount-proc --kill-child sh -c '${script}'`),
      options("image", { HOME: home.file("user"), EDDY_TOKEN: TOKEN, ...env }),
    );
    const first = () => Number(readFileSync(`/proc/${outer.pid}/task/${outer.pid}/children`, "utf8"));
    return Object.assign(outer, { signal: (name) => process.kill(first() || outer.pid, name) });
  }

  async function expectClosed(url) {
    const jobs = `${url}/v1/queues/greetings/jobs`;
    const headers = { authorization: `Bearer ${TOKEN}` };
    const enqueue = (more) =>
      fetch(jobs, { method: "POST", body: '{"name":"Private"}', headers: { "eddy-delay": "1d", ...more } });
    const kept = await enqueue({ ...headers, "eddy-id": "kept" });
    expect(kept.ok, await kept.text()).toBe(true);
    const strangers = [
      fetch(`${jobs}/kept?bodies=true`),
      fetch(`${url}/metrics`),
      fetch(`${jobs}/kept/cancel`, { method: "POST" }),
      enqueue({}),
    ];
    for (const response of await Promise.all(strangers))
      expect([response.status, await response.text()]).toEqual([401, expect.not.stringContaining("Private")]);
    const { queues } = await (await fetch(`${url}/v1/queues`, { headers })).json();
    expect(queues[0].sizes).toMatchObject({ ready: 0, delayed: 1 });
  }

  beforeAll(async () => {
    home = await scratch();
    for (const folder of ["bin", "user"]) mkdirSync(home.file(folder));
    for (const [name, path] of Object.entries(programs))
      symlinkSync(`${ROOT}/node_modules/${path}`, home.file(`bin/${name}`));
    for (const tool of runtime === "Node" ? [...SYSTEM, "npm"] : SYSTEM)
      symlinkSync(Bun.which(tool), home.file(`bin/${tool}`));
    await sh(
      `${process.execPath} ${ROOT}/dist/runtimes/main.js init app --template ${runtime.toLowerCase()}`,
      ".",
    );
    const worker = Bun.file(home.file("app/worker.ts"));
    await worker.write((await worker.text()).replace(/\(job\) => \{\n.+/, HANDLER));
    await Bun.write(home.file("app/.env"), "EDDY_TOKEN=dev");
    const [ignore] = /(?<=`)cp \.gitignore[^`]+/.exec(GUIDE.text);
    await sh(
      `${add} && ${ignore} && git init && git add . && git -c user.name=test -c user.email= commit -m test`,
      "app",
    );

    expect(docker).toMatchObject({ COPY: ". .", USER: runtime.toLowerCase() });
    await sh("git clone app image", ".");
    expect(existsSync(home.file("image/.env"))).toBe(false);
    await sh(docker.RUN, "image");
  });
  afterAll(() => home[Symbol.asyncDispose]());

  test.each(sized([sample], CELLS))(
    "starts before %s, and stops at %s under traffic",
    async (name, signal) => {
      await using stack = new AsyncDisposableStack();
      const [port, brokerPort] = [await freePort(), await freePort()];
      const env = BROKERS[name].env(brokerPort);
      const app = stack.use(contain(command, { ...env, PORT: String(port) }));
      await app.outputs(RegExp(`Serving HTTP url=http://0.0.0.0:${port}\n.*broker is unavailable`, "s"));
      const { url } = stack.use(await startNginx(`http://127.0.0.1:${port}`));
      const health = async () => await (await fetch(`${url}/health`)).json();
      expect((await fetch(url)).status).toBe(200);
      expect(await health()).toEqual({ status: "broker-unreachable" });

      stack.adopt(await BROKERS[name].start(brokerPort), (broker) => broker.stop());
      await app.outputs(/Ready/);
      expect(await health()).toEqual({ status: "ok" });
      await expectClosed(url);
      const greet = (body) => fetch(`${url}/greetings`, { method: "POST", body });
      expect((await greet("x".repeat(1_001))).status).toBe(413);
      const socket = connect(port, "127.0.0.1");
      socket.write(
        "POST /greetings HTTP/1.1\r\nHost: app\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nAda\r\n0\r\n\r\n",
      );
      expect(await text(socket)).toStartWith("HTTP/1.1 413");

      const answered = [];
      const callers = Array.from({ length: 8 }, async () => {
        while (answered.length < 1_000) {
          const response = await greet("Ada");
          if (response.status !== 202) return response.status;
          answered.push((await response.json()).id);
          await Bun.sleep(Math.random() * 100);
        }
      });
      await until("jobs run under traffic", () => answered.length >= 40 && app.out.includes("Ran "));
      app.signal(signal);
      expect(await app.ended()).toMatchObject({
        code: 0,
        out: expect.stringMatching(`reason=${signal}[^]+Stopped`),
      });
      for (const status of await Promise.all(callers)) expect([502, 503]).toContain(status);
      expect(app.out.split("Ready")[1]).not.toMatch(/ERROR|grace ended/);

      // A worker on loopback, as one runs it on a single server, finishes the jobs.
      const worker = stack.use(contain(run("worker", `--http ${port}`), env));
      const effects = () => (app.out + worker.out).match(/Ran \S+ on \w+ as \d+/g).sort();
      await worker.outputs(/Serving HTTP/);
      await until("all jobs have run", () => effects().length >= answered.length);
      await expectClosed(url);
      worker.signal(signal);
      expect((await worker.ended()).code).toBe(0);
      expect(effects()).toEqual(answered.map((id) => `Ran ${id} on ${runtime} as 1000`).sort());
    },
  );

  test("without a broker, it asks for one", async () => {
    await using app = contain(command, { PORT: "0" });
    expect(await app.ended()).toMatchObject({ code: 1, out: expect.stringContaining("Set EDDY_BROKER") });
  });

  test("`start` serves index.ts after the guide's change", async () => {
    expect(pageAt("docs/guide/start.md").text).toContain("add `index.ts` after its word `serve`");
    await Bun.write(
      home.file("image/index.ts"),
      'import "./worker.ts"; export default { fetch: () => new Response("Shop") };',
    );
    const scripts = Bun.file(home.file(runtime === "Deno" ? "image/deno.json" : "image/package.json"));
    await scripts.write((await scripts.text()).replace(/"start": .+ serve/, "$& index.ts"));
    await using app = contain(command, { EDDY_BROKER: "memory:", PORT: "0" });
    const [, port] = await app.outputs(/Ready url=\S+:(\d+)\n/);
    expect(await (await fetch(`http://127.0.0.1:${port}`)).text()).toBe("Shop");
  });
});
