/**
 * A standard stream that a command writes to.
 *
 * @module
 */
import { Socket } from "node:net";

/** Writes texts to a stream and remembers what could not be written. */
export class OutputWriter {
  readonly #stream: NodeJS.WriteStream;
  #trouble: string | undefined;
  /** True if the stream has failed or closed. It would never confirm its end. */
  #over = false;

  constructor(stream: NodeJS.WriteStream) {
    this.#stream = stream;
    stream.on("error", (error) => this.#note(error));
    // Bun closes a stream that failed.
    stream.once("close", () => {
      this.#over = true;
    });
  }

  /**
   * The system's code of the first error. Undefined if the reader has gone (`| head`), because the command
   * then continues without output.
   */
  get trouble(): string | undefined {
    return this.#trouble === "EPIPE" ? undefined : this.#trouble;
  }

  /** True if something could not be written, for any reason. */
  get hasFailed(): boolean {
    return this.#trouble !== undefined;
  }

  write(text: string): void {
    try {
      this.#stream.write(text);
    } catch (error) {
      // Deno writes to files synchronously and throws. The stream then never confirms its end.
      this.#over = true;
      this.#note(error);
    }
  }

  /** Resolves when everything is written, or the stream has failed. Nothing can be written afterwards. */
  written(): Promise<void> {
    if (this.#over) return Promise.resolve();
    return new Promise((resolve) => {
      for (const sign of ["error", "close"]) this.#stream.once(sign, () => resolve());
      // Node ends a socket for all processes that share it, so the shell's next command could not print.
      const isSocket: boolean = this.#stream instanceof Socket;
      if (isSocket) this.#stream.write("", () => resolve());
      else this.#stream.end(() => resolve());
    });
  }

  /** Keeps the first error. Later ones follow from it. */
  #note(error: unknown): void {
    this.#trouble ??= systemCodeOf(error);
  }
}

/** Returns the system's code of an error: `"ENOSPC"`. */
export function systemCodeOf(error: unknown): string {
  const { code } = (error ?? {}) as { readonly code?: unknown };
  return typeof code === "string" ? code : "an error without a code";
}
