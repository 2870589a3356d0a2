/**
 * Reports when a worker's code ends the process, for example by `process.exit()` in a handler. Nothing is
 * settled then, so the exit code must not be 0.
 *
 * @module
 */
import { writeSync } from "node:fs";
import process from "node:process";
import { FAILED } from "../command.ts";

/** The exit codes after a second signal. */
const SIGNAL_CODES: ReadonlySet<number> = new Set([130, 143]);

/** Notices when something other than the command ends the process. */
export class EndGuard {
  #expected = false;
  #reported = false;
  #lastWords: (() => string) | undefined;

  constructor() {
    process.on("exit", (code) => this.#ended(code));
    // `Deno.exit()` does not call listeners of `process`, but it fires `unload`.
    globalThis.addEventListener?.("unload", () => this.#ended(process.exitCode ?? 0));
  }

  /** Ends the process with the command's exit code. */
  exit(code: number): never {
    this.#expected = true;
    process.exit(code);
  }

  /**
   * Registers a text that is printed if a second signal ends the process. Returns a function that removes it.
   */
  atSecondSignal(words: () => string): () => void {
    this.#lastWords = words;
    return () => {
      this.#lastWords = undefined;
    };
  }

  #ended(code: unknown): void {
    if (this.#expected || this.#reported) return;
    this.#reported = true;
    if (SIGNAL_CODES.has(Number(code))) {
      if (this.#lastWords !== undefined) printNow(this.#lastWords());
      return;
    }
    printNow(
      "The worker's code ended the process. Its jobs run again when their leases expire. Throw an error instead of calling exit()",
    );
    process.exitCode = FAILED;
  }
}

/** Writes a line to standard error synchronously, because the process is about to end. */
function printNow(line: string): void {
  try {
    writeSync(process.stderr.fd ?? 2, `${line}\n`);
  } catch {
    // Nobody reads standard error. The exit code still reports the failure.
  }
}
