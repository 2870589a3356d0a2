/**
 * Runs a server for tests, with its own ports and folder. It ends with the test's process, even if that is
 * killed.
 *
 * @module
 */
import { mkdtemp, readFile } from "node:fs/promises";
import { createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pollPauseMs } from "./until.ts";

/** Where servers keep their data. The test runner sets it, and benchmarks use the disk. */
const SERVERS_FOLDER: string = process.env.TEST_SERVERS_FOLDER ?? tmpdir();

/** The time limit for a server's start, in milliseconds. */
export const READY_MS = 60_000;

/**
 * Starts a server in a new folder, whose name begins with `eddy-` and `name`.
 *
 * @throws {Error} when five attempts to start it failed.
 */
export async function startKept<S extends { restart(): Promise<void>; stop(): Promise<void> }>(
  name: string,
  make: (directory: string) => Promise<S>,
): Promise<S> {
  // Another process may take a port after it was chosen. Then others are chosen.
  for (let attempt = 1; ; attempt++) {
    const server = await make(await mkdtemp(join(SERVERS_FOLDER, `eddy-${name}-`)));
    try {
      await server.restart();
      return server;
    } catch (error) {
      await server.stop();
      if (attempt === 5) throw error;
    }
  }
}

/** A shell script that prints the server's process id, and ends the server when standard input closes. */
const KEEPER = `
  directory=$1; shift
  exec 3<&0
  "$@" >>"$directory/log" 2>&1 </dev/null 3<&- &
  server=$!
  echo $server
  (read -r line <&3; kill -9 $server; rm -rf "$directory") >/dev/null 2>&1 &
  guard=$!
  wait $server
  kill $guard
`;

/**
 * A server below a shell that waits for the end of its standard input. The pipe closes with this process,
 * however it ends. Then the shell ends the server and removes its folder.
 */
export class KeptProcess {
  readonly #shell: Bun.Subprocess<"pipe", "pipe", "ignore">;
  readonly #pid: number;
  readonly #directory: string;
  #exited = false;
  #wasSignalled = false;

  private constructor(shell: Bun.Subprocess<"pipe", "pipe", "ignore">, pid: number, directory: string) {
    this.#shell = shell;
    this.#pid = pid;
    this.#directory = directory;
    shell.exited.then(async () => {
      this.#exited = true;
      // Ctrl+C reaches the shell and the server too.
      if (shell.signalCode === "SIGINT") return;
      // A test would only report a lost connection.
      if (!this.#wasSignalled) console.error(`The server in ${directory} has ended: ${await this.#log()}`);
    });
  }

  /** Starts the program without waiting until it responds. Its output goes to `log` in its folder. */
  static async spawn(program: string, args: readonly string[], directory: string): Promise<KeptProcess> {
    const shell = Bun.spawn(["bash", "-c", KEEPER, program, directory, program, ...args], {
      stdin: "pipe",
      stdout: "pipe",
      stderr: "ignore",
    });
    const reader = shell.stdout.getReader();
    let line = "";
    while (!line.includes("\n")) {
      const { value, done } = await reader.read();
      if (done) throw new Error(`Cannot start ${program}: its shell ended`);
      line += new TextDecoder().decode(value);
    }
    reader.releaseLock();
    return new KeptProcess(shell, Number(line), directory);
  }

  /**
   * Resolves when `answers` resolves with true.
   *
   * @throws {Error} with the end of the log, when the process ended or took more than `withinMs`.
   */
  async ready(what: string, answers: () => Promise<boolean>, withinMs = READY_MS): Promise<void> {
    const startedAt = performance.now();
    while (!(await answers())) {
      const waitedMs = performance.now() - startedAt;
      if (this.#exited || waitedMs > withinMs)
        throw new Error(`${what} did not come up: ${await this.#log()}`);
      await Bun.sleep(pollPauseMs(waitedMs));
    }
  }

  async standsStill(): Promise<boolean> {
    const status = await readFile(`/proc/${this.#pid}/stat`, "utf8").catch(() => "0 (gone) T");
    return /\) [Tt] /.test(`${status} `);
  }

  signal(name: NodeJS.Signals): void {
    this.#wasSignalled = true;
    send(this.#pid, name);
  }

  /** Sends a signal to the process, and then to its children. */
  async signalAll(name: NodeJS.Signals): Promise<void> {
    this.signal(name);
    const children = await readFile(`/proc/${this.#pid}/task/${this.#pid}/children`, "utf8").catch(() => "");
    for (const pid of children.split(" ").filter(Boolean)) send(Number(pid), name);
  }

  /** Ends the process. Resolves when it has ended. */
  async end(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    if (!this.#exited) {
      this.signal(signal);
      // A stopped process ignores every signal but SIGKILL until it continues.
      this.signal("SIGCONT");
    }
    await this.#shell.exited;
  }

  async #log(): Promise<string> {
    const text = await readFile(join(this.#directory, "log"), "utf8").catch(() => "no log");
    return text.slice(-1000);
  }
}

function send(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // It has already ended.
  }
}

/** The ports are below those that the system gives to other sockets. */
const PORTS = { first: 11_000, blocks: 450, perBlock: 20 } as const;
const ownPorts: number[] = [];

/**
 * Returns a free port that no other call returns, in any test process. A process reserves a block of ports by
 * listening on the block's first one until it ends.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = ownPorts.pop();
    const first = PORTS.first + Math.floor(Math.random() * PORTS.blocks) * PORTS.perBlock;
    const server = await listenOn(port ?? first);
    if (server === undefined) continue;
    if (port !== undefined) return new Promise((resolve) => server.close(() => resolve(port)));
    server.unref();
    for (let next = 1; next < PORTS.perBlock; next++) ownPorts.push(first + next);
  }
}

/** Resolves with undefined if the port is in use. */
export function listenOn(port: number): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) =>
      error.code === "EADDRINUSE" ? resolve(undefined) : reject(error),
    );
    server.listen(port, "127.0.0.1", () => resolve(server));
  });
}
