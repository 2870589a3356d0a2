/**
 * The five scenes of `eddy demo`, and what they check.
 *
 * @module
 */
import { runLengths } from "../../../examples/prefetch.ts";
import type { Broker, BrokerQueue } from "../../../src/broker.ts";
import { defaultSettings, queue } from "../../../src/define/queue.ts";
import { Producer } from "../../../src/producer/producer.ts";
import { counted } from "../../../src/util/counted.ts";
import { inCheckout } from "../checkout.ts";
import { CommandError } from "../input/flags.ts";
import { invocation } from "../output/help.ts";
import type { Io } from "../output/io.ts";
import { progressBar } from "../output/progress.ts";
import type { Shell } from "../shell.ts";
import type { LogEntry, WorkerProcess } from "./worker_process.ts";

const PHOTOS = 40;
const REPORTS = 24;
/** The worker is killed after so many reports. */
const REPORTS_BEFORE_CRASH = 8;
const CLICKS = 300;
/** The longest list of batches, in characters, so that it fits into a line. */
const MAX_SIZES = 60;

/** The parts that all scenes share. */
interface Stage {
  readonly shell: Shell;
  readonly io: Io;
  readonly broker: Broker;
  /** Starts the worker's process, also again after a crash. */
  startWorker(): WorkerProcess;
}

interface Check {
  readonly text: string;
  readonly holds: boolean;
}

/** Plays all scenes and prints the checks. Returns true if all of them hold. */
export async function playDemo(stage: Stage): Promise<boolean> {
  const { io, shell } = stage;
  const startedAt = shell.platform.now();
  io.out("Eddy runs background jobs, so that your app does not have to wait for them.");
  io.out("Here is a real worker, with its queues in a temporary file, for ten seconds.");
  const first = stage.startWorker();
  const checks = [
    await showProgress(stage, first),
    await showRetry(stage, first),
    await showDeadLetter(stage, first),
  ];
  const { worker, check } = await showCrash(stage, first);
  checks.push(check, await showBatches(stage, worker));
  // The worker confirms its last jobs before it ends.
  worker.kill("SIGTERM");
  await worker.ended();
  checks.push(await nothingLeft(stage));

  io.out(`\n${io.style("bold", "Checks")}`);
  for (const { text, holds } of checks) io.out(holds ? done(io, text) : failed(io, `FAILED: ${text}`));
  const failures = checks.filter(({ holds }) => !holds).length;
  if (failures > 0) {
    io.out(`\n${failures} of ${checks.length} checks failed.`);
    return false;
  }
  const seconds = Math.round((shell.platform.now() - startedAt) / 1_000);
  io.out(`\nAll ${checks.length} checks passed, in ${seconds} seconds.`);
  const init = `${invocation("init", shell)} ${inCheckout() ? "../" : ""}my-app`;
  io.out(`This creates a project with a worker of your own:\n\n   ${init}`);
  return true;
}

async function showProgress(stage: Stage, worker: WorkerProcess): Promise<Check> {
  const { io } = stage;
  title(io, 1, "A worker runs jobs, four at a time");
  await enqueue(stage, "photos", PHOTOS);
  const resized: string[] = [];
  while (new Set(resized).size < PHOTOS) {
    io.progress(`   ${progressBar(resized.length, PHOTOS, "photos")}`);
    const entry = await nextEntry(worker, "photos");
    if (isSuccess(entry)) resized.push(entry.job!);
  }
  io.out(done(io, `${PHOTOS} photos are resized`));
  return { text: "Each photo was resized once", holds: resized.length === PHOTOS };
}

async function showRetry(stage: Stage, worker: WorkerProcess): Promise<Check> {
  title(stage.io, 2, "A job fails, and is tried again");
  const attempts = await showEmail(stage, worker, "ada@example.com", 2);
  return {
    text: "The e-mail was sent at the second attempt",
    holds: attempts.length === 2 && attempts[1]?.error === undefined,
  };
}

async function showDeadLetter(stage: Stage, worker: WorkerProcess): Promise<Check> {
  const { io } = stage;
  title(io, 3, "A job keeps failing, and is set aside as a dead letter");
  const attempts = await showEmail(stage, worker, "nobody@example.com", 3);
  io.out("   It is kept with its reason, and can be put back when the cause is fixed.");
  return {
    text: "The e-mail to nobody became a dead letter after three attempts",
    holds: attempts.length === 3 && attempts[2]?.level === "error",
  };
}

