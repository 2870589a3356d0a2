// needs: history, redis, registry, release
/** Tests the packed package in projects with default settings, and in those of `eddy init`. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cp, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import { cleanEnv, ROOT } from "../hosts/inside/process.ts";
import { type RedisOverHttp, startRedisOverHttp } from "../support/gateway.ts";
import { pageAt } from "../support/pages.ts";
import { sized } from "../support/sized.ts";
import { Workerd } from "../support/workerd.ts";
import { releasesOf } from "../upgrades/stored/releases.ts";

/** How each project is type-checked and tested. `installs/first_week.test.ts` has the template `deno`. */
const COMMANDS = {
  bun: ["bun run check", "bun test"],
  node: ["npm run check", "npm test"],
  workers: ["npm run check", "npm test"],
  "workers-redis": ["npm run check", "npm test"],
};

const LAST_RELEASE = releasesOf("sqlite").at(-1)[0];
const VERSIONS = [["today"], ["the last release", LAST_RELEASE]];

/** Tools that projects install for development. They come from this repository, because they are large. */
const TOOLS = ["@types/bun", "@types/node", "typescript", "wrangler"];

/** The file of `wrangler types`. Writing it takes some seconds, but updating it is quick. */
const WRANGLER_TYPES = "worker-configuration.d.ts";

/** Has the packed package and the tools. */
let folder: string;
/** Has the projects of `eddy init`. No folder above has packages that a project could use by mistake. */
let projects: string;
let redis: RedisOverHttp;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "eddy-installed-"));
  projects = await mkdtemp(join(tmpdir(), "eddy-projects-"));
  redis = await startRedisOverHttp();
  // npm would build `dist` anew, while other files use it. The tests of the README pack with npm.
  await succeeds(`bun pm pack --ignore-scripts --destination '${folder}'`, ROOT);
  await writeFile(join(folder, "package.json"), "{}");
  await succeeds("npm install --silent ./eddy-*.tgz @upstash/redis @cloudflare/workers-types", folder);
  await mkdir(join(folder, "node_modules/@types"));
  for (const name of TOOLS)
    await symlink(join(ROOT, "node_modules", name), join(folder, "node_modules", name));
  const config = join(ROOT, "templates/workers/wrangler.jsonc");
  await succeeds(`wrangler types --config '${config}' --include-env=false ${WRANGLER_TYPES}`, folder);
});

afterAll(async () => {
  await redis.stop();
  await rm(folder, { recursive: true });
  await rm(projects, { recursive: true });
});

function start(command: string, cwd: string) {
  const path = `${join(ROOT, "node_modules/.bin")}:${process.env.PATH}`;
  return Bun.spawn(["bash", "-c", `exec 2>&1; ${command}`], {
    cwd,
    env: cleanEnv({ PATH: path, WRANGLER_SEND_METRICS: "false" }),
    stdio: ["ignore", "pipe", "ignore"],
    // A process group of its own, so that all of it can be stopped.
    detached: true,
  });
}

async function succeeds(command: string, cwd: string): Promise<string> {
  const child = start(command, cwd);
  const output = await new Response(child.stdout).text();
  expect({ command, code: await child.exited, output }).toEqual({ command, code: 0, output });
  return output;
}

/** Runs a command until it prints a text, then stops it. A development server never ends by itself. */
async function prints(text: string, command: string, cwd: string): Promise<void> {
  const child = start(command, cwd);
  let output = "";
  const decoder = new TextDecoder();
  for await (const chunk of child.stdout) {
    output += decoder.decode(chunk, { stream: true });
    if (output.includes(text)) break;
  }
  expect(output).toContain(text);
  if (child.exitCode === null) process.kill(-child.pid, "SIGTERM");
  await child.exited;
}

/** Installs the packages that a project names, and no others. */
async function link(project: string, names: readonly string[]): Promise<void> {
  for (const name of [".bin", ...names]) {
    const path = join(project, "node_modules", name);
    await mkdir(dirname(path), { recursive: true });
    await symlink(join(folder, "node_modules", name), path);
  }
}

function freePort(): number {
  const server = Bun.serve({ port: 0, fetch: () => new Response() });
  const { port } = server;
  void server.stop(true);
  return port as number;
}

