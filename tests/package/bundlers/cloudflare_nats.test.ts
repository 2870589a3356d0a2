// needs: registry, nats, release
/** One line of the bundler's configuration takes an unchanged Worker from the packed file to NATS. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { startNats } from "../../support/nats_server.ts";
import { Project, SLOW_MS } from "./project.ts";

setDefaultTimeout(SLOW_MS);
const project = new Project();
const nats = await startNats({ config: 'authorization { user: "ada", password: "nats-password" }' });
/** The tools would otherwise ask Cloudflare for the data of `request.cf`. */
const OFFLINE = { CLOUDFLARE_CF_FETCH_ENABLED: "false" };
const WRANGLER = "wrangler dev --ip 127.0.0.1 --port $PORT --inspector-port 0";
const WRANGLER_LINE = 'alias = { "eddy/app" = "eddy/workers/nats" }';
const VITE_LINE = 'resolve: { alias: { "eddy/app": "eddy/workers/nats" } }';
const CONFIG = `name = "app"\nmain = "index.ts"\ncompatibility_date = "2026-04-01"\n`;
const WITH_FLAG = `${CONFIG}compatibility_flags = ["nodejs_compat"]\n`;

beforeAll(async () => {
  await project.create();
  await project.run("npm install --ignore-scripts --prefer-offline @cloudflare/vite-plugin@1.72.0");
  await project.run("npm pkg set type=module");
  await project.write({
    ".dev.vars": `EDDY_TOKEN=secret\nEDDY_BROKER=${nats.url}\nEDDY_NATS_USER=ada\nEDDY_NATS_PASSWORD=nats-password`,
    "index.ts": `import { createJobs, queue } from "eddy/app";
      const welcome = queue("welcome").handle((job) => console.log(\`Welcome, \${job.body}!\`));
      const jobs = createJobs({ queues: [welcome] });
      const dashboard = jobs.dashboard();
      export default {
        scheduled: jobs.scheduled,
        async fetch(request) {
          if (!request.url.endsWith("/signup")) return dashboard(request);
          const job = await jobs.enqueue(welcome, await request.text());
          jobs.drainInBackground();
          return Response.json(job);
        },
      };`,
  });
});
afterAll(async () => {
  await project.remove();
  await nats.stop();
});

async function expectWorks(command: string): Promise<void> {
  await using server = await project.serve(command, OFFLINE);
  await server.signUp("/signup");
  expect(await (await server.get("/")).text()).toContain("dashboard/main.js");
  const report = await project.run(`eddy doctor --url ${server.url}`, { EDDY_TOKEN: "secret" });
  expect(report).toContain("nats");
}

test("without the line, the Worker builds without nats.ws, and the error has the line", async () => {
  await project.write({ "wrangler.toml": CONFIG });
  await using server = await project.serve(WRANGLER, OFFLINE);
  const { error } = await (await server.get("/v1/queues", "secret")).json();
  expect(error).toContain(WRANGLER_LINE);
  expect(error).toContain(VITE_LINE);
});

test("wrangler", async () => {
  await project.add("nats.ws");
  await project.write({ "wrangler.toml": `${WRANGLER_LINE}\n${WITH_FLAG}` });
  await expectWorks(WRANGLER);
});

test.each(["dev", "preview"])("vite %s", async (mode) => {
  await project.write({
    "wrangler.toml": WITH_FLAG,
    "vite.config.js": `import { cloudflare } from "@cloudflare/vite-plugin";
      export default { plugins: [cloudflare({ inspectorPort: false })], ${VITE_LINE} };`,
  });
  if (mode === "preview") await project.run("vite build", OFFLINE);
  await expectWorks(`vite ${mode} --host 127.0.0.1 --port $PORT`);
});
