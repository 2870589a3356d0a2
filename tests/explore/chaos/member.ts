/**
 * A place in a chaos run. When its process is killed, another one starts there with a new name.
 *
 * @module
 */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { notesFile } from "./notes.ts";
import type { ProcessSettings } from "./process.ts";
import { FROZEN, KILLED, type Troubles } from "./troubles.ts";

/** The program of its processes. */
export type Program =
  | "worker_main.ts"
  | "producer_main.ts"
  | "http_producer_main.ts"
  | "families/worker_main.ts"
  | "workflows/worker_main.ts";

export interface MemberOptions {
  readonly program: Program;
  readonly name: string;
  readonly broker: string;
  readonly env: Readonly<Record<string, string>>;
  readonly directory: string;
  readonly seed: number;
  /** Records the disturbances of its processes. */
  readonly troubles: Troubles;
}

/** True if a process was stopped before it could listen for the signal. It has written no notes then. */
function isUnbegun({ signalCode }: Bun.Subprocess<"pipe">, notes: string): boolean {
  return signalCode === "SIGTERM" && (!existsSync(notes) || statSync(notes).size === 0);
}

export class Member {
  /** The number of processes that ended without a SIGKILL or a stop. Must be 0. */
  readonly crashes: string[] = [];
  /** The number of processes so far. */
  starts = 0;
  readonly #options: MemberOptions;
  #process: Bun.Subprocess<"pipe"> | undefined;
  #thawed: (() => void) | undefined;
  #stopping = false;

  constructor(options: MemberOptions) {
    this.#options = options;
  }

  get isFrozen(): boolean {
    return this.#thawed !== undefined;
  }

  start(): void {
    const { program, broker, directory, seed, env, troubles } = this.#options;
    this.starts += 1;
    const name = this.#name;
    const settings: ProcessSettings = { broker, notes: notesFile(directory, name), name, seed };
    const started = Bun.spawn([process.execPath, join(import.meta.dir, program)], {
      env: { ...process.env, ...env, EDDY_CHAOS: JSON.stringify(settings) },
      stdio: ["pipe", "inherit", "inherit"],
    });
    this.#process = started;
    started.exited.then(() => {
      this.#thaw();
      // Killed by us, or by a job that kills its worker.
      if (started.signalCode === "SIGKILL") troubles.add(KILLED, name);
      else if (!this.#stopping || !(started.exitCode === 0 || isUnbegun(started, settings.notes))) {
        this.crashes.push(`${name} ended with ${started.signalCode ?? started.exitCode}`);
      }
      if (!this.#stopping) this.start();
    });
  }

  kill(): void {
    this.#process?.kill("SIGKILL");
  }

  /** Freezes its process for a while. Resolves when it continues. */
  async freeze(forMs: number): Promise<void> {
    const frozen = this.#process;
    this.#thawed = this.#options.troubles.begin(FROZEN, this.#name);
    frozen?.kill("SIGSTOP");
    await Bun.sleep(forMs);
    frozen?.kill("SIGCONT");
    // Another process may run here by now.
    if (frozen === this.#process) this.#thaw();
  }

  /**
   * Stops the process and resolves when it has ended. After `withinMs` it is killed, which counts as a crash.
   */
  async stop(withinMs: number): Promise<void> {
    this.#stopping = true;
    this.#process?.kill("SIGTERM");
    const late = setTimeout(() => {
      this.crashes.push(`${this.#options.name} did not stop within ${withinMs} ms`);
      this.kill();
    }, withinMs);
    await this.#process?.exited;
    clearTimeout(late);
  }

  /** Kills it. */
  async end(): Promise<void> {
    this.#stopping = true;
    this.kill();
    await this.#process?.exited;
  }

  get #name(): string {
    return `${this.#options.name}.${this.starts}`;
  }

  #thaw(): void {
    this.#thawed?.();
    this.#thawed = undefined;
  }
}
