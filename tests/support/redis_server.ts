/**
 * A real redis-server for tests.
 *
 * @module
 */

import { writeFileSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { createClient } from "@redis/client";
import { freePort, KeptProcess, READY_MS, startKept } from "./kept_server.ts";
import { program } from "./programs/program.ts";

export interface RedisOptions {
  /** Additional settings, as in redis.conf. They override the defaults. */
  readonly config?: Readonly<Record<string, string>>;
  /**
   * True to store every write on disk before the response, so that `kill` and `restart` lose nothing. Default
   * false.
   */
  readonly persist?: boolean;
  /** The lines of a sentinel's configuration file. With them, the server is a sentinel. */
  readonly sentinel?: readonly string[];
  readonly program?: "valkey-server";
}

export type Reply = string | number | null | Reply[];

export class RedisServer {
  readonly port: number;
  readonly url: string;
  readonly #directory: string;
  readonly #program: string;
  readonly #settings: readonly string[];
  readonly #password: string | undefined;
  #process: KeptProcess | undefined;

  private constructor(port: number, directory: string, options: RedisOptions) {
    this.port = port;
    this.url = `redis://127.0.0.1:${port}`;
    this.#directory = directory;
    this.#program = options.program ?? PROGRAM;
    const settings: Record<string, string> = {
      port: String(port),
      bind: "127.0.0.1",
      dir: directory,
      save: "",
      appendonly: options.persist === true ? "yes" : "no",
      appendfsync: "always",
      "maxmemory-policy": "noeviction",
      ...options.config,
    };
    this.#password = settings.requirepass;
    const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]);
    const file = `${directory}/sentinel.conf`;
    if (options.sentinel) writeFileSync(file, `${options.sentinel.join("\n")}\n`);
    this.#settings = options.sentinel ? [file, ...flags, "--sentinel"] : flags;
  }

  static start(options: RedisOptions): Promise<RedisServer> {
    return startKept(PROGRAM, async (directory) => new RedisServer(await freePort(), directory, options));
  }

  /** Starts the process again with the same port and folder. */
  async restart(): Promise<void> {
    await this.kill();
    this.#process = await KeptProcess.spawn(program(this.#program), this.#settings, this.#directory);
    await this.#process.ready(
      `redis-server on port ${this.port}`,
      async () => (await this.command("PING").catch(() => undefined)) === "PONG",
    );
  }

  /** Kills the process, like a crash. Resolves when it has ended. */
  async kill(): Promise<void> {
    await this.#process?.end("SIGKILL");
    this.#process = undefined;
  }

  /** Stops the process without ending it, like a machine that hangs. Connections stay open. */
  freeze(): void {
    this.#process?.signal("SIGSTOP");
  }

  thaw(): void {
    this.#process?.signal("SIGCONT");
  }

  /** Makes snapshots fail, as a full disk does, or work again. While they fail, Redis refuses writes. */
  async failSnapshots(fail: boolean): Promise<void> {
    const file = `${this.#directory}/dump.rdb`;
    await rm(file, { recursive: true, force: true });
    if (fail) await mkdir(file);
    await this.command("CONFIG", "SET", "save", "3600 1");
    await this.command("BGSAVE");
  }

  /**
   * Sends one command with its own connection, like redis-cli.
   *
   * @throws {Error} if Redis cannot be reached, or returns an error.
   */
  async command(...args: (string | Uint8Array)[]): Promise<Reply> {
    const client = createClient({
      url: this.url,
      password: this.#password ?? "",
      RESP: 2,
      disableClientInfo: true,
      socket: { reconnectStrategy: false },
      commandOptions: { timeout: READY_MS, rejectInFlight: true },
    });
    // Without a listener an error would end the process. The command is rejected too.
    client.on("error", () => {});
    await client.connect();
    try {
      return await client.sendCommand<Reply>(
        args.map((arg) => (typeof arg === "string" ? arg : Buffer.from(arg))),
      );
    } finally {
      if (client.isOpen) client.destroy();
    }
  }

  /** Ends the process and removes its folder. May be called twice. */
  async stop(): Promise<void> {
    await this.kill();
    await rm(this.#directory, { recursive: true, force: true });
  }
}

/** Starts a Redis with `maxmemory-policy noeviction`, and waits until it responds. */
export function startRedis(options: RedisOptions = {}): Promise<RedisServer> {
  return RedisServer.start(options);
}

const PROGRAM = "redis-server";
