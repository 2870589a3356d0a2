/** Jobs on a SQLite file of their own, which are closed after each test. */
import { afterEach, beforeEach } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createJobs, type Jobs } from "../../../runtimes/app/mod.ts";

export function scratchJobs(parent = tmpdir()) {
  const env = { ...process.env };
  const created: Jobs[] = [];
  const scratch = {
    folder: "",
    create(options?: Parameters<typeof createJobs>[0]) {
      const jobs = createJobs(options);
      created.push(jobs);
      return jobs;
    },
  };
  beforeEach(() => {
    scratch.folder = mkdtempSync(join(parent, "eddy-app-"));
    process.env.EDDY_BROKER = `sqlite:${scratch.folder}/jobs.sqlite`;
  });
  afterEach(async () => {
    for (const jobs of created.splice(0)) await jobs.close();
    rmSync(scratch.folder, { recursive: true });
    for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
  });
  return scratch;
}
