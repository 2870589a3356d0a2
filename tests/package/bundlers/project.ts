/** A project outside the checkout, with the packed Eddy and the frameworks of `tools/package.json`. */
import { expect } from "bun:test";
import { cp, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import manifest from "../../../package.json" with { type: "json" };
import { cleanEnv, ROOT } from "../../hosts/inside/process.ts";
import { freePort } from "../../support/kept_server.ts";
import { pageAt } from "../../support/pages.ts";
import { until } from "../../support/until.ts";

type Env = Record<string, string>;

const FLAGS = "--ignore-scripts --prefer-offline --no-audit --no-fund";
/** Installing and building take long on a busy machine. */
export const SLOW_MS = 600_000;

const QUIET = {
  ASTRO_DISABLE_UPDATE_CHECK: "true",
  ASTRO_TELEMETRY_DISABLED: "1",
  NEXT_TELEMETRY_DISABLED: "1",
  NUXT_TELEMETRY_DISABLED: "1",
  WRANGLER_SEND_METRICS: "false",
  CI: "true",
};

export const ADA = { to: "ada@example.com" };
/** A route must refuse these bodies with status 400. */
export const INVALID_BODIES = [
  '{"to":"nobody"}',
  "{",
  "null",
  "",
  `{"to":${"[".repeat(5000)}${"]".repeat(5000)}}`,
];

/** Returns the options of a request with JSON. A text is sent as it is. */
export function jsonPost(body: string | object, headers = {}) {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return { method: "POST", body: text, headers: { "content-type": "application/json", ...headers } };
}

export class Project {
  folder = "";

  /** Packs `dist` as it is, and installs it with these packages, or else with those of `tools`. */
  async create(packages?: readonly string[]) {
    this.folder = await mkdtemp(join(tmpdir(), "eddy-bundlers-"));
    if (packages) await this.write({ "package.json": '{ "private": true, "type": "module" }' });
    else await cp(join(import.meta.dir, "tools"), this.folder, { recursive: true });
    await this.run(`cd '${ROOT}' && bun pm pack --ignore-scripts --destination '${this.folder}'`);
    await this.run(`npm install ${FLAGS} ./eddy-*.tgz ${packages?.join(" ") ?? ""}`);
  }

  async add(...names: (keyof typeof manifest.devDependencies)[]) {
    const packages = names.map((name) => `${name}@${manifest.devDependencies[name]}`);
    await this.run(`npm install ${FLAGS} ${packages.join(" ")}`);
  }

  async write(files: Record<string, string>) {
    for (const [file, text] of Object.entries(files)) await Bun.write(join(this.folder, file), text);
  }

  /** Writes the files of a guide, or only of some of its sections. */
  async writeGuide(name: string, sections?: readonly string[]) {
    for (const { file, body, section } of pageAt(`docs/recipes/${name}.md`).blocks)
      if (file && (sections?.includes(section) ?? true)) await this.write({ [file]: body });
  }

  /** Expects a command to succeed, and returns its output. */
  async run(command: string, env: Env = {}) {
    const child = this.#spawn(command, env);
    const output = await new Response(child.stdout).text();
    expect(await child.exited, `${command}\n${output}`).toBe(0);
    return output;
  }

  /** Starts a server, and waits until it listens on `$PORT`. */
  async serve(command: string, env: Env = {}) {
    const PORT = String(await freePort());
    const child = this.#spawn(command, { ...env, PORT, HOST: "127.0.0.1", HOSTNAME: "127.0.0.1" });
    let output = "";
    const printed = (async () => {
      for await (const chunk of child.stdout) output += new TextDecoder().decode(chunk);
    })();
    const url = `http://127.0.0.1:${PORT}`;
    const stop = async () => {
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid, "SIGKILL");
      await child.exited;
    };
    const waitFor = (what: string, isMet: () => boolean | Promise<boolean>) =>
      until(what, () => (child.exitCode === null ? isMet() : Promise.reject("The server ended"))).catch(
        async (error) => {
          await stop();
          throw new Error(`${error}\n${output}`);
        },
      );
    const address = { hostname: "127.0.0.1", port: Number(PORT), socket: { data() {} } };
    await waitFor("it listens", () =>
      Bun.connect(address).then(
        (socket) => {
          socket.end();
          return true;
        },
        () => false,
      ),
    );
    const prints = (text: string) => waitFor(`it prints ${text}`, () => output.includes(text));
    return {
      url,
      prints,
      waitFor,
      output: () => output,
      signal: (name: NodeJS.Signals) => child.kill(name),
      /** Sends a signal, and waits until the server has ended by itself. */
      async terminate(signal: NodeJS.Signals = "SIGTERM") {
        child.kill(signal);
        await Promise.all([child.exited, printed]);
      },
      get: (path: string, token = "") => fetch(url + path, { headers: { authorization: `Bearer ${token}` } }),
      /** Calls the route of the guides that enqueues, and waits for the job's handler. */
      async signUp(path: string, body: string | { to: string } = "Ada") {
        const isText = typeof body === "string";
        const response = await fetch(url + path, isText ? { method: "POST", body } : jsonPost(body));
        expect(await response.text(), output).toContain('"id"');
        await prints(`Welcome, ${isText ? body : body.to}!`);
      },
      [Symbol.asyncDispose]: stop,
    };
  }

  remove() {
    return rm(this.folder, { recursive: true });
  }

  #spawn(command: string, env: Env) {
    const PATH = `${this.folder}/node_modules/.bin:${ROOT}/node_modules/.bin:${process.env.PATH}`;
    const { NODE_ENV: _, ...all } = cleanEnv({ PATH, ...QUIET, ...env });
    return Bun.spawn(["bash", "-ec", `exec 2>&1; ${command}`], {
      cwd: this.folder,
      env: all,
      stdio: ["ignore", "pipe", "ignore"],
      detached: true,
    });
  }
}

/** A module whose `tryBrokers` returns the scheme of each broker whose client has dialled, or why it could not. */
export const TRY_BROKERS = `
import { once } from "node:events";
import { createServer } from "node:net";
import { createJobs, queue } from "eddy/app";

async function tryBroker(scheme) {
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const dialled = once(server, "connection").then(() => scheme);
  const jobs = createJobs({ broker: scheme + "://127.0.0.1:" + server.address().port, log() {} });
  const result = await Promise.race([dialled, jobs.enqueue(queue("work"), 1).catch((error) => error.message)]);
  await jobs.close();
  server.unref();
  return result;
}

export function tryBrokers() {
  process.env.EDDY_BROKER_TOKEN = "token";
  return Promise.all(["postgres", "http", "redis", "ws", "amqp"].map(tryBroker));
}`;

export const OPTIONAL = [
  "postgres",
  "@upstash/redis",
  "@redis/client",
  "nats.ws",
  "@cloudamqp/amqp-client",
] as const;
export const ALL_MISSING = OPTIONAL.map(
  (name) => `The package ${name} is missing. Run \`npm install ${name}\``,
);
export const ALL_FOUND = ["postgres", "http", "redis", "ws", "amqp"];