/** Enqueues an e-mail and prints its attempts. Returns their log entries. */
async function showEmail(
  stage: Stage,
  worker: WorkerProcess,
  to: string,
  expected: number,
): Promise<LogEntry[]> {
  const { io } = stage;
  await enqueue(stage, "emails", 1, { to });
  const attempts: LogEntry[] = [];
  while (attempts.length < expected) {
    io.progress(`   … attempt ${attempts.length + 1}`);
    const entry = await nextEntry(worker, "emails");
    if (isSuccess(entry)) io.out(done(io, `attempt ${entry.attempt}: sent`));
    else if (entry.error !== undefined)
      io.out(failed(io, `attempt ${entry.attempt}: ${entry.error.replace("Error: ", "")}`));
    else continue;
    attempts.push(entry);
  }
  return attempts;
}

async function showCrash(
  stage: Stage,
  first: WorkerProcess,
): Promise<{ readonly worker: WorkerProcess; readonly check: Check }> {
  const { io } = stage;
  title(io, 4, "The worker crashes, and no job is lost");
  await enqueue(stage, "reports", REPORTS);
  const written = new Set<string>();
  const note = (entry: LogEntry, held = 0) => {
    if (isSuccess(entry)) written.add(entry.job!);
    const waits = held > 0 && written.size >= REPORTS - held;
    const bar = progressBar(written.size, REPORTS, "reports");
    io.progress(`   ${bar}${waits ? "; the old worker's lease ends soon" : ""}`);
  };
  while (written.size < REPORTS_BEFORE_CRASH) note(await nextEntry(first, "reports"));
  first.kill("SIGKILL");
  await first.ended();
  for (let entry = await first.next("reports"); entry !== undefined; entry = await first.next("reports"))
    note(entry);
  const { held } = await (await open(stage, "reports")).sizes!();
  io.out(done(io, `${written.size} reports are written`));
  io.out(
    failed(io, `The worker is killed (kill -9 ${first.pid}) in the middle of ${counted(held, "report")}`),
  );

  const worker = stage.startWorker();
  while (written.size < REPORTS) note(await nextEntry(worker, "reports"), held);
  io.out(done(io, `A new worker wrote the others, and then the ${counted(held, "report")} of the old one`));
  const text = `All ${REPORTS} reports were written, although their worker was killed`;
  return { worker, check: { text, holds: written.size === REPORTS } };
}

async function showBatches(stage: Stage, worker: WorkerProcess): Promise<Check> {
  const { io } = stage;
  title(io, 5, "Short jobs are fetched in batches, which grow by themselves");
  await enqueue(stage, "clicks", CLICKS);
  const counted = new Set<string>();
  const batches: number[] = [];
  while (counted.size < CLICKS) {
    const entry = await nextEntry(worker, "clicks");
    if (isSuccess(entry)) counted.add(entry.job!);
    if (entry.got !== undefined && entry.got > 0) batches.push(entry.got);
    io.progress(`   ${progressBar(counted.size, CLICKS, "clicks")}, in batches of ${batches.at(-1) ?? 1}`);
  }
  const sizes = runLengths(batches);
  // A busy machine takes many batches.
  io.out(`   Batches of ${sizes.length > MAX_SIZES ? `${sizes.slice(0, MAX_SIZES)}…` : sizes}`);
  io.out(
    done(
      io,
      `${CLICKS} clicks are counted, with ${batches.length} requests to the queue instead of ${CLICKS}`,
    ),
  );
  const largest = Math.max(...batches);
  return { text: `The batches grew from 1 to ${largest} jobs`, holds: batches[0] === 1 && largest > 1 };
}

async function nothingLeft(stage: Stage): Promise<Check> {
  let left = 0;
  let dead = 0;
  for (const name of ["photos", "emails", "reports", "clicks"]) {
    const sizes = await (await open(stage, name)).sizes!();
    left += sizes.ready + sizes.delayed + sizes.held;
    dead += sizes.dead;
  }
  return { text: "Nothing but the dead letter is left in the queues", holds: left === 0 && dead === 1 };
}

async function enqueue(stage: Stage, name: string, count: number, body: object = {}): Promise<void> {
  const producer = new Producer({ broker: stage.broker, platform: stage.shell.platform });
  await producer.enqueueMany(
    queue(name),
    Array.from({ length: count }, () => ({ body })),
  );
}

async function open(stage: Stage, name: string): Promise<BrokerQueue> {
  const opened = stage.broker.queue(name, defaultSettings(queue(name)));
  await opened.open();
  return opened;
}

async function nextEntry(worker: WorkerProcess, name: string): Promise<LogEntry> {
  const entry = await worker.next(name);
  if (entry === undefined) throw new CommandError("The demo's worker ended too early");
  return entry;
}

/** True for the line that a handler logs when its work is done. */
function isSuccess({ level, job }: LogEntry): boolean {
  return level === "info" && job !== undefined;
}

function title(io: Io, number: number, text: string): void {
  io.out(`\n${io.style("bold", `${number}. ${text}`)}`);
}

function done(io: Io, text: string): string {
  return `   ${io.style("green", "✓")} ${text}`;
}

function failed(io: Io, text: string): string {
  return `   ${io.style("red", "✗")} ${text}`;
}
