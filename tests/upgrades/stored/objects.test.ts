// needs: history
/** Deploys a release to workerd, and then today's code over the same Durable Objects. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { Workerd } from "../../support/workerd.ts";
import { leftOutOf } from "./left_out.ts";
import type { Traits } from "./objects_worker.ts";
import { aiIn, eddyIn, hasWorkflows, ROOT, sampleOf, schedulesIn, unpack } from "./releases.ts";

/** Starts the version in `root`, with the objects in `folder`. */
async function deploy(root: string, folder: string, traits: Traits, output = (_: string) => {}) {
  const workers =
    root === ROOT
      ? `import * as objects from "${root}/runtimes/cloudflare/mod.ts";
        import { workersPlatform } from "${root}/runtimes/platform/cloudflare.ts";
        const workers = { ...objects, workersPlatform };`
      : `import * as workers from "${root}/runtimes/workers/mod.ts";`;
  const entry = join(folder, "entry.ts");
  const schedules = schedulesIn(root);
  const ai = aiIn(root);
  await Bun.write(
    entry,
    `import * as eddy from "${eddyIn(root)}";
    ${workers}
    import { workerOf } from "${import.meta.dir}/objects_worker.ts";
    ${schedules ? `import * as schedules from "${schedules}"` : "const schedules = undefined"};
    ${ai ? `import * as ai from "${ai}"` : "const ai = undefined"};
    export const { Queue, handler } = workerOf(eddy, workers, schedules, ai, ${JSON.stringify(traits)});
    export default handler;`,
  );
  return Workerd.start({
    entry,
    folder,
    output,
    objects: { QUEUES: "Queue" },
  });
}

for (const [commit, cases] of sampleOf("objects")) {
  test(`objects: the jobs that ${commit} stored open and run`, async () => {
    using release = unpack(commit);
    const before = await deploy(release.root, release.root, { lacksDurations: !hasWorkflows(commit) });
    const leftOut = leftOutOf("objects", commit);
    const body = JSON.stringify({ withWorkflows: hasWorkflows(commit), leftOut });
    const stored = await before.json("/", { method: "POST", body }).finally(() => before.stop());

    let output = "";
    const today = await deploy(ROOT, release.root, { isToday: true }, (text) => {
      output += text;
    });
    try {
      const checked = await today.json("/", { method: "POST", body: JSON.stringify(stored) });
      expect(checked).toEqual({ passed: cases - leftOut.length, failed: [] });
      // No request reaches this object. The alarm that the release has set wakes it.
      for (let n = 0; n < 1_800 && !output.includes("Ran the old job"); n++) await Bun.sleep(100);
      expect(output).toContain("Ran the old job");
    } finally {
      await today.stop();
    }
  }, 300_000);
}
