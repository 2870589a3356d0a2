/**
 * `npm run api`: fails if something in the reports has vanished. Otherwise writes what is new since the last
 * release to `reports/unreleased.txt`, unless `--check` is given. See `README.md`.
 *
 * @module
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { COMMANDS } from "../../runtimes/cli/main.ts";
import { openApi } from "../openapi/document.ts";
import { commandsOf, scriptsOf, variablesOf } from "./command_line.ts";
import { exportsOf } from "./exports.ts";
import { routesOf } from "./routes.ts";
import { added, describe, type Entry, parse, render, vanished } from "./surface.ts";

const ROOT = join(import.meta.dirname, "../..");
const REPORTS = join(import.meta.dirname, "reports");
const UNRELEASED = "unreleased.txt";

/** Released entries that now have another type. Each needs a program in `tests/upgrades/programs`. */
const SUPERSEDED: ReadonlySet<string> = new Set([
  // These take a `QueueRef`, and every `QueueDefinition` is one.
  "[eddy] Producer.enqueue(1): QueueDefinition",
  "[eddy] Producer.enqueueMany(1): QueueDefinition",
  "[eddy] Producer.enqueueRaw(1): QueueDefinition",
  "[eddy/testing] TestWorker.enqueue(1): QueueDefinition",
  // These take more than before: durations as text, and any object with `enqueueRaw`.
  "[eddy] QueueDefinition.handle(2): HandlerOptions",
  "[eddy] QueueDefinition.handleBatch(2): HandlerOptions",
  "[eddy/schedules] every(2)[]: string",
  "[eddy/http] IngestOptions.producer: Producer",
  // It is `StepResult<T>`, which is `T` wherever that was true.
  "[eddy] Job.step().then: <T>",
  // See `docs/reference/upgrading.md`.
  "[eddy] EddyEvent{finished}.error: string",
  "[eddy/adapters/sqlite] SqlDriver.makeRoom(): boolean",
  // See "Upgrading" in the changelog. A `Date` is a string, and dead letters need a place.
  "[eddy] JobPage.jobs[].body: <T>",
  "[eddy/app] JobPage.jobs[].body: <T>",
  "[eddy/workers] JobPage.jobs[].body: <T>",
  "[eddy/workers/nats] JobPage.jobs[].body: <T>",
  "[eddy/runtimes/workers] QueueHandlerOptions.deadLetters: undefined",
  "[eddy/runtimes/workers] QueueHandlerOptions.deadLetters(): undefined",
]);

/** These values have the type of their `SignalName`, which is `unknown` for any other name. */
const TYPED_BY_NAME = /\.(signal|send)\(4\): unknown$/;

function read(name: string): Entry[] {
  return parse(readFileSync(join(REPORTS, name), "utf8"));
}

const released = readdirSync(REPORTS)
  .filter((name) => name !== UNRELEASED)
  .flatMap(read);
const offered = [
  ...exportsOf(ROOT),
  ...(await commandsOf(COMMANDS)),
  ...scriptsOf(ROOT),
  ...variablesOf(ROOT),
  ...routesOf(openApi()),
];
const gone = vanished([...released, ...read(UNRELEASED)], offered)
  .map(describe)
  .filter((line) => !SUPERSEDED.has(line) && !TYPED_BY_NAME.test(line));

if (gone.length > 0) {
  console.error(`${gone.join("\n")}\n\nThese have vanished from the API. See tools/api/README.md`);
  process.exitCode = 1;
} else if (!process.argv.includes("--check")) {
  writeFileSync(join(REPORTS, UNRELEASED), render(added(released, offered)));
}
