/** A program that follows the last release's manual keeps working. `record.ts` writes that manual's samples. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { blocksOf } from "../../support/pages.ts";
import { offeredCommands } from "./commands.ts";
import { errorsOf } from "./compile.ts";

const CHECKSUM = "9119c3d67b467949fc96d6f2d1360ce6b2422a390977480b7b6bcfd8d907876f";

/** What a reader of a page must change. `step` quotes the changelog's "Upgrading". */
const EDITS: { page: string; from: string; to: string; step: string }[] = [];

const recorded = readFileSync(join(import.meta.dir, "samples.md"), "utf8");
const samples = blocksOf(recorded).map((block) => {
  const edits = EDITS.filter(({ page }) => page === block.section);
  return { ...block, body: edits.reduce((body, { from, to }) => body.replaceAll(from, to), block.body) };
});
const linesOf = (list: string) =>
  samples
    .find(({ section }) => section === list)
    .body.trim()
    .split("\n");

test("a sample is edited only together with an upgrade step", () => {
  expect(Bun.SHA256.hash(recorded, "hex"), "Add to EDITS, and leave samples.md as it is").toBe(CHECKSUM);
  const [steps] = /^### Upgrading$.*?^###? /ms.exec(
    readFileSync(join(import.meta.dir, "../../../CHANGELOG.md"), "utf8"),
  );
  expect(EDITS.filter(({ step }) => !steps.includes(step))).toEqual([]);
});

test("its commands and flags exist", async () => {
  const taught = linesOf("commands");
  const offered = await offeredCommands();
  expect(taught).toContain("eddy drain --max-time");
  expect(taught.filter((line) => !offered.includes(line))).toEqual([]);
});

test("its samples compile as they did", async () => {
  const placeOf = (error: string) => error.split(/(?<=TS\d+):/)[0];
  const known = new Set(linesOf("errors").map(placeOf));
  expect(samples.length).toBeGreaterThan(100);
  expect((await errorsOf(samples)).filter((error) => !known.has(placeOf(error)))).toEqual([]);
}, 300_000);

test("a sample with a name that is gone does not compile", async () => {
  const body = 'import { defineWorker } from "eddy/app";\nexport default defineWorker;';
  const errors = await errorsOf([{ language: "ts", section: "page", body }]);
  expect(errors).toEqual([expect.stringContaining("no exported member")]);
}, 60_000);
