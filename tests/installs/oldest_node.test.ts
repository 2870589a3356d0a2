// needs: registry
/** The oldest Node that Eddy supports has an `AsyncLocalStorage` that no flag of a later one imitates fully. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import { scratch } from "../cli/process.ts";
import { sh } from "./oldest.ts";

setDefaultTimeout(300_000);

const folder = await scratch({ "package.json": "{}" });
afterAll(() => folder[Symbol.asyncDispose]());
beforeAll(() => sh(`npm install node@${manifest.engines.node.replace(">=", "")}`, folder.path));

test.each([
  ["no job sees another tenant", "tenants_main.ts drain", { ended: 1_000, wrong: [] }],
  [
    "a store that `context` enters reaches neither handlers nor the app",
    "entering_main.ts",
    [null, null, null],
  ],
])("%s", async (_, program, expected) => {
  const path = join(import.meta.dir, "../process", program);
  expect(JSON.parse(await sh(`node_modules/node/bin/node --no-warnings ${path}`, folder.path))).toEqual(
    expected,
  );
});
