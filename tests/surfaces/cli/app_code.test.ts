/** On Node, commands load code that was written for a bundler. */
import { expect, test } from "bun:test";
import { symlink } from "node:fs/promises";
import { resolve } from "node:path";
import { RunningCommand, START, scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const ROOT = resolve(import.meta.dir, "../../..");

const APP = {
  "node_modules/.keep": "",
  "base.json": '{ "compilerOptions": { "jsx": "preserve", "jsxImportSource": "hono/jsx" } }',
  "tsconfig.json": `{ // A comment
    "extends": "./base.json", "compilerOptions": { "paths": { "@/*": ["./src/*"] }, } }`,
  "src/plan.ts": "export enum Plan { Free, Pro }\nexport const same = <T>(value: T) => <T>value;",
  "src/user/index.ts": "export class User { constructor(public name: string) {} }\nexport type Id = string;",
  "src/welcome.tsx": "export const welcome = (name: string) => <b>Hello {name}</b>;",
  "src/late.ts": 'export const mailer = async () => (await import("./mailer")).name;',
  "src/mailer.ts": 'export const name = "mailer";',
  "src/db.ts": 'export let db;\nexport const connect = () => (db = "open");',
  "src/slow.ts":
    'await import("./mailer");\nawait new Promise((done) => setTimeout(done));\nexport const n = 1;',
  "src/uses_slow.ts": 'import { n } from "./slow";\nexport const m = n + 1;',
  "src/broken.ts": 'throw new Error("No key");\nexport {};',
  "src/old.cjs": 'Object.assign(module.exports, { name: "old" });',
  "src/prices.json": '{ "pro": 9 }',
};

async function run(imports: string, value: string, manifest: object = { type: "module" }) {
  await using folder = await scratch({
    ...APP,
    "package.json": JSON.stringify(manifest),
    "worker.ts": `import { createJobs, queue } from "eddy/app";
      ${imports}
      await 0;
      const queues = [queue("q").handle(async () => console.log(\`\${${value}}\`))];
      export const jobs = createJobs({ queues });`,
  });
  await symlink(ROOT, folder.file("node_modules/eddy"));
  await symlink(`${ROOT}/node_modules/hono`, folder.file("node_modules/hono"));
  await eddy(["enqueue", "q", "1", "--any-queue"], { cwd: folder.path });
  await using command = new RunningCommand([...START.node, "drain"], { cwd: folder.path });
  const { code, out, err } = await command.ended();
  expect([code, err]).toEqual([0, expect.stringMatching(/^.* acked=1\n$/)]);
  return out.split("\n")[0];
}

test.each([
  ["a path alias", 'import { Plan, same } from "@/plan";', "same(Plan.Pro)", "1"],
  ["an enum", 'import { Plan } from "./src/plan.ts";', "Plan[0]", "Free"],
  [".js for .ts", 'import { Plan } from "./src/plan.js";', "Plan[1]", "Pro"],
  ["a folder and a type", 'import { Id, User } from "./src/user";', 'new User("Ada" as Id).name', "Ada"],
  [".tsx", 'import { welcome } from "./src/welcome.tsx";', 'welcome("Ada")', "<b>Hello Ada</b>"],
  ["JSON", 'import prices from "./src/prices.json";', "prices.pro", "9"],
  ["an import in a handler", "", '(await import("@/welcome")).welcome("Bo")', "<b>Hello Bo</b>"],
  [
    "an import in a handler's own file",
    'import { mailer } from "./src/late.ts";',
    "await mailer()",
    "mailer",
  ],
  ["an export that changes", 'import { connect, db } from "./src/db.ts";', "(db || connect(), db)", "open"],
  [
    "imports at the same time",
    'const all = () => Promise.all([import("./src/slow"), import("./src/slow.ts"), import("./src/uses_slow")]);',
    "(await all()).map(({ n, m }) => n ?? m)",
    "1,1,2",
  ],
  [
    "an import that has failed before",
    'const load = () => import("./src/broken").catch(({ message }) => message);',
    "[await load(), await load()]",
    "No key,No key",
  ],
  ["a CommonJS name that Node does not find", 'import { name } from "./src/old.cjs";', "name", "old"],
  ["eddy/workers", 'import * as workers from "eddy/workers";', "workers.createJobs === createJobs", "true"],
  ["import.meta.main", "", "import.meta.main", "false"],
  ["all of import.meta", "const { url } = import.meta;", 'url.split("/").pop()', "worker.ts"],
])("%s", async (_, imports, value, printed) => {
  expect(await run(imports, value)).toBe(printed);
});

test.each([{}, { type: "commonjs" }])("with the package.json %j", async (manifest) => {
  expect(await run('import { Plan } from "@/plan";', "Plan.Pro", manifest)).toBe("1");
});
