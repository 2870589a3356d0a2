/**
 * `npm run bench`: compares Eddy with other queues in one run.
 *
 * @module
 */
import { cpus } from "node:os";
import { installPackages } from "../tools/install.ts";
import { BENCHES } from "./benches/all.ts";
import type { Bench, Context, EdgeChoice, Size } from "./support/bench.ts";
import { help, readCommandLine } from "./support/options.ts";
import { jsonLine, TABLE_HEAD, tableLine } from "./support/table.ts";

const ROUNDS: Readonly<Record<Size, number>> = { full: 5, quick: 5, tiny: 1 };

const print = (text: string) => process.stdout.write(`${text}\n`);
const aside = (text: string) => process.stderr.write(`${text}\n`);

/** On a terminal, the progress is a single line that is overwritten. */
function progress(text: string): void {
  if (process.stderr.isTTY) process.stderr.write(`\r\x1b[K${text.slice(0, 100)}`);
}

async function runBench(bench: Bench, size: Size, json: boolean, choice?: EdgeChoice): Promise<void> {
  const notes: string[] = [];
  const context: Context = {
    ...choice,
    size,
    rounds: ROUNDS[size],
    pick: (full, quick, tiny) => (size === "full" ? full : size === "quick" ? quick : tiny),
    row(full) {
      // A tiny run's figures mean nothing, so they are not compared with the bars.
      const { bar: _, ...bare } = full;
      progress("");
      print(json ? jsonLine(bench.name, full) : `  ${tableLine(size === "tiny" ? bare : full)}`);
    },
    note: (text) => notes.push(text),
    progress: (text) => progress(`${bench.name}: ${text}`),
  };
  const said = json ? aside : print;
  said(`\n${bench.name}: ${bench.title}`);
  if (!json) print(`  ${TABLE_HEAD}`);
  const from = performance.now();
  await bench.run(context);
  progress("");
  for (const note of notes) said(`  · ${note}`);
  said(`  Took ${((performance.now() - from) / 1000).toFixed(0)} s.`);
}

const line = readCommandLine(
  process.argv.slice(2),
  BENCHES.map(({ name }) => name),
);
if (line.kind === "help") {
  process.stdout.write(help(BENCHES));
  process.exit(0);
}
if (line.kind === "wrong") {
  aside(line.message);
  process.exit(2);
}
try {
  installPackages("bench");
  aside(
    `Bun ${Bun.version}, ${cpus().length} cores, ${cpus()[0]?.model ?? "unknown processor"}; medians of ${ROUNDS[line.size]}` +
      (line.size === "tiny" ? ". A tiny run's figures mean nothing" : ""),
  );
  for (const name of line.names) {
    const bench = BENCHES.find((one) => one.name === name) as Bench;
    await runBench(bench, line.size, line.json, line.choice);
  }
  process.exit(0);
} catch (error) {
  aside(`\n${error instanceof Error ? error.message : String(error)}`);
  process.exit(1);
}
