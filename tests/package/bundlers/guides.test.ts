// needs: postgres, redis, registry, release
/** Runs guides for Hono and Supabase from the packed file, also with Vite and wrangler. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { ROOT } from "../../hosts/inside/process.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { pageAt } from "../../support/pages.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { until } from "../../support/until.ts";
import { Workerd, type WorkerdOptions } from "../../support/workerd.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { ADA, ALL_FOUND, ALL_MISSING, jsonPost, OPTIONAL, Project, SLOW_MS, TRY_BROKERS } from "./project.ts";

setDefaultTimeout(SLOW_MS);
const project = new Project();
const EDDY_TOKEN = "secret";
const headers = { authorization: `Bearer ${EDDY_TOKEN}` };

beforeAll(async () => {
  await project.create();
  await project.writeGuide("frameworks", ["", "Hono"]);
  await project.write({
    "brokers.js": TRY_BROKERS,
    "server.js": `import app from "./app.ts";
      import { tryBrokers } from "./brokers.js";
      await app.request("/signup", ${JSON.stringify(jsonPost(ADA))});
      console.log(JSON.stringify(await tryBrokers()));`,
    "inline.config.js": "export default { ssr: { noExternal: true } };",
    "worker.js": `import app from "./app.ts";
      import { jobs } from "./jobs.ts";
      export { EddyQueue } from "./index.ts";
      app.get("/token/:id", async (c) =>
        c.text(await jobs.streamToken({ name: "emails" }, c.req.param("id"))));
      app.get("/stream", (c) => jobs.stream(c.req.raw));
      export default { fetch: app.fetch, scheduled: jobs.scheduled };`,
  });
  await project.run(`npm pkg set type=module; cp '${ROOT}/templates/workers/wrangler.jsonc' .`);
});
afterAll(() => project.remove());

async function expectViteBuilds(brokers: string[]) {
  for (const flags of ["", "--config inline.config.js"]) {
    const output = await project.run(`vite build --ssr server.js ${flags}; node dist/server.js`);
    expect(output).toContain(`Welcome, ${ADA.to}!`);
    expect(output).toContain(JSON.stringify(brokers));
  }
}

async function expectWorkerRuns(options: Partial<WorkerdOptions>) {
  expect(await project.run("wrangler deploy worker.js --dry-run --outdir bundle")).not.toContain("WARNING");
  let output = "";
  const workerd = await Workerd.start({
    ...options,
    entry: `${project.folder}/bundle/worker.js`,
    bindings: { ...options.bindings, EDDY_TOKEN },
    rules: { requests: 50, connections: 6 },
    output: (text) => {
      output += text;
    },
  });
  const text = async (path: string) => (await workerd.fetch(path)).text();
  try {
    await workerd.json("/signup", jsonPost(ADA));
    await until("the job has run", () => output.includes(`Welcome, ${ADA.to}!`));
    expect(await text("/admin/jobs")).toContain("./jobs/dashboard/main.js");
    const request = { method: "POST", body: '{"to":"bob@example.com"}', headers };
    const { id } = await workerd.json<{ id: string }>("/admin/jobs/v1/queues/emails/jobs", request);
    expect(await workerd.scheduled()).toBe("ok");
    await until("the cron or the object has run a job", () => output.includes("Welcome, bob@example.com!"));
    expect(await text(`/stream?token=${await text(`/token/${id}`)}`)).toContain("event: ");
    expect(output).not.toContain("error");
  } finally {
    await workerd.stop();
  }
}

describe("without the optional packages", () => {
  test("Hono 5 accepts the types of the guide, and of createApp", async () => {
    const mounted = pageAt("docs/reference/http-api.md").blocks.find(({ body }) =>
      body.includes("app.route("),
    );
    await project.write({ "mounted.ts": mounted?.body ?? "" });
    const flags =
      "--noEmit --strict --skipLibCheck --module nodenext --types node --allowImportingTsExtensions";
    expect(await project.run(`tsc ${flags} index.ts mounted.ts; bun mounted.ts`)).toBe("201\n");
  });

  test("Hono on Bun", async () => {
    await using app = await project.serve("exec bun app.ts", {
      EDDY_TOKEN,
      EDDY_BROKER: "sqlite:bun.sqlite",
    });
    await app.signUp("/signup", ADA);
    expect(await (await app.get("/admin/jobs/v1/queues", EDDY_TOKEN)).text()).toContain("emails");
  });

  test("Vite", () => expectViteBuilds(ALL_MISSING));
  test("wrangler, with a Durable Object", () => expectWorkerRuns({ objects: { EDDY_QUEUE: "EddyQueue" } }));
});

describe("with the optional packages", () => {
  const DENO = "DENO_SERVE_ADDRESS=tcp:127.0.0.1:$PORT exec deno run -A";
  let postgres: Awaited<ReturnType<typeof startPostgres>>;
  beforeAll(async () => {
    postgres = await startPostgres();
    await project.add(...OPTIONAL);
  });
  afterAll(() => postgres.stop());

  test("Vite", () => expectViteBuilds(ALL_FOUND));

  test("wrangler, with Redis", async () => {
    const redis = await startRedisOverHttp();
    const { url, token } = redis.gateway;
    await expectWorkerRuns({ bindings: { EDDY_BROKER: url, EDDY_BROKER_TOKEN: token } }).finally(() =>
      redis.stop(),
    );
  });

  test("Supabase", async () => {
    await using outside = await scratch();
    const [install, imports] = pageAt("docs/recipes/supabase.md").blocks;
    await project.writeGuide("supabase");
    await project.write({
      "supabase/functions/jobs/deno.json": imports?.body ?? "",
      "supabase/functions/jobs/host.js": `
        globalThis.EdgeRuntime = { waitUntil: (work) => work.then(() => console.log("Waited")) };
        await import("./index.ts");`,
    });
    const folder = outside.file("jobs");
    await project.run(`${install?.body} mv supabase/functions/jobs '${folder}'`);
    const NPM_CONFIG_REGISTRY = (await project.run("npm config --silent get registry")).trim();
    const env = { SUPABASE_DB_URL: postgres.url, CRON_SECRET: "secret", NPM_CONFIG_REGISTRY };
    await using app = await project.serve(`cd '${folder}'; ${DENO} host.js`, env);
    await app.signUp("/jobs");
    await app.prints("Waited");
    expect(await (await app.get("/jobs/cron", "secret")).json()).toMatchObject({ stopped: "empty" });
  });
});