describe("a new project with the settings of `tsc --init`", () => {
  const WORKER = `
import { createJobs, queue } from "eddy/app";

export const greetings = queue<{ name: string }>("greetings");
export const jobs = createJobs({
  queues: [greetings.handle((job) => job.log.info(\`Hello, \${job.body.name}!\`))],
});`;

  const PROGRAM = `
import { greetings, jobs } from "./worker.js";

await jobs.enqueue(greetings, { name: "Ada" });
await jobs.drain();
await jobs.close();`;

  const workerFor = (namespace: string) => `
import { DurableObjectBroker, type ObjectNamespace } from "eddy/runtimes/workers";
import { jobs } from "./worker.js";

export class EddyQueue extends jobs.QueueObject {}
void ((namespace: ${namespace}) => new DurableObjectBroker({ namespace }));
export default { fetch: jobs.dashboard() };`;

  const TYPES = [
    { name: "no other types", options: "", namespace: "ObjectNamespace" },
    {
      name: "@cloudflare/workers-types",
      options: "--types @cloudflare/workers-types",
      namespace: "DurableObjectNamespace",
    },
    {
      name: "wrangler types",
      options: `--types ../${WRANGLER_TYPES}`,
      namespace: "DurableObjectNamespace<EddyQueue>",
    },
  ];

  describe.each(sized(TYPES.slice(-1), TYPES))("and $name", ({ options, namespace }) => {
    let project: string;

    test("compiles", async () => {
      project = await mkdtemp(join(folder, "strict-"));
      const files = {
        "package.json": '{ "type": "module" }',
        "worker.ts": WORKER,
        "main.ts": PROGRAM,
        "workers.ts": workerFor(namespace),
      };
      for (const [file, text] of Object.entries(files)) await writeFile(join(project, file), text);
      await succeeds(`tsc --init && tsc ${options}`, project);
    });

    test.each(["bun main.js", "deno run -A main.js", "node main.js"])("runs a job: %s", async (command) => {
      expect(await succeeds(command, project)).toContain("Hello, Ada!");
    });

    test("runs a job: Workers", async () => {
      const greeted = Promise.withResolvers<void>();
      let output = "";
      const workerd = await Workerd.start({
        entry: join(project, "workers.js"),
        objects: { EDDY_QUEUE: "EddyQueue" },
        bindings: { EDDY_TOKEN: "token" },
        output: (text) => {
          output += text;
          if (output.includes("Hello, Ada!")) greeted.resolve();
        },
      });
      try {
        const headers = { authorization: "Bearer token" };
        await workerd.json("/v1/queues/greetings/jobs", { method: "POST", body: '{"name":"Ada"}', headers });
        await greeted.promise;
      } finally {
        await workerd.stop();
      }
    });
  });
});

test("a project with CommonJS modules imports the queues of worker.mts, with their types", async () => {
  const project = await mkdtemp(join(folder, "commonjs-"));
  const enqueue = (name: string) => `
import { testJobs } from "eddy/testing";
import { greetings, jobs } from "./worker.mts";

const app = testJobs(jobs);
void jobs.enqueue(greetings, { name: ${name} }).then(() => app.run()).then(console.log);`;
  const files = {
    "package.json": '{ "type": "commonjs" }',
    "worker.mts": await readFile(join(ROOT, "templates/node/worker.ts"), "utf8"),
    "server.ts": enqueue('"Ada"'),
    "wrong.ts": enqueue("7"),
  };
  for (const [file, text] of Object.entries(files)) await writeFile(join(project, file), text);
  const compile = "tsc --target esnext --module nodenext --strict --rewriteRelativeImportExtensions";
  expect(await succeeds(`${compile} server.ts && node server.js`, project)).toContain("state: 'done'");
  const wrong = start(`${compile} wrong.ts`, project);
  expect(await new Response(wrong.stdout).text()).toContain(
    "Type 'number' is not assignable to type 'string'",
  );
});

/** Makes a project with `eddy init`. With a release, it gets that release's files, and today's Eddy. */
async function newProject(template: string, release?: string) {
  const name = `${template}${release ?? ""}`;
  const output = await succeeds(
    `'${folder}/node_modules/.bin/eddy' init ${name} --template ${template}`,
    projects,
  );
  const project = join(projects, name);
  if (release !== undefined) {
    await succeeds(`git -C '${ROOT}' archive ${release}:templates/${template} | tar -x`, project);
    await succeeds(`sed -i 's/eddy-[0-9.]*tgz/eddy-${manifest.version}.tgz/' package.json`, project);
    if (template.startsWith("workers")) await writeFile(join(project, ".dev.vars"), "EDDY_TOKEN=dev\n");
  }
  return { project, output };
}

