// needs: registry, history, release
/** Runs each install command of the manual on a copy of the working tree, and uses the result. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { cp, symlink } from "node:fs/promises";
import { $ } from "bun";
import { agentsFile } from "../../../runtimes/cli/init/agents_file.ts";
import { VERSION } from "../../../runtimes/cli/version.ts";
import { cleanEnv, ROOT } from "../../hosts/inside/process.ts";
import { scratch } from "../../surfaces/cli/process.ts";

const LIMIT_MS = 600_000;
const PACKED = `eddy-${VERSION}.tgz`;
const env = cleanEnv({
  PATH: `${import.meta.dir}/node_modules/.bin:${ROOT}/node_modules/.bin:${process.env.PATH}`,
  npm_config_prefer_offline: "true",
  npm_config_audit: "false",
  npm_config_update_notifier: "false",
  pnpm_config_update_notifier: "false",
  CHECKPOINT_DISABLE: "1",
  DO_NOT_TRACK: "1",
});

const page = await Bun.file(`${ROOT}/docs/reference/installing.md`).text();
const commands = page.match(/(?<=\| `)\w+ (?:install|add) [^`]+/g) ?? [];
const repository = await scratch();
let gitUrl: string;

async function sh(command: string, cwd: string): Promise<string> {
  const { exitCode, stdout } = await $`bash -c ${`exec 2>&1; ${command}`}`
    .cwd(cwd)
    .env(env)
    .quiet()
    .nothrow();
  expect(exitCode, `${command}\n${stdout}`).toBe(0);
  return String(stdout).trim();
}

beforeAll(async () => {
  await sh("npm ci", import.meta.dir);
  for (const path of (await sh("git ls-files --cached --others --exclude-standard", ROOT)).split("\n")) {
    if (await Bun.file(`${ROOT}/${path}`).exists()) await cp(`${ROOT}/${path}`, repository.file(path));
  }
  await sh("git init && git add . && git -c user.name=test -c user.email= commit -m test", repository.path);
  gitUrl = `git+file://${repository.path}#${await sh("git rev-parse HEAD", repository.path)}`;
  await symlink(`${ROOT}/node_modules`, repository.file("node_modules"));
  await sh("npm pack", repository.path);
}, LIMIT_MS);
afterAll(() => repository[Symbol.asyncDispose]());

test("the page has two commands for each package manager", () => {
  expect(commands).toHaveLength(6);
});

test(
  "a project's `npm ci` builds Eddy from git",
  async () => {
    await using project = await scratch();
    await Bun.write(project.file("package.json"), "{}");
    await sh(`npm install ${gitUrl}`, project.path);
    // npm would otherwise take the package that it has just built.
    await sh(`npm ci --cache '${project.file("cache")}'`, project.path);
    expect(await sh("node_modules/.bin/eddy --version", project.path)).toBe(VERSION);
  },
  LIMIT_MS,
);

test.each([...commands, "bun add GIT_URL && bun pm trust eddy && bun install"])(
  "%s",
  async (command) => {
    await using project = await scratch();
    const run = (line: string) => sh(line, project.path);
    await Bun.write(project.file("package.json"), '{ "type": "module" }');
    await cp(repository.file(PACKED), project.file(PACKED));
    await cp(`${ROOT}/templates/node/worker.ts`, project.file("worker.ts"));
    await run(command.replaceAll("GIT_URL", gitUrl));
    // The dashboard's script differs with the version of Bun that built it.
    await run(`diff -r -x assets.js node_modules/eddy/dist '${repository.file("dist")}'`);

    const eddy = command.startsWith("bun") ? "bun --bun eddy" : "node_modules/.bin/eddy";
    expect(await run(`${eddy} enqueue greetings '{"name":"Ada"}' && ${eddy} drain`)).toContain("Hello, Ada!");
    expect(await run(`node -p 'typeof require("eddy/dashboard").dashboard.fetch'`)).toBe("function");

    await run(`${eddy} init new --template node`);
    expect((await Bun.file(project.file("new/package.json")).json()).dependencies.eddy).toBe(
      `file:${PACKED}`,
    );
    expect(await Bun.file(project.file("new/AGENTS.md")).text()).toBe(agentsFile(`${ROOT}/docs`));
    expect(await run(`tar tf new/${PACKED} | sort`)).toBe(await run(`tar tf ${PACKED} | sort`));
  },
  LIMIT_MS,
);
