/** Where Eddy is not installed, the commands of the manual and the templates ask no registry for its name. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { cp } from "node:fs/promises";
import { ROOT } from "../../hosts/inside/process.ts";
import { pageAt } from "../../support/pages.ts";
import { RunningCommand, scratch } from "../../surfaces/cli/process.ts";

setDefaultTimeout(300_000);

const asked = [];
const registry = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch(request) {
    asked.push(decodeURIComponent(new URL(request.url).pathname));
    return Response.json({}, { status: 404 });
  },
});
afterAll(() => registry.stop(true));

/** Returns the commands that ask for this package. */
async function asking(name, commands, folder) {
  const env = {
    PATH: `${ROOT}/node_modules/.bin:${process.env.PATH}`,
    npm_config_registry: registry.url.href,
    NPM_CONFIG_REGISTRY: registry.url.href,
    BUN_INSTALL_CACHE_DIR: folder.file(".bun"),
    DENO_NO_UPDATE_CHECK: "1",
  };
  const found = [];
  for (const line of commands) {
    await using command = new RunningCommand(["bash", "-c", line], { cwd: folder.path, env });
    expect((await command.ended()).code, line).not.toBe(0);
    if (asked.splice(0).includes(`/${name}`)) found.push(line);
  }
  return found;
}

const page = pageAt("docs/reference/installing.md");
const OF_MANUAL = [
  ...page.text.match(/(?<=\| `)[^`]*eddy(?=`)/g),
  ...page.blocks.at(-1).body.trim().split("\n"),
];
const SCRIPT = { "signup.ts": 'import "eddy/app";' };

test("the stub sees each tool's downloads", async () => {
  const name = "@eddy.invalid/none";
  await using folder = await scratch({ "main.ts": `import "${name}";` });
  const commands = [`npx --no ${name}`, `bunx ${name}`, `deno run npm:${name}`, "bun main.ts"];
  expect(await asking(name, commands, folder)).toEqual(commands);
});

test("outside any project", async () => {
  await using folder = await scratch(SCRIPT);
  expect(OF_MANUAL).toHaveLength(6);
  expect(await asking("eddy", OF_MANUAL, folder)).toEqual([]);
});

test.each(["bun", "deno", "node"])("in the template %s, before its install", async (template) => {
  await using folder = await scratch(SCRIPT);
  await cp(`${ROOT}/templates/${template}`, folder.path, { recursive: true });
  const own = (await Bun.file(folder.file("README.md")).text()).match(/^(bun|deno|npm) .+/gm);
  expect(own).toHaveLength(6);
  expect(await asking("eddy", [...own, ...OF_MANUAL], folder)).toEqual([]);
});