for (const [version, release] of VERSIONS) {
  for (const [template, commands] of Object.entries(COMMANDS)) {
    test(`${template} of ${version}`, async () => {
      const { project, output } = await newProject(template, release);
      const own = JSON.parse(await readFile(join(project, "package.json"), "utf8"));
      expect(own.dependencies.eddy).toBe(`file:eddy-${manifest.version}.tgz`);
      await link(project, Object.keys({ ...own.dependencies, ...own.devDependencies }));
      if (template.startsWith("workers")) {
        await cp(join(folder, WRANGLER_TYPES), join(project, WRANGLER_TYPES));
        const port = String(freePort());
        await writeFile(join(project, "package.json"), JSON.stringify(own).replaceAll("8787", port));
      }
      if (template === "workers-redis") {
        const { url, token } = redis.gateway;
        await writeFile(
          join(project, ".dev.vars"),
          `EDDY_TOKEN=dev\nEDDY_BROKER=${url}\nEDDY_BROKER_TOKEN=${token}\n`,
        );
      }
      for (const command of commands) await succeeds(command, project);
      const [, first = ""] = /^Run your first job:\n\n {2}(.+)$/m.exec(output) ?? [];
      // Everything is installed already.
      expect(first).toMatch(/^cd \S+ && \w+ install && /);
      await prints("Hello, Ada!", first.replace(/\w+ install && /, ""), projects);
      if (template !== "workers" || release !== undefined) return;
      // The page's files replace those of the template.
      for (const { file, body } of pageAt("docs/reference/cloudflare-workers.md").blocks)
        if (file !== undefined) await writeFile(join(project, file), body);
      for (const command of commands) await succeeds(command, project);
      await prints("Hello, Ada!", "npm run hello", project);
    });
  }

  test(`workers-chat of ${version}`, async () => {
    const { project } = await newProject("workers-chat", release);
    await succeeds("npm install --silent && npm run check && npm test", project);
    const port = freePort();
    const chat = `-b cookies localhost:${port}/chats/$(cat id)`;
    const value = { id: "1", role: "user", parts: [{ type: "text", text: "weather" }] };
    const requests = [
      `curl -sf --retry 60 --retry-delay 1 --retry-connrefused localhost:${port}/page.js | grep -c Approve`,
      `curl -sfi -c cookies localhost:${port}/chats/new | grep -i ^location | grep -oE '[0-9a-f-]{69}' > id`,
      `curl -sf --json '${JSON.stringify({ name: "message", value })}' ${chat}`,
      `curl -sN ${chat}`,
    ];
    await prints("degrees", `npm run dev -- --port ${port} & ${requests.join(" && ")} || kill 0`, project);
  }, 300_000);
}

test("deno of the last release", async () => {
  const { project } = await newProject("deno", LAST_RELEASE);
  const commands = "deno install && deno task check && deno task test && deno task hello";
  expect(await succeeds(commands, project)).toContain("Hello, Ada!");
}, 300_000);

test("docs/reference/cloudflare-workers.md has the settings of the template", async () => {
  const { blocks } = pageAt("docs/reference/cloudflare-workers.md");
  const settings = blocks.find(({ language }) => language === "json")?.body ?? "";
  const own = await readFile(join(ROOT, "templates/workers/wrangler.jsonc"), "utf8");
  expect(JSON.parse(settings)).toEqual(JSON.parse(own));
});

test("eddy demo plays with the package's own worker", async () => {
  const output = await succeeds("node_modules/.bin/eddy demo", folder);
  expect(output).toMatch(/^All 6 checks passed.+\n.+\n\n {3}node_modules\/\.bin\/eddy init /m);
});

