/** Templates, examples and pages teach `createJobs({ queues })`, and no deprecated form. */
import { expect, test } from "bun:test";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

const ROOT = join(import.meta.dir, "../..");
const OLDER =
  /\b(defineWorker|startWorker|testWorker|createWorkersHandler|createCronHandler|consumerObject|new Producer|new Schedules)\b|createJobs\(\{\s*worker\b/;
const EXEMPT = ["docs/reference/upgrading.md"];

test("no page, template or example uses a deprecated form", () => {
  const patterns = [
    "README.md",
    "docs/*.md",
    "docs/{guide,reference,recipes}/**/*.md",
    "templates/*/*.{ts,md}",
    "examples/**/*.{ts,md}",
  ];
  const files = globSync(patterns, { cwd: ROOT, exclude: ["**/node_modules"] });
  expect(files.filter((file) => OLDER.test(readFileSync(join(ROOT, file), "utf8"))).sort()).toEqual(EXEMPT);
});
