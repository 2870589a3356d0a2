/**
 * Runs the tests inside another runtime, and reports each result to this one.
 *
 * @module
 */
import { resolve } from "node:path";

export const ROOT = resolve(import.meta.dir, "../../..");

/** Returns the environment without colours and without variables that would choose a broker. */
export function cleanEnv(more: Readonly<Record<string, string>> = {}): Record<string, string> {
  const inherited = Object.entries(process.env).filter(
    (entry): entry is [string, string] => entry[1] !== undefined && !/^(EDDY_|UPSTASH_)/.test(entry[0]),
  );
  return { ...Object.fromEntries(inherited), NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1", ...more };
}

/** A run of a test program that prints TAP. Results can be read while it runs. */
export class TapRun {
  /** The failure of each test by its name. Undefined if it passed. */
  readonly results = new Map<string, string | undefined>();
  readonly #process: Bun.Subprocess<"ignore", "pipe", "pipe">;
  readonly #ended: Promise<string>;
  #news = Promise.withResolvers<void>();
  #over = false;
  #failed: { readonly name: string; text: string } | undefined;

  constructor(command: readonly string[], env: Readonly<Record<string, string>>) {
    this.#process = Bun.spawn([...command], {
      cwd: ROOT,
      env: cleanEnv(env),
      stdio: ["ignore", "pipe", "pipe"],
    });
    const err = new Response(this.#process.stderr).text();
    this.#ended = this.#read().then(() => err);
  }

  /**
   * Waits for one test.
   *
   * @throws {Error} with the test's failure, or if the run ended without the test.
   */
  async passed(name: string): Promise<void> {
    while (!this.results.has(name)) {
      if (this.#over) throw new Error(`The run ended without "${name}": ${(await this.#ended).slice(-2000)}`);
      await this.#news.promise;
    }
    const failure = this.results.get(name);
    if (failure !== undefined) throw new Error(failure);
  }

  /** Waits for the end of the run. */
  async ended(): Promise<{ readonly ran: number; readonly code: number; readonly err: string }> {
    const err = await this.#ended;
    return { ran: this.results.size, code: await this.#process.exited, err };
  }

  async stop(): Promise<void> {
    this.#process.kill("SIGKILL");
    await this.#process.exited;
  }

  async #read(): Promise<void> {
    let text = "";
    const decoder = new TextDecoder();
    for await (const chunk of this.#process.stdout as unknown as AsyncIterable<Uint8Array>) {
      text += decoder.decode(chunk, { stream: true });
      const lines = text.split("\n");
      text = lines.pop() ?? "";
      for (const line of lines) this.#line(line);
      this.#wake();
    }
    this.#over = true;
    this.#wake();
  }

  #wake(): void {
    this.#news.resolve();
    this.#news = Promise.withResolvers();
  }

  /** Reads one line of TAP. The indented block after a failed test describes its failure. */
  #line(line: string): void {
    const result = /^(not )?ok \d+ - (.*)$/.exec(line);
    if (result !== null) {
      const name = (result[2] as string).replaceAll("\\#", "#").replaceAll("\\\\", "\\");
      if (result[1] === undefined) this.results.set(name, undefined);
      else this.#failed = { name, text: "" };
    } else if (this.#failed !== undefined) {
      if (line !== "  ...") this.#failed.text += `${line}\n`;
      else {
        this.results.set(this.#failed.name, this.#failed.text);
        this.#failed = undefined;
      }
    }
  }
}
