// needs: registry, release
// tests/hosts/process/process.test.ts has its short form.
/** A bundled app on Bun first imports its jobs inside a request, so Eddy is loaded in a tenant's context. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { OLDEST_VERSIONS } from "../../../runtimes/platform/process/inspect.ts";
import { Project, SLOW_MS } from "./project.ts";

setDefaultTimeout(SLOW_MS);

const SEEN = ["north sees undefined", "south sees undefined"];
const BUNS = { oldest: "oldest/node_modules/.bin/bun", current: process.execPath };
const project = new Project();

beforeAll(async () => {
  await project.create();
  await project.write({
    "oldest/package.json": '{ "allowScripts": { "bun": true } }',
    "tenant.js": `import { AsyncLocalStorage } from "node:async_hooks";
      export const tenant = new AsyncLocalStorage();`,
    "jobs.js": `import { createJobs, queue } from "eddy/app";
      import { tenant } from "./tenant.js";
      export const seen = [];
      export const looks = queue("looks").handle(({ body }) => void seen.push(body + " sees " + tenant.getStore()));
      export const jobs = createJobs({ queues: [looks], broker: "memory:" });`,
    "requests.js": `import { tenant } from "./tenant.js";
      const request = (name) => tenant.run(name, async () => {
        const { jobs, looks, seen } = await import("./jobs.js");
        await jobs.enqueue(looks, name);
        await jobs.drain();
        return seen;
      });
      export const requests = () => request("north").then(() => request("south"));`,
    "main.js": `import { requests } from "./requests.js";
      requests().then((seen) => console.log(JSON.stringify(seen)));`,
    "vite.config.mjs": `export default {
      ssr: { noExternal: true },
      build: { rolldownOptions: { output: { codeSplitting: false } } },
    };`,
    "next.config.mjs": 'export default { output: "standalone" };',
    "app/route.js": `import { requests } from "../requests.js";
      export const GET = async () => Response.json(await requests());`,
  });
  await project.run(`npm pkg set type=module; cd oldest; npm install bun@${OLDEST_VERSIONS.Bun}`);
});
afterAll(() => project.remove());

describe.each(Object.entries(BUNS))("the %s Bun", (_, bun) => {
  test.each([
    "$BUN build main.js --target=bun --outdir=dist",
    // Bun 1.3.0 leaves `import.meta` in CommonJS, and then cannot load its own output.
    "$BUN build main.js --target=bun --minify --bytecode --define import.meta.url=__filename --outdir=dist",
    "$BUN build main.js --compile --outfile=dist/main",
    "esbuild main.js --bundle --platform=node --format=esm --outdir=dist",
    "vite build --ssr main.js",
  ])("%s", async (build) => {
    expect(await project.run(`rm -rf dist; ${build}`, { BUN: bun })).not.toMatch(/warn/i);
    const start = build.includes("--compile") ? "dist/main" : `${bun} dist/main.js`;
    expect(await project.run(start)).toBe(`${JSON.stringify(SEEN)}\n`);
  });
});

describe.each(["turbopack", "webpack"])("Next.js with %s", (bundler) => {
  beforeAll(async () => {
    expect(await project.run(`next build --${bundler}`)).not.toMatch(/warning|not found/i);
  });

  test.each(Object.entries(BUNS))("the %s Bun", async (_, bun) => {
    await using app = await project.serve(`exec ${bun} .next/standalone/server.js`);
    expect(await (await app.get("/")).text(), app.output()).toBe(JSON.stringify(SEEN));
    await app.terminate();
    expect(app.output()).not.toContain("Cannot empty");
  });
});
