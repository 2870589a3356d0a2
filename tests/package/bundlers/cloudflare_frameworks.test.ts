// needs: nats, redis, registry, release
/** Installs each framework of the Cloudflare guide, builds its files once, and runs them on both brokers. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync } from "node:fs";
import { appendFile } from "node:fs/promises";
import { join } from "node:path";
import manifest from "../../../package.json" with { type: "json" };
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { pageAt } from "../../support/pages.ts";
import { jsonPost, Project, SLOW_MS } from "./project.ts";

setDefaultTimeout(SLOW_MS);

const GUIDE = "cloudflare-frameworks";
const SHARED = [
  ...(["@upstash/redis", "nats.ws", "wrangler"] as const).map(
    (name) => `${name}@${manifest.devDependencies[name]}`,
  ),
  "typescript@6.0.3",
  "@types/node@26.6.13",
];
const tsconfig = (options: object, more = {}) =>
  JSON.stringify({ compilerOptions: { strict: true, skipLibCheck: true, ...options }, ...more });

/** `files` and `setUp` stand for the framework's own template. Next.js checks the types in its build. */
const FRAMEWORKS = {
  SvelteKit: {
    packages: [
      "@sveltejs/adapter-cloudflare@8.0.4",
      "@sveltejs/kit@3.7.0",
      "@sveltejs/vite-plugin-svelte@7.4.0",
      "svelte@5.63.0",
      "vite@8.4.6",
    ],
    files: {
      "src/app.html": "<html><head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body></html>",
      "src/routes/+page.js": "export const prerender = true;",
      "src/routes/+page.svelte": "Home",
      "tsconfig.json": tsconfig(
        { types: ["$app/types", "node"], allowJs: true, checkJs: false },
        { extends: "$app/tsconfig", include: ["src", "*.ts"] },
      ),
    },
    setUp: "npm pkg set 'imports.#lib/*=./src/lib/*'",
    checkTypes: "tsc",
    dev: "vite dev --host $HOST --port $PORT",
  },
  Astro: {
    packages: ["@astrojs/cloudflare@14.4.4", "astro@7.5.3"],
    files: {
      "src/pages/index.astro": "Home",
      "tsconfig.json": tsconfig({}, { extends: "astro/tsconfigs/strict", include: ["src", "*.ts"] }),
    },
    checkTypes: "tsc",
    // The flag keeps the server in the foreground.
    dev: "astro dev --ignore-lock --host $HOST --port $PORT",
  },
  OpenNext: {
    packages: [
      "@opennextjs/cloudflare@1.20.18",
      "@types/react@19.3.4",
      // This OpenNext fails every request on Next.js 16.5.
      "next@16.4.6",
      "react@19.3.1",
      "react-dom@19.3.1",
    ],
    files: {
      // Next.js would otherwise look for its own upgrades.
      "next.config.mjs": "export default { experimental: { agentUpgrade: false } };",
      "open-next.config.ts": `import { defineCloudflareConfig } from "@opennextjs/cloudflare";
        export default defineCloudflareConfig();`,
      "src/app/route.ts": 'export const GET = () => new Response("Home");',
      "tsconfig.json": tsconfig({
        module: "esnext",
        moduleResolution: "bundler",
        paths: { "@/*": ["./src/*"] },
      }),
    },
    setUp: "npm pkg set scripts.build='next build'",
    dev: "next dev --hostname $HOST --port $PORT",
  },
};

/** Each starts an empty broker, and returns its variables. */
const BROKERS = {
  async "Redis over HTTP"() {
    const { gateway, stop } = await startRedisOverHttp({ persist: true });
    return {
      env: { EDDY_BROKER: gateway.url, EDDY_BROKER_TOKEN: gateway.token },
      [Symbol.asyncDispose]: stop,
    };
  },
  async "NATS over WebSocket"() {
    const nats = await startNats({ config: 'authorization { token: "secret" }' });
    const env = { EDDY_BROKER: nats.url, EDDY_BROKER_TOKEN: "secret" };
    return { env, [Symbol.asyncDispose]: () => nats.stop() };
  },
};

