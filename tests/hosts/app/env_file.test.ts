/** A script and the commands find the same broker, or the script says that they do not. */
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
  const output = await $`bash -c ${command} 2>&1`.cwd(scratch.folder).env(env).text();
  return { output, files: readdirSync(scratch.folder).filter((name) => name.endsWith(".sqlite")) };
}

const tutorial = pageAt("docs/reference/installing.md").text;
test.each(["node", "bun", "deno"])("the tutorial's command for %s loads .env", async (runtime) => {
  const [command] = new RegExp(`^${runtime} .*signup.ts$`, "m").exec(tutorial)!;
  expect(await runScript(command)).toEqual({
    output: expect.not.stringContaining("although"),
    files: ["other.sqlite"],
  });
});

test.each(["node", "deno run -A"])("%s without .env keeps the default broker, and warns", async (start) => {
  expect(await runScript(`${start} signup.ts`)).toEqual({
    output: expect.stringMatching(/although .env sets EDDY_BROKER.+--env-file=.env"/),
    files: ["eddy.sqlite"],
  });
});

/** Returns the warnings of two enqueues in a folder with these files. */
async function warningsWith(files, { env = {}, broker } = {}) {
  process.chdir(scratch.folder);
  delete process.env.EDDY_BROKER;
  Object.assign(process.env, env);
  for (const [name, text] of Object.entries(files)) writeFileSync(name, text);
  const lines: string[] = [];
  const emails = queue("emails").handle(() => {});
  const jobs = scratch.create({ broker, queues: [emails], log: (_, message) => void lines.push(message) });
  for (const body of [1, 2]) await jobs.enqueue(emails, body);
  return lines;
}

test.each([
  [".env sets EDDY_BROKER", { ".env": `A=1\r\nexport EDDY_BROKER = "postgres://me:secret@db/app"\r\n` }],
  [".env sets EDDY_BROKER", { ".env": Buffer.from(`\ufeff${OTHER}`, "utf16le") }],
  [".env.local sets EDDY_BROKER", { ".env": "EDDY_BROKER=", ".env.local": OTHER }],
  [".env sets UPSTASH_REDIS_REST_URL", { ".env": "EDDY_BROKER=\nUPSTASH_REDIS_REST_URL=https://secret" }],
])("the option log gets one warning without the URL: %s", async (why, files) => {
  const lines = await warningsWith(files);
  expect(lines).toEqual([expect.stringContaining(why)]);
  expect(lines[0]).not.toMatch(/secret|other/);
});

test("a script that has loaded only .env hears that .env.local names another broker", async () => {
  const files = { ".env": OTHER, ".env.local": "EDDY_BROKER=sqlite:local.sqlite" };
  const lines = await warningsWith(files, { env: { EDDY_BROKER: "sqlite:other.sqlite" } });
  expect(lines).toEqual([
    expect.stringMatching(/although .env.local sets EDDY_BROKER.+--env-file=.env.local$/),
  ]);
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
])("no warning if the commands agree: %s", async (_, files, options) => {
  expect(await warningsWith(files, options)).toEqual([]);
});

test("no warning for a folder named .env", async () => {
  mkdirSync(`${scratch.folder}/.env`);
  expect(await warningsWith({})).toEqual([]);
});
