/**
 * Runs the demo's worker as a process, and reads its log.
 *
 * @module
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { CommandError } from "../input/flags.ts";
import { programPath } from "../module_path.ts";
import type { Shell } from "../shell.ts";

/** One line of the worker's log. */
export interface LogEntry {
  readonly level: string;
  readonly queue?: string;
  readonly job?: string;
  readonly attempt?: number;
  /** Why an attempt failed. */
  readonly error?: string;
  /** The number of jobs that a claim returned. */
  readonly got?: number;
}

/** If the worker logs nothing for this long, the demo fails. In milliseconds. */
const SILENCE_MS = 30_000;

/** The command `eddy worker`, in a process that can be killed. */
export class WorkerProcess {
  readonly #shell: Shell;
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;
  readonly #lines: AsyncIterator<string>;

  constructor(shell: Shell, broker: string) {
    this.#shell = shell;
    const [program, ...args] = shell.program;
    const file = programPath("cli/demo/worker");
    this.#child = spawn(program, [...args, "worker", file, "--broker", broker, "--json", "--verbose"], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    this.#ended = once(this.#child, "exit");
    // `next` reports a process that could not be started.
    this.#ended.catch(() => {});
    this.#lines = createInterface({ input: this.#child.stdout! })[Symbol.asyncIterator]();
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Returns the next log entry about a queue, or undefined after the last one. */
  async next(queue: string): Promise<LogEntry | undefined> {
    for (;;) {
      const line = await this.#line();
      if (line === undefined) return undefined;
      const entry = JSON.parse(line) as LogEntry;
      if (entry.queue === queue) return entry;
    }
  }

  async #line(): Promise<string | undefined> {
    const { promise: silent, reject } = Promise.withResolvers<never>();
    const cancel = this.#shell.platform.setTimer(SILENCE_MS, () =>
      reject(new CommandError(`The demo's worker did nothing for ${SILENCE_MS / 1_000} s`)),
    );
    try {
      const line = await Promise.race([this.#lines.next(), silent]);
      return line.done === true ? undefined : line.value;
    } finally {
      cancel();
    }
  }

  /** Sends a signal. */
  kill(signal: "SIGTERM" | "SIGKILL"): void {
    this.#child.kill(signal);
  }

  /** Resolves when the process has ended. */
  async ended(): Promise<void> {
    await this.#ended.catch(() => {});
  }
}
