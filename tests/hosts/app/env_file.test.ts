/** A script and the commands find the same broker, or the script is refused. */
import { afterEach, expect, test } from "bun:test";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { $ } from "bun";
import { queue } from "../../../runtimes/app/mod.ts";
import { pageAt } from "../../support/pages.ts";
import { cleanEnv, ROOT } from "../inside/process.ts";
import { scratchJobs } from "./scratch.ts";

afterEach(() => process.chdir(ROOT));
const scratch = scratchJobs();
const OTHER = "EDDY_BROKER=sqlite:other.sqlite\n";

async function runScript(command: string) {
  writeFileSync(`${scratch.folder}/.env`, OTHER);
  writeFileSync(
    `${scratch.folder}/signup.ts`,
    `import { createJobs, queue } from "${ROOT}/runtimes/app/mod.ts";
    const jobs = createJobs();
    await jobs.enqueue(queue("emails"), 1);
    await jobs.close();`,
  );
  writeFileSync(`${scratch.folder}/package.json`, '{ "type": "module" }');
  await $`ln -s ${ROOT}/node_modules .`.cwd(scratch.folder);
  const env = cleanEnv({ PATH: `${ROOT}/node_modules/.bin:${process.env.PATH}` });
  const output = await $`bash -c ${command} 2>&1`.cwd(scratch.folder).env(env).nothrow().text();
  return { output, files: readdirSync(scratch.folder).filter((name) => name.endsWith(".sqlite")) };
}

const tutorial = pageAt("docs/reference/installing.md").text;
test.each(["node", "bun", "deno"])("the tutorial's command for %s loads .env", async (runtime) => {
  const [command] = new RegExp(`^${runtime} .*signup.ts$`, "m").exec(tutorial)!;
  expect(await runScript(command)).toEqual({
    output: expect.not.stringContaining("not loaded"),
    files: ["other.sqlite"],
  });
});

test.each(["node", "deno run -A"])("%s without .env is refused", async (start) => {
  expect(await runScript(`${start} signup.ts`)).toEqual({
    output: expect.stringMatching(/.env sets EDDY_BROKER and was not loaded.+--env-file=.env/),
    files: [],
  });
});

/** Returns the error of an enqueue in a folder with these files. */
async function errorWith(files, { env = {}, broker } = {}) {
  process.chdir(scratch.folder);
  delete process.env.EDDY_BROKER;
  Object.assign(process.env, env);
  for (const [name, text] of Object.entries(files)) writeFileSync(name, text);
  const jobs = scratch.create({ broker });
  return await jobs.enqueue(queue("emails"), 1).then(
    () => undefined,
    ({ message }) => message,
  );
}

test.each([
  [".env sets EDDY_BROKER", { ".env": `A=1\r\nexport EDDY_BROKER = "postgres://me:secret@db/app"\r\n` }],
  [".env sets EDDY_BROKER", { ".env": `\ufeff${OTHER}` }],
  [".env.local sets EDDY_BROKER", { ".env": "EDDY_BROKER=", ".env.local": OTHER }],
  [".env sets UPSTASH_REDIS_REST_URL", { ".env": "EDDY_BROKER=\nUPSTASH_REDIS_REST_URL=https://secret" }],
])("the default file is refused without showing the URL: %s", async (why, files) => {
  const error = await errorWith(files);
  expect(error).toContain(why);
  expect(error).not.toMatch(/secret|other/);
});

test.each([
  ["no file", {}, {}],
  [
    "both files agree",
    { ".env": OTHER, ".env.local": OTHER },
    { env: { EDDY_BROKER: "sqlite:other.sqlite" } },
  ],
  ["other variables", { ".env": `# ${OTHER}TO_${OTHER}EDDY_BROKER_TOKEN=x\nEDDY_BROKER= # none\n` }, {}],
  ["the default broker", { ".env": "EDDY_BROKER='sqlite:eddy.sqlite'" }, {}],
  [".env.local unsets it", { ".env": OTHER, ".env.local": "EDDY_BROKER=" }, {}],
  ["the variable is set", { ".env": OTHER }, { env: { EDDY_BROKER: "sqlite:own.sqlite" } }],
  ["the variable is empty", { ".env": OTHER }, { env: { EDDY_BROKER: "" } }],
  ["the option is set", { ".env": OTHER }, { broker: "sqlite:own.sqlite" }],
])("no error if the commands agree: %s", async (_, files, options) => {
  expect(await errorWith(files, options)).toBeUndefined();
});

test("no error for a folder named .env", async () => {
  mkdirSync(`${scratch.folder}/.env`);
  expect(await errorWith({})).toBeUndefined();
});
