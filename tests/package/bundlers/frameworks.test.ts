// needs: browser, postgres, registry, release
/** Installs each framework of the guide with the packed Eddy, builds the guide's files, and uses the app. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { connect } from "node:net";
import { openPage, startBrowser } from "../../support/browser.ts";
import { FRAMEWORKS_PAGE, pageAt, RELEASE_FRAMEWORKS } from "../../support/pages.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { until } from "../../support/until.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { ADA, INVALID_BODIES, jsonPost, Project, SLOW_MS } from "./project.ts";

setDefaultTimeout(SLOW_MS);

const SHARED = ["valibot@1.6.0", "postgres@4.3.0", "typescript@6.0.3", "@types/node@26.6.13"];
const NODE_SERVER = "@hono/node-server@2.2.1";
const tsconfig = (options: object, more = {}) =>
  JSON.stringify({ compilerOptions: { strict: true, skipLibCheck: true, ...options }, ...more });
const ON_NODE = { module: "nodenext", target: "esnext", types: ["node"] };
const UNBUILT = { "tsconfig.json": tsconfig({ ...ON_NODE, allowImportingTsExtensions: true, noEmit: true }) };

/** `build` also checks the types. `output` is a folder that must work without the project's packages. */
const FRAMEWORKS = {
  Hono: {
    packages: ["hono@4.7.0", NODE_SERVER],
    shared: "jobs.ts",
    files: UNBUILT,
    build: "tsc",
    start: "node main.ts",
    dev: "node --watch main.ts",
  },
  Express: {
    packages: ["express@5.3.0", "@types/express@5.0.6", NODE_SERVER],
    shared: "jobs.ts",
    files: UNBUILT,
    build: "tsc",
    start: "node server.ts",
    dev: "node --watch server.ts",
  },
  NestJS: {
    packages: [
      "@nestjs/cli@12.0.15",
      "@nestjs/common@12.7.2",
      "@nestjs/core@12.7.0",
      "@nestjs/platform-express@12.6.3",
      "reflect-metadata@0.2.2",
      "rxjs@7.8.2",
      NODE_SERVER,
    ],
    shared: "src/jobs.ts",
    files: {
      "tsconfig.json": tsconfig({
        ...ON_NODE,
        target: "es2023",
        rootDir: "src",
        outDir: "dist",
        declaration: true,
        experimentalDecorators: true,
        emitDecoratorMetadata: true,
      }),
    },
    build: "nest build",
    start: "node dist/main.js",
    dev: "nest start --watch",
  },
  SvelteKit: {
    packages: [
      "@sveltejs/adapter-node@6.0.6",
      "@sveltejs/kit@3.7.0",
      "@sveltejs/vite-plugin-svelte@7.4.0",
      "svelte@5.63.0",
      "vite@8.4.6",
    ],
    shared: "src/lib/server/jobs.ts",
    files: {
      "vite.config.js": `import adapter from "@sveltejs/adapter-node";
        import { sveltekit } from "@sveltejs/kit/vite";
        export default { plugins: [sveltekit({ adapter: adapter() })] };`,
      "src/app.html": "<html><head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body></html>",
      // The build runs the server's hooks for a page like this.
      "src/routes/+page.js": "export const prerender = true;",
      "src/routes/+page.svelte": "Home",
      "tsconfig.json": tsconfig(
        { types: ["$app/types", "node"] },
        { extends: "$app/tsconfig", include: ["src"] },
      ),
    },
    build: "npm pkg set 'imports.#lib/*=./src/lib/*'; vite build; tsc",
    start: "node build",
    dev: "node --env-file=.env node_modules/vite/bin/vite.js dev --host $HOST --port $PORT",
  },
  Nuxt: {
    packages: ["nuxt@4.7.1"],
    shared: "server/utils/jobs.ts",
    files: {
      "nuxt.config.ts": `export default defineNuxtConfig({
        compatibilityDate: "2026-12-01",
        devtools: { enabled: false },
        telemetry: false,
        routeRules: { "/": { prerender: true } },
      });`,
      "app/app.vue": "<template>Home</template>",
    },
    build: "nuxt build; tsc -p .nuxt/tsconfig.server.json --noEmit",
    output: ".output",
    start: "node .output/server/index.mjs",
    dev: "nuxt dev --host $HOST --port $PORT",
  },
};

