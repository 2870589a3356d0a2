/**
 * A command's standard streams.
 *
 * @module
 */
import { fstatSync } from "node:fs";
import process from "node:process";
import { styleText } from "node:util";
import { OutputWriter, systemCodeOf } from "./output.ts";

/** How a text can stand out on a terminal. */
type Style = "bold" | "green" | "red";

export interface Io {
  /** Prints a line to standard output. */
  out(line: string): void;
  /** False after a failed write to standard output, for example because `| head` has ended. */
  readonly hasReader: boolean;
  /** Prints a line to standard error. */
  err(line: string): void;
  /** Returns a text for standard output in a colour or weight, or unchanged if that is no terminal. */
  style(format: Style, text: string): string;
  /**
   * Replaces the progress on the terminal's current line. Does nothing if standard error is not a terminal.
   */
  progress(text: string): void;
  /** True if standard error is a terminal, so that progress is shown. */
  readonly showsProgress: boolean;
  /** Returns standard input. */
  stdin(): AsyncIterable<Uint8Array>;
  readonly stdinIsTerminal: boolean;
  /** The size of standard input in bytes. Undefined if it is no file. */
  readonly stdinBytes: number | undefined;
  /**
   * Resolves when everything is written, with false if some of it could not be. Nothing can be printed
   * afterwards.
   */
  close(): Promise<boolean>;
}

/** Standard input could not be read. */
export class InputError extends Error {
  override name = "InputError";
}

/** Returns the streams of this process. */
export function processIo(stdin: Io["stdin"]): Io {
  const terminal = process.stderr.isTTY === true;
  const out = new OutputWriter(process.stdout);
  const err = new OutputWriter(process.stderr);
  let shown = "";
  const wipe = () => {
    if (shown !== "") err.write("\r\x1b[K");
    shown = "";
  };
  return {
    out(line) {
      wipe();
      out.write(`${line}\n`);
    },
    get hasReader() {
      return !out.hasFailed;
    },
    err(line) {
      wipe();
      err.write(`${line}\n`);
    },
    // Respects NO_COLOR, too.
    style: (format, text) => styleText(format, text, { stream: process.stdout }),
    progress(text) {
      if (!terminal || text === shown) return;
      // A line that is too long would wrap, and could not be replaced.
      err.write(`\r\x1b[K${text.slice(0, (process.stderr.columns || 80) - 1)}`);
      shown = text;
    },
    showsProgress: terminal,
    stdin: () => readOf(stdin),
    stdinIsTerminal: process.stdin.isTTY === true,
    get stdinBytes() {
      return sizeOfStdin();
    },
    async close() {
      wipe();
      await out.written();
      if (out.trouble !== undefined) {
        err.write(`Could not write all output: ${out.trouble}\n`);
      }
      await err.written();
      return out.trouble === undefined && err.trouble === undefined;
    },
  };
}

function sizeOfStdin(): number | undefined {
  try {
    const found = fstatSync(0);
    return found.isFile() ? found.size : undefined;
  } catch {
    // It is closed.
    return undefined;
  }
}

/** Reads standard input. Turns its errors into `InputError`, to tell them from errors in its lines. */
async function* readOf(stdin: Io["stdin"]): AsyncGenerator<Uint8Array> {
  try {
    yield* stdin();
  } catch (error) {
    throw new InputError(`Could not read standard input: ${systemCodeOf(error)}. Pass a file or a pipe`, {
      cause: error,
    });
  }
}
