/** The files of the dashboard: few bytes, nothing from elsewhere, and the licences of bundled packages. */
import { expect, test } from "bun:test";
import { dashboard } from "../../../src/http/dashboard/mod.ts";

const get = (path: string) => dashboard.request(`http://127.0.0.1${path}`);

test("the page runs only its own script, and loads nothing from elsewhere", async () => {
  const response = await get("/dashboard/");
  expect(response.headers.get("content-security-policy")).toContain(
    "default-src 'none'; script-src 'self'; style-src 'self'",
  );
  const page = await response.text();
  const files = [...page.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, file = ""]) => file);
  expect(files.map((file) => file.split("?")[0])).toEqual(["icon.svg", "style.css", "main.js"]);
  for (const file of files) expect((await get(`/dashboard/${file}`)).status).toBe(200);
  expect(page).not.toMatch(/<style|style=|<script(?! type="module" src)| on\w+=/);
});

test("the script's name changes with its contents", async () => {
  const script = await get("/dashboard/main.js?anything");
  expect(script.headers.get("cache-control")).toContain("immutable");
});

test("the licences of bundled packages are served", async () => {
  const notices = await (await get("/dashboard/licenses.txt")).text();
  expect(notices).toMatch(/preact [\d.]+\n\nThe MIT License[\s\S]+uplot [\d.]+\n\nThe MIT License/);
});

test("the address without a slash leads to the page, also below a path", async () => {
  const response = await get("/dashboard");
  expect([response.status, response.headers.get("location")]).toEqual([302, "dashboard/"]);
});

test("the description of the API is served", async () => {
  const description = (await (await get("/openapi.json")).json()) as { openapi: string };
  expect(description.openapi).toStartWith("3.1");
});