const page = pageAt(FRAMEWORKS_PAGE);
const TOKEN = "a-token-for-this-test";
// Some frameworks' servers set NODE_ENV to production.
const SECRETS = { EDDY_TOKEN: TOKEN, CRON_SECRET: "secret", EDDY_BROKER: "sqlite:eddy.sqlite" };
const SIGNALS = ["SIGTERM", "SIGINT"] as const;
const QUEUES = "/admin/jobs/v1/queues";

/** Returns the page's shared file. It reports its worker's end, has a slow job, and can leave out the worker. */
function observedJobs(): string {
  const changes = {
    "(job) => {": `async (job) => {
      if (job.body.to === "slow@example.com") {
        const stopping = new Promise((resolve) => process.once("SIGTERM", resolve).once("SIGINT", resolve));
        console.log("Began the slow job");
        await stopping;
        await new Promise((resolve) => setTimeout(resolve, 500));
      }`,
    "[emails] });": `[emails], on: ({ type }) => {
        if (type === "stopped") console.log("Stopped the worker that says Welcome");
      } });
      if (process.env.SERVERLESS) Object.assign(jobs, { start: async () => {} });`,
  };
  return Object.entries(changes).reduce((text, [old, changed]) => {
    expect(text).toContain(old);
    return text.replace(old, changed);
  }, page.blocks[0].body);
}

/** Enqueues through the HTTP API, which starts no drain. */
async function enqueue({ url }, to: string) {
  const response = await fetch(
    `${url}${QUEUES}/emails/jobs`,
    jsonPost({ to }, { authorization: `Bearer ${TOKEN}` }),
  );
  expect(response.status, await response.text()).toBe(201);
}

/** Sends a request whose body never comes. Returns its socket once the server waits for the body. */
async function beginRequest({ url }) {
  const socket = connect(Number(new URL(url).port), "127.0.0.1");
  const headers = [
    "host: localhost",
    "content-type: application/json",
    "content-length: 2",
    "expect: 100-continue",
  ];
  socket.write(`POST /signup HTTP/1.1\r\n${headers.join("\r\n")}\r\n\r\n`);
  expect(String(await once(socket, "data"))).toContain("100 Continue");
  return socket;
}

let postgres: Awaited<ReturnType<typeof startPostgres>>;
let browser: Awaited<ReturnType<typeof startBrowser>>;
beforeAll(async () => {
  postgres = await startPostgres();
  browser = await startBrowser();
});
afterAll(async () => {
  await browser.close();
  await postgres.stop();
});

test("every block of the page is a file of a framework that is tested here", () => {
  expect(Object.keys(FRAMEWORKS)).toEqual(["Hono", ...RELEASE_FRAMEWORKS]);
  const tested = page.blocks.filter(({ file, section }) => file && section in FRAMEWORKS);
  expect(tested).toEqual(page.blocks.slice(1));
  for (const { shared } of Object.values(FRAMEWORKS)) expect(page.text).toContain(shared);
});

