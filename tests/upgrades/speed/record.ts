/**
 * Lets a release's own code run the mixes, and writes `figures.json`. By default it is the same release again.
 *
 * `npx bun tests/upgrades/speed/record.ts [COMMIT]`
 *
 * @module
 */
import { unpack } from "../stored/releases.ts";
import { measure } from "./measure.ts";
import { mixes } from "./mixes.ts";

const file = Bun.file(`${import.meta.dir}/figures.json`);
const commit = process.argv[2] ?? (await file.json()).commit;
using release = unpack(commit);
const figures = {};
for (const mix of mixes()) Object.assign(figures, await measure(release.root, mix));
const json = JSON.stringify({ commit, figures }, null, 2);
// Each queue gets one line.
await file.write(`${json.replace(/\{[^{}]+\}/g, (ofQueue) => ofQueue.replace(/\s+/g, " "))}\n`);