/** Added to the page's entry. Without a poke, a request or a cron would run the jobs in place. */
const LOG_POKES = `
const { eddyPoke } = EddyQueue.prototype as unknown as { eddyPoke(): unknown };
Object.assign(EddyQueue.prototype, {
  eddyPoke(...args: []) {
    console.log("Poked");
    return eddyPoke.apply(this, args);
  },
});`;

const dotEnv = (env: object) =>
  Object.entries(env)
    .map((entry) => entry.join("="))
    .join("\n");
const countOf = (part: string, text: string) => text.split(part).length - 1;

describe.each(Object.entries(FRAMEWORKS))("%s", (name, framework) => {
  const project = new Project();
  const sections = ["", name];
  const blocksIn = (language: string) =>
    pageAt(`docs/recipes/${GUIDE}.md`)
      .blocks.filter((block) => block.language === language && sections.includes(block.section))
      .map(({ body }) => body);
  const [build = "", deploy = ""] = blocksIn("console").join("").split("\n");
  const entry = /wrangler deploy(.*)/.exec(deploy)?.[1] ?? "";

  beforeAll(async () => {
    await project.create([...SHARED, ...framework.packages]);
    await project.writeGuide(GUIDE, sections);
    const settings = Object.assign({ name: "app" }, ...blocksIn("json").map((body) => JSON.parse(body)));
    await project.write({ ...framework.files, "wrangler.jsonc": JSON.stringify(settings) });
    await appendFile(join(project.folder, "entry.ts"), LOG_POKES);
    if ("setUp" in framework) await project.run(framework.setUp);
    await project.run(build);
    if ("checkTypes" in framework) await project.run(framework.checkTypes);
  }, SLOW_MS);
  afterAll(() => project.remove(), SLOW_MS);

  test("the upload has one copy of Eddy, the one for Workers", async () => {
    await project.run(`wrangler deploy ${entry} --dry-run --outdir upload`);
    const code = await project.run("find upload -name '*js' -exec cat {} +");
    // The first text is in every build of createJobs for Workers, and the second in that for Node.
    expect(countOf("A Worker cannot run a long-lived worker", code)).toBe(1);
    expect(countOf("eddy.connections", code)).toBe(0);
  });

  test.each(Object.entries(BROKERS))(
    "%s: the cron runs another producer's job, and the route's starts at once",
    async (_, start) => {
      await using broker = await start();
      await project.write({ ".dev.vars": dotEnv(broker.env) });
      await using app = await project.serve(
        `wrangler dev ${entry} --ip $HOST --port $PORT --inspector-port 0 --persist-to state-$PORT`,
      );
      expect(await (await app.get("/")).text(), app.output()).toContain("Home");

      const pokes = () => countOf("Poked", app.output());

      // This comes first, because a drain that still runs would also find the job.
      await project.run(`eddy enqueue greetings '"Grace"'`, broker.env);
      expect(app.output()).not.toMatch(/Poked|Grace/);
      expect((await app.get("/cdn-cgi/local/scheduled")).status).toBe(200);
      await app.prints("Welcome, Grace!");
      expect(pokes()).toBe(1);

      // Wrangler fires no cron by itself. SvelteKit refuses a POST without a type from another program.
      expect((await fetch(`${app.url}/signup`, jsonPost("Ada"))).status, app.output()).toBe(202);
      await app.prints("Welcome, Ada!");
      await app.waitFor("the route has poked the object", () => pokes() > 1);

      await app.waitFor("the broker has no job left", async () => {
        const [counts] = JSON.parse(await project.run("eddy stats greetings --json", broker.env));
        return counts.ready + counts.delayed + counts.held + counts.dead === 0;
      });
      expect(app.output().match(/Welcome, \w+/g)).toEqual(["Welcome, Grace", "Welcome, Ada"]);
      expect(app.output()).not.toMatch(/ERROR|"level":"(warn|error)"/);
    },
  );

  test("the development server runs a job, on the broker of its variables", async () => {
    await using broker = await BROKERS["NATS over WebSocket"]();
    await project.write({ [name === "OpenNext" ? ".env.local" : ".dev.vars"]: dotEnv(broker.env) });
    await using app = await project.serve(framework.dev);
    await app.signUp("/signup");
    expect(readdirSync(project.folder)).not.toContain("eddy.sqlite");
  });
});
