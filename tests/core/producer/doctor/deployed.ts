/** Runs `eddy doctor --url` against a template for Workers, in workerd with the free plan's rules. */
import { expect } from "bun:test";
import { resolve } from "node:path";
import { freePort } from "../../../support/kept_server.ts";
import { Workerd, type WorkerdOptions } from "../../../support/workerd.ts";
import { scratch } from "../../../surfaces/cli/process.ts";
import { ALL_CHECKS, checksWith, expectProblems, runDoctor } from "./examine.ts";

const ROOT = resolve(import.meta.dir, "../../../..");

const MANY_QUEUES = 'Array.from({ length: 30 }, (_, n) => queue("queue-" + n).handle(() => {}))';

/** @param queues 1 for the template's own worker. */
export async function expectHealthy(template: string, queues: 1 | 30, options: Partial<WorkerdOptions>) {
  await using project = await scratch();
  for (const file of ["index.ts", "worker.ts"]) {
    const own = await Bun.file(`${ROOT}/templates/${template}/${file}`).text();
    const text = queues === 30 ? own.replace("[greetings]", MANY_QUEUES) : own;
    await Bun.write(project.file(file), text.replace(/(?<=from ")[^."]+/g, sourceOf));
  }
  await expectHealthyWorker(project.file("index.ts"), queues, options);
}

/** @param lacking the checks that the broker may skip. */
export async function expectHealthyWorker(
  entry: string,
  queues: number,
  options: Partial<WorkerdOptions>,
  lacking = ["wake-ups"],
) {
  const port = await freePort();
  const workerd = await Workerd.start({
    ...options,
    entry,
    port,
    bindings: { ...options.bindings, EDDY_TOKEN: "secret" },
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
  try {
    const { findings } = await runDoctor(["--url", `http://127.0.0.1:${port}`], { EDDY_TOKEN: "secret" });
    expectProblems(findings);
    const passed = checksWith("ok", findings);
    expect(passed).toContainValues(["contexts", ...ALL_CHECKS.filter((check) => !lacking.includes(check))]);
    expect(passed.filter((check) => check === "backlog")).toHaveLength(queues);
    for (const record of await workerd.records()) expect(record).toMatchObject({ refused: 0, error: null });
    return findings;
  } finally {
    await workerd.stop();
  }
}

/** Returns the file for an import. For Eddy it is the source, so that the test needs no build. */
function sourceOf(specifier: string) {
  if (specifier === "eddy/workers") return `${ROOT}/runtimes/app/workers_mod.ts`;
  if (specifier === "eddy/app") return `${ROOT}/runtimes/app/cloudflare.ts`;
  if (!specifier.startsWith("eddy")) return Bun.resolveSync(specifier, ROOT);
  return `${specifier.replace("eddy", /adapters|runtimes/.test(specifier) ? ROOT : `${ROOT}/src`)}/mod.ts`;
}
