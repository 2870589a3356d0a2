// needs: registry, release
/** Runs the template `workers` from the packed file, under Cloudflare's Vite plugin. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { ROOT } from "../../hosts/inside/process.ts";
import { Project, SLOW_MS } from "./project.ts";

setDefaultTimeout(SLOW_MS);
const project = new Project();
/** The plugin would otherwise ask Cloudflare for the data of `request.cf`. */
const OFFLINE = { CLOUDFLARE_CF_FETCH_ENABLED: "false" };

beforeAll(async () => {
  await project.create();
  await project.run("npm install --ignore-scripts --prefer-offline @cloudflare/vite-plugin@1.72.0");
  await project.run(
    `npm pkg set type=module; cp '${ROOT}'/templates/workers/{index.ts,worker.ts,wrangler.jsonc} .`,
  );
  await project.write({
    ".dev.vars": "EDDY_TOKEN=secret",
    "vite.config.js": `import { cloudflare } from "@cloudflare/vite-plugin";
      export default { plugins: [cloudflare({ inspectorPort: false })] };`,
  });
});
afterAll(() => project.remove());

test.each(["dev", "preview"])("vite %s runs a job and serves the dashboard", async (mode) => {
  if (mode === "preview") await project.run("vite build", OFFLINE);
  await using server = await project.serve(`vite ${mode} --host 127.0.0.1 --port $PORT`, OFFLINE);
  expect(await (await server.get("/hello")).json()).toHaveProperty("id");
  await server.prints("Hello, Ada!");
  expect(await (await server.get("/")).text()).toContain("dashboard/main.js");
  for (const [path, type] of [
    ["/dashboard/main.js", "javascript"],
    ["/dashboard/style.css", "css"],
    ["/dashboard/icon.svg", "svg"],
    ["/openapi.json", "json"],
    ["/v1/queues", "json"],
  ] as const) {
    const { status, headers } = await server.get(path, "secret");
    expect([path, status, headers.get("content-type")]).toEqual([path, 200, expect.stringContaining(type)]);
  }
});
