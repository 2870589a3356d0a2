// needs: browser, postgres, registry, release
/** Builds the app of the Next.js guide for production, and uses its standalone output. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { openPage, startBrowser } from "../../support/browser.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import {
  ADA,
  ALL_FOUND,
  ALL_MISSING,
  INVALID_BODIES,
  jsonPost,
  OPTIONAL,
  Project,
  SLOW_MS,
  TRY_BROKERS,
} from "./project.ts";

const BUNDLERS = ["turbopack", "webpack"];
const project = new Project();

beforeAll(async () => {
  await project.create();
  await project.writeGuide("nextjs");
  await project.write({
    "next.config.mjs": 'export default { output: "standalone" };',
    "tsconfig.json": JSON.stringify({
      compilerOptions: {
        strict: true,
        module: "esnext",
        moduleResolution: "bundler",
        paths: { "@/*": ["./*"] },
      },
    }),
    "lib/auth.ts": `import { cookies } from "next/headers";
      export const isAdmin = async () => (await cookies()).get("session")?.value === "admin";`,
    "app/login/route.ts": `const form = '<form method="post"><button>Log in</button></form>';
      export const GET = () => new Response(form, { headers: { "content-type": "text/html" } });
      const headers = { location: "/admin/jobs", "set-cookie": "session=admin" };
      export const POST = () => new Response(null, { status: 303, headers });`,
    "lib/brokers.js": TRY_BROKERS,
    "app/brokers/route.js": `import { tryBrokers } from "@/lib/brokers";
      export const GET = async () => Response.json(await tryBrokers());`,
  });
}, SLOW_MS);
afterAll(() => project.remove(), SLOW_MS);

/** Builds the app, and runs it where the project's packages cannot be found. */
async function deploy(bundler: string, target: string, env = {}) {
  expect(await project.run(`next build --${bundler}`)).not.toMatch(/warning|not found/i);
  expect(readdirSync(project.folder)).not.toContain("eddy.sqlite");
  await project.run(`mv .next/standalone '${target}'`);
  return project.serve(`exec node '${target}/server.js'`, { CRON_SECRET: "secret", ...env });
}

test.each(BUNDLERS)(
  "%s: runs a job, and shows the dashboard behind the app's login",
  async (bundler) => {
    await using target = await scratch();
    await using app = await deploy(bundler, target.file("app"), {
      EDDY_BROKER: `sqlite:${target.file("jobs.sqlite")}`,
    });
    await app.signUp("/api/signup", ADA);
    for (const body of INVALID_BODIES)
      expect((await fetch(`${app.url}/api/signup`, jsonPost(body))).status).toBe(400);
    expect(await (await app.get("/brokers")).json()).toEqual(ALL_MISSING);
    expect((await app.get("/api/cron")).status).toBe(401);

    await using browser = await startBrowser();
    const { page, faults } = await openPage(browser, `${app.url}/admin/jobs`);
    expect(page.url()).toBe(`${app.url}/login`);
    await page.locator("button").click();
    await (await page.waitForSelector("table a::-p-text(emails)"))?.press("Enter");
    expect(new URL(page.url()).pathname).toBe("/admin/jobs");
    await page.locator("xpath/.//button[normalize-space(.)='Pause']").click();
    await page.locator("dialog button[type=submit]").click();
    await page.waitForSelector("xpath/.//button[normalize-space(.)='Resume']");
    expect(faults).toEqual([]);
  },
  SLOW_MS,
);

describe("with the optional packages", () => {
  beforeAll(async () => {
    await project.add(...OPTIONAL);
  }, SLOW_MS);

  test.each(BUNDLERS)(
    "%s: has them in its output, and runs a job on Postgres",
    async (bundler) => {
      const postgres = await startPostgres();
      try {
        await using target = await scratch();
        await using app = await deploy(bundler, target.file("app"), { EDDY_BROKER: postgres.url });
        await app.signUp("/api/signup", ADA);
        expect(await (await app.get("/brokers")).json()).toEqual(ALL_FOUND);
        expect(await (await app.get("/api/cron", "secret")).json()).toMatchObject({ stopped: "empty" });
      } finally {
        await postgres.stop();
      }
    },
    SLOW_MS,
  );
});