describe.each(Object.entries(FRAMEWORKS))(
  "%s",
  (name, { packages, shared, files, build, output, start, dev }) => {
    const project = new Project();
    afterAll(() => project.remove());

    test("installs and builds, without starting a worker", async () => {
      await project.create([...SHARED, ...packages]);
      await project.writeGuide("frameworks", [name]);
      await project.write({ ...files, [shared]: observedJobs() });
      await project.run(build);
      expect(readdirSync(project.folder)).not.toContain("eddy.sqlite");
    });

    test.each([...SIGNALS])(
      "a server runs jobs, refuses invalid bodies, and finishes its job at %s",
      expectServerWorks,
    );

    async function expectServerWorks(signal) {
      await using app = await project.serve(`exec ${start}`, SECRETS);
      await enqueue(app, "worker@example.com");
      await app.prints("Welcome, worker@example.com!");
      await app.signUp("/signup", ADA);
      for (const body of INVALID_BODIES)
        expect((await fetch(`${app.url}/signup`, jsonPost(body))).status, app.output()).toBe(400);
      expect(await (await fetch(`${app.url}/signup`, jsonPost({}))).text()).toContain('"issues"');

      await enqueue(app, "slow@example.com");
      await app.prints("Began the slow job");
      await app.terminate(signal);
      expect(app.output()).toMatch(/Welcome, slow@example.com!.+Stopped the worker/s);
      const stats = await project.run("eddy stats emails --any-queue --json");
      expect(stats).toMatch(/"ready":0,.*"held":0,/);
    }

    test("without a worker, a request and the cron drain Postgres, and the dashboard works", async () => {
      await using outside = await scratch();
      const move = output ? `mv ${output} '${outside.path}'; cd '${outside.path}';` : "";
      const env = { ...SECRETS, SERVERLESS: "1", EDDY_BROKER: postgres.url };
      await using app = await project.serve(`${move} exec ${start}`, env);
      await enqueue(app, "cron@example.com");
      expect((await app.get("/cron")).status).toBe(401);
      expect(await (await app.get("/cron", "secret")).json()).toMatchObject({ acked: 1 });

      expect((await app.get(QUEUES)).status).toBe(401);
      const { page: tab } = await openPage(browser, `${app.url}/admin/jobs`);
      await tab.locator("input[name=token]").fill(TOKEN);
      await tab.keyboard.press("Enter");
      await (await tab.waitForSelector("table a::-p-text(emails)"))?.press("Enter");
      await tab.locator("xpath/.//button[normalize-space(.)='Pause']").click();
      await tab.locator("dialog button[type=submit]").click();
      await tab.locator("xpath/.//button[normalize-space(.)='Resume']").click();
      await tab.waitForSelector("xpath/.//button[normalize-space(.)='Pause']");
      await tab.close();

      await app.signUp("/signup", ADA);
      await app.terminate();
    });

    test("a reload in development replaces the worker", async () => {
      await project.write({ ".env": `EDDY_TOKEN=${TOKEN}\n` });
      // The commands of SvelteKit and Nuxt load the file. In CI, Nuxt would skip its close hooks.
      await using app = await project.serve(`exec env -u CI ${dev}`, /watch/.test(dev) ? SECRETS : {});
      const isUp = () =>
        app.get(QUEUES, TOKEN).then(
          ({ ok }) => ok,
          () => false,
        );
      await app.waitFor("it serves", isUp);
      await enqueue(app, "before@example.com");
      await app.prints("Welcome, before@example.com!");

      await project.write({
        [shared]: `${observedJobs().replaceAll("Welcome", "Hello")}console.log("Reloaded");`,
      });
      const lines = ["Reloaded", "Stopped the worker that says Welcome"];
      await app.waitFor("the new code has replaced the old worker", async () => {
        const hasReloaded = lines.every((line) => app.output().includes(line));
        // SvelteKit reloads only at a request.
        return (await isUp()) && hasReloaded;
      });
      await enqueue(app, "after@example.com");
      await app.prints("Hello, after@example.com!");
    });

    if (["Hono", "Express", "NestJS"].includes(name)) {
      test.each([...SIGNALS])(
        "with open connections, %s stops the worker first, and further signals cut nothing",
        async (signal) => {
          await project.write({ [shared]: observedJobs() });
          await project.run(build);
          await using app = await project.serve(`exec ${start}`, SECRETS);
          const stream = await app.get("/admin/jobs/v1/events", TOKEN);
          expect(stream.status).toBe(200);
          const socket = await beginRequest(app);
          let hasEnded = false;
          void app.terminate(signal).then(() => (hasEnded = true));
          await app.prints("Stopped the worker");
          for (const again of SIGNALS) app.signal(again);
          // The server still answers the request that it has accepted.
          socket.write("{}");
          expect(String(await Promise.race([once(socket, "data"), once(socket, "close")]))).toContain(
            "400 Bad Request",
          );
          await until("the process has ended", () => hasEnded);
        },
      );
    }

    if (name === "NestJS") {
      test("as CommonJS", async () => {
        await project.write({ [shared]: observedJobs() });
        await project.run(
          `rm eddy.sqlite*; npm pkg set type=commonjs; ${build}; grep -q 'require("eddy/app")' dist/jobs.js`,
        );
        await expectServerWorks("SIGTERM");
      });
    }
  },
);
