/**
 * A real nats-server for tests, with JetStream on disk and a WebSocket listener.
 *
 * @module
 */
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort, KeptProcess, startKept } from "./kept_server.ts";
import { program } from "./programs/program.ts";

export type NatsVersion = "2.9" | "2.10" | "newest";

export interface NatsServerOptions {
  /** Default `2.10`. */
  readonly version?: NatsVersion;
  /** Additional lines for the configuration, such as `authorization { … }`. */
  readonly config?: string;
  /** The largest message, in bytes. Default 8 MiB. */
  readonly maxPayload?: number;
  /** True to enable JetStream. Default true. */
  readonly jetStream?: boolean;
  /** The most bytes of all streams on disk. Default: most of the disk. */
  readonly maxFileStore?: number;
  /** The most messages of a pull. Default: no limit. */
  readonly maxRequestBatch?: number;
  /** The name by which leaf nodes reach its JetStream. */
  readonly domain?: string | undefined;
  /** Its name in a cluster. Default `eddy-test`. */
  readonly name?: string;
  /** Default 0, for a free port. */
  readonly webSocketPort?: number;
}

export class NatsServer {
  /** The port for plain NATS clients. */
  readonly port: number;
  readonly webSocketPort: number;
  /** The address of the WebSocket listener. */
  readonly url: string;
  /** The address for plain NATS clients. */
  readonly tcpUrl: string;
  readonly #program: string;
  readonly #directory: string;
  readonly #config: (jetStream: boolean) => string;
  readonly #jetStream: boolean;
  #lines: string;
  #process: KeptProcess | undefined;

  private constructor(port: number, webSocketPort: number, directory: string, options: NatsServerOptions) {
    this.port = port;
    this.webSocketPort = webSocketPort;
    this.url = `ws://127.0.0.1:${webSocketPort}`;
    this.tcpUrl = `nats://127.0.0.1:${port}`;
    this.#program = program(`nats-server-${options.version ?? "2.10"}`);
    this.#directory = directory;
    this.#lines = options.config ?? "";
    this.#jetStream = options.jetStream ?? true;
    const { domain, maxFileStore, maxRequestBatch } = options;
    const more =
      (domain === undefined ? "" : `, domain: ${domain}`) +
      (maxFileStore === undefined ? "" : `, max_file_store: ${maxFileStore}`) +
      (maxRequestBatch === undefined ? "" : `, limits { max_request_batch: ${maxRequestBatch} }`);
    this.#config = (jetStream) => `
      host: "127.0.0.1"
      port: ${port}
      server_name: "${options.name ?? "eddy-test"}"
      max_payload: ${options.maxPayload ?? 8 * 1024 * 1024}
      ${!jetStream ? "" : `jetstream { store_dir: "${join(directory, "store")}"${more} }`}
      websocket { host: "127.0.0.1", port: ${webSocketPort}, no_tls: true }
      ${this.#lines}
    `;
  }

  static start(options: NatsServerOptions): Promise<NatsServer> {
    return startKept(
      "nats-server",
      async (directory) =>
        new NatsServer(await freePort(), options.webSocketPort || (await freePort()), directory, options),
    );
  }

  /** Returns the folder with the messages of a stream. */
  messagesFolder(stream: string): string {
    return join(this.#directory, "store/jetstream/$G/streams", stream, "msgs");
  }

  /**
   * Starts the process (again) with the same ports and data, with or without JetStream. Kills a running one
   * first.
   */
  async restart(jetStream = this.#jetStream): Promise<void> {
    await this.kill();
    const file = join(this.#directory, "nats.conf");
    await writeFile(file, this.#config(jetStream));
    this.#process = await KeptProcess.spawn(this.#program, ["-c", file], this.#directory);
    await this.#process.ready(`nats-server on port ${this.port}`, () => this.#answers());
  }

  /** Shuts the server down, and starts it with other additional lines in its configuration. */
  async reconfigure(lines: string): Promise<void> {
    await this.shutDown();
    this.#lines = lines;
    await this.restart();
  }

  /** Kills the process and removes its streams, like a machine that is lost. */
  async loseDisk(): Promise<void> {
    await this.kill();
    await rm(join(this.#directory, "store"), { recursive: true });
  }

  /** Kills the process, like a crash. Resolves when it has ended. */
  async kill(): Promise<void> {
    await this.#process?.end("SIGKILL");
    this.#process = undefined;
  }

  /** Ends the process gracefully, with time to write its state. Resolves when it has ended. */
  async shutDown(): Promise<void> {
    await this.#process?.end("SIGTERM");
    this.#process = undefined;
  }

  /**
   * Stops the process without ending it, like a machine that hangs. Connections stay open. Resolves when it
   * has stopped.
   */
  async freeze(): Promise<void> {
    const running = this.#process;
    running?.signal("SIGSTOP");
    while (running !== undefined && !(await running.standsStill())) await Bun.sleep(1);
  }

  thaw(): void {
    this.#process?.signal("SIGCONT");
  }

  /** Ends the process and removes its folder. May be called twice. */
  async stop(): Promise<void> {
    await this.kill();
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #answers(): Promise<boolean> {
    try {
      const response = await fetch(`http://127.0.0.1:${this.webSocketPort}/`);
      await response.body?.cancel();
      return true;
    } catch {
      return false;
    }
  }
}

/** Starts a nats-server and waits until its WebSocket listener responds. */
export function startNats(options: NatsServerOptions = {}): Promise<NatsServer> {
  return NatsServer.start(options);
}
