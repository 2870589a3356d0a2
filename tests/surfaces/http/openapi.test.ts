/** Tests that the description of the HTTP API is complete, valid and up to date. */
import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { Validator } from "@seriousme/openapi-schema-validator";
import { openApi } from "../../../tools/openapi/document.ts";
import { ERRORS } from "../../../tools/openapi/errors.ts";
import { OPERATIONS } from "../../../tools/openapi/operations.ts";
import { ask, openApp } from "./fixture.ts";

const ROOT = resolve(import.meta.dir, "../../..");

/** For a time in milliseconds, the app suggests the duration that stands for it. */
const asSuggested = (name: string) => (name === "maxMs" ? "maxTime" : name.replace(/(?<!In)Ms$|-ms$/, ""));

test("every route of the app is described in tools/openapi/operations.ts, and nothing else", () => {
  const routes = openApp()
    .routes.filter(({ method }) => method !== "ALL")
    .map(({ method, path }) => `${method} ${path.replace(/:(\w+)(\{[^}]*\})?/g, "{$1}")}`);
  expect(Object.keys(OPERATIONS).sort()).toEqual(routes.sort());
});

test("the app knows the parameters, headers and options that are described, and no others", async () => {
  const app = openApp();
  for (const [path, methods] of Object.entries(openApi().paths)) {
    if (!path.startsWith("/v1/")) continue;
    for (const [method, { parameters, requestBody }] of Object.entries(methods)) {
      const url = path.replace("{queue}", "emails").replace("{state}", "dead");
      /** Returns the names that the app suggests instead of an unknown one. */
      const known = async (query: string, headers: Record<string, string>, body?: string) => {
        const init = { method: method.toUpperCase(), headers, ...(body && { body }) };
        const { status, json } = await ask(app, `${url}${query}`, init);
        expect([path, status, json.code]).toEqual([path, 400, "invalid-option"]);
        return /Use one of (.+)/.exec(String(json.error))?.[1]?.split(", ") ?? [];
      };
      const named = (place: string) =>
        parameters.filter((one) => one.in === place).map(({ name }) => asSuggested(name));
      expect(await known("?nonsense=1", {})).toEqual(named("query"));
      if (named("header").length > 0)
        expect(await known("", { "eddy-nonsense": "1" })).toEqual(named("header"));
      const options = requestBody?.content["application/json"]?.schema?.properties;
      if (options !== undefined)
        expect(await known("", {}, '{"nonsense":1}')).toEqual(Object.keys(options).map(asSuggested));
    }
  }
});

test("the document is valid OpenAPI 3.1", async () => {
  expect(await new Validator().validate({ ...openApi() })).toEqual({ valid: true });
});

test("the package exports this document. If it is outdated, run npm run build", () => {
  const written = JSON.parse(readFileSync(Bun.resolveSync("eddy/openapi.json", ROOT), "utf8"));
  expect(written).toEqual(openApi());
});

test("every error code in the source is in tools/openapi/errors.ts, with its status", () => {
  const files = readdirSync(join(ROOT, "src/http"), { recursive: true })
    .filter((name) => name.endsWith(".ts") && !/^(clients|dashboard)/.test(name))
    .map((name) => `src/http/${name}`);
  files.push("runtimes/cloudflare/http_api.ts", "runtimes/cli/commands/worker.ts");
  const source = files.map((file) => readFileSync(join(ROOT, file), "utf8")).join("\n");
  const listed = Object.entries(ERRORS).map(([code, [status]]) => `${status} ${code}`);
  const refused = [...source.matchAll(/new Refusal\(\s*(\d{3}),\s*"([a-z-]+)"/g)].map(
    ([, status, code]) => `${status} ${code}`,
  );
  expect(refused.length).toBeGreaterThan(20);
  expect(refused.filter((one) => !listed.includes(one))).toEqual([]);
  const others = [...source.matchAll(/\bcode: "([a-z-]+)"/g)].map(([, code = ""]) => code);
  expect(others.filter((code) => !(code in ERRORS))).toEqual([]);
});
