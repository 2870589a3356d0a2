// needs: registry
/** The README's commands work on a machine with only Node and npm. `docs.test.ts` checks the rest. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { mkdir, mkdtemp, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { NODE } from "../hosts/node/process.ts";
import { copyCheckout } from "../support/checkout_copy.ts";
import { pageAt } from "../support/pages.ts";
import { sized } from "../support/sized.ts";
import { until } from "../support/until.ts";
import { RunningCommand } from "../surfaces/cli/process.ts";

const ROOT = resolve(import.meta.dir, "../..");
const { blocks } = pageAt("README.md");
const shells = blocks.filter(({ language }) => language === "sh").map(({ body }) => body.trim());
/** True for commands that run outside the checkout, which is beside them and named eddy. */
const isOwnProject = (body: string) => body.includes("/eddy");
const commands = shells
  .filter((body) => !isOwnProject(body))
  .flatMap((body) => body.replace(/ +#.*/g, "").split(/\n| && /));
const ownProjects = shells.filter(isOwnProject);
const workerFile = blocks.find(({ language }) => language === "ts")?.body ?? "";

let scratch: string;

beforeAll(async () => {
  scratch = await mkdtemp(join(tmpdir(), "eddy-readme-"));
});
afterAll(async () => {
  await rm(scratch, { recursive: true });
});

async function run(command: string[], cwd = ROOT): Promise<{ code: number; output: string }> {
  const child = Bun.spawn(command, {
    cwd,
    env: { ...process.env, EDDY_BROKER: `sqlite:${join(scratch, "eddy.sqlite")}`, NO_COLOR: "1" },
    stdio: ["ignore", "pipe", "pipe"],
  });
  const [out, err] = await Promise.all([
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
  ]);
  return { code: await child.exited, output: out + err };
}

test("the first program is the file that the commands run", () => {
  expect(workerFile).toBe(readFileSync(join(ROOT, "examples/worker.ts"), "utf8"));
});

describe("commands", () => {
  const isInCi = (command: string) => /^npm (ci|test|run test:all)$/.test(command);

  test("that install and test are what CI runs", () => {
    const steps = readFileSync(join(ROOT, ".ci/run"), "utf8").match(/^npm (run )?\S+/gm);
    expect([...(steps ?? [])]).toEqual([...new Set(commands.filter(isInCi))]);
  });

  for (const command of commands.filter((one) => !isInCi(one) && one !== "bun run worker")) {
    test(command, async () => {
      const { code, output } = await run(["bash", "-c", command]);
      expect(output).not.toContain("rror:");
      expect({ code, output: code === 0 ? "" : output }).toEqual({ code: 0, output: "" });
      if (command === "bun run drain") expect(output).toContain("E-mail sent");
      // The demo continues with the README's next step.
      if (command.endsWith("npm run demo")) expect(output).toContain("npm run init -- ../my-app\n");
    });
  }

  test("bun run worker runs the job that was enqueued", async () => {
    expect(commands).toContain("bun run worker");
    const env = { EDDY_BROKER: `sqlite:${join(scratch, "eddy.sqlite")}` };
    // The README's drain has run the first job.
    expect((await run(["bash", "-c", commands.find((one) => one.includes("enqueue")) ?? ""])).code).toBe(0);
    await using worker = new RunningCommand([process.execPath, "run", "worker"], { cwd: ROOT, env });
    await until("the mail is sent", () => (worker.out + worker.err).includes("E-mail sent"));
    worker.signal("SIGTERM");
    await worker.ended();
  });
});

test("projects beside the checkout", async () => {
  const [add = ""] = ownProjects;
  const own = join(scratch, "own");
  await mkdir(join(scratch, "bin"));
  await mkdir(own);
  await copyCheckout(join(scratch, "eddy"));
  await symlink(NODE, join(scratch, "bin/node"));
  await Bun.write(
    join(own, "package.json"),
    JSON.stringify({ name: "own", private: true, type: "commonjs" }),
  );
  await Bun.write(join(own, "worker.mts"), workerFile);
  // As on a machine with only a current Node and npm.
  const path = (process.env.PATH ?? "").split(":").filter((folder) => !folder.includes("node_modules"));
  const setPath = `export PATH='${[join(scratch, "bin"), ...path].join(":")}'\n`;

  // Earlier releases taught this command, which builds Eddy.
  for (const command of sized([], ["npx ./eddy init my-jobs --template bun"])) {
    const created = await run(["bash", "-ec", setPath + command], scratch);
    expect(created).toEqual({ code: 0, output: expect.stringContaining("cd my-jobs && bun install") });
  }

  const enqueue = `node_modules/.bin/eddy enqueue emails '{"to":"ada@example.com","subject":"Hello"}' --worker worker.mts`;
  const { code, output } = await run(
    ["bash", "-ec", `${setPath}${add}\n${enqueue}\nnode_modules/.bin/eddy drain worker.mts`],
    own,
  );
  expect({ code, output: code === 0 ? "" : output }).toEqual({ code: 0, output: "" });
  expect(output).toContain("E-mail sent");
  // A supervisor's signals reach this process, because npx is not in between.
  const [supervised] = /node_modules\/\.bin\/eddy/.exec(pageAt("docs/guide/start.md").text) ?? [];
  const started = await run(["bash", "-ec", `${setPath}exec ${supervised} --version`], own);
  expect(started).toEqual({ code: 0, output: expect.stringMatching(/^\d+\.\d+\.\d+\n$/) });
}, 600_000);