test("create-eddy does the same as eddy init", async () => {
  await cp(join(ROOT, "tools/create-eddy"), join(folder, "node_modules/create-eddy"), { recursive: true });
  const output = await succeeds("node node_modules/create-eddy/index.js created", folder);
  expect(output).toContain("cd created && npm install && npm run hello");
  // Without the development tools, which are large.
  await prints("Hello, Ada!", "npm install --omit=dev && npm run hello", join(folder, "created"));
  const again = start("node_modules/.bin/eddy init created", folder);
  expect(await new Response(again.stdout).text()).toContain(
    "The folder created is not empty. Name a new one",
  );
});

test("init copies Eddy even if a version named it, as with a private registry", async () => {
  const published = join(folder, "published");
  await cp(join(folder, "node_modules/eddy"), join(published, "node_modules/eddy"), { recursive: true });
  await writeFile(join(published, "package.json"), '{ "devDependencies": { "eddy": "^0.1.0" } }');
  expect(
    await succeeds("node node_modules/eddy/dist/runtimes/main.js init . --template deno", published),
  ).toEndWith("  deno install && deno task hello\n\n");
  const { dependencies, devDependencies } = JSON.parse(
    await readFile(join(published, "package.json"), "utf8"),
  );
  expect([dependencies.eddy, devDependencies.eddy]).toEqual(["file:vendor/eddy", undefined]);
});

test.each(["workers", "workers-redis", "workers-chat"])(
  "%s fits a Deploy to Cloudflare button",
  async (template) => {
    const read = (name: string) => readFile(join(ROOT, "templates", template, name), "utf8");
    // The button asks for each secret, and suggests the value in this file.
    const secrets = (await read(".dev.vars.example")).trim().split("\n");
    expect(secrets.filter((line) => !/^\w+=$/.test(line))).toEqual([]);
    const { cloudflare } = JSON.parse(await read("package.json"));
    expect(Object.keys(cloudflare.bindings)).toEqual(
      expect.arrayContaining(secrets.map((line) => line.slice(0, -1))),
    );
    // The button copies the template as it is in the repository.
    expect(await read(".gitignore")).toBe(await readFile(join(projects, template, ".gitignore"), "utf8"));
  },
);

test.each(["workers", "workers-redis"])(
  "%s: Ctrl+C ends all that `npm run hello` starts",
  async (template) => {
    const project = await mkdtemp(join(folder, "stopped-"));
    const manifest = await readFile(join(ROOT, "templates", template, "package.json"), "utf8");
    await writeFile(join(project, "package.json"), manifest.replaceAll("8787", String(freePort())));
    // The Worker does not listen yet.
    const wrangler = join(project, "node_modules/.bin/wrangler");
    await mkdir(dirname(wrangler), { recursive: true });
    await writeFile(wrangler, "#!/bin/sh\necho Starting\nexec sleep 60\n", { mode: 0o755 });
    const child = start("npm run --silent hello", project);
    // This ends when the last process has ended.
    for await (const chunk of child.stdout)
      if (new TextDecoder().decode(chunk).includes("Starting")) process.kill(-child.pid, "SIGINT");
  },
);

test("a package that only some users need is missing: the message says how to install it", async () => {
  await cp(join(ROOT, "templates/node/worker.ts"), join(folder, "worker.ts"));
  const calls = {
    "nats.ws": "stats greetings --broker ws://127.0.0.1:9",
    "@cloudamqp/amqp-client": "stats greetings --broker amqp://127.0.0.1:9",
    "@redis/client": "stats greetings --broker redis://127.0.0.1:9",
    postgres: "stats greetings --broker postgres://127.0.0.1:9/app",
    "@hono/node-server": "worker --broker memory: --http 0",
  };
  for (const [name, call] of Object.entries(calls)) {
    const child = start(`node_modules/.bin/eddy ${call}`, folder);
    expect(await new Response(child.stdout).text()).toContain(`Run \`npm install ${name}\``);
    expect(await child.exited).toBe(1);
  }
});

test("publint and attw find nothing wrong with the package", async () => {
  await succeeds(`'${ROOT}/tests/node_modules/.bin/publint' --strict eddy-*.tgz`, folder);
  await succeeds(`'${ROOT}/tests/node_modules/.bin/attw' --profile esm-only eddy-*.tgz`, folder);
});

test("every template is tested", async () => {
  expect((await readdir(join(ROOT, "templates"))).sort()).toEqual(
    [...Object.keys(COMMANDS), "deno", "workers-chat"].sort(),
  );
});
