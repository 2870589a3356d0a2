/**
 * A real RabbitMQ for tests. It takes several seconds to start, so tests of a file should share one.
 *
 * @module
 */
import { rm, writeFile } from "node:fs/promises";
import { createConnection, createServer } from "node:net";
import { delimiter, dirname, join } from "node:path";
import { $ } from "bun";
import { RabbitMqBroker } from "../../adapters/rabbitmq/mod.ts";
import { KeptProcess, startKept } from "./kept_server.ts";
import { program } from "./programs/program.ts";

/** Erlang starts slowly, and more so on a busy machine. */
const STARTS_WITHIN_MS = 120_000;

/** RabbitMQ's own tools and outgoing connections take ports above these. */
const PORTS = { from: 20_000, to: 25_000 } as const;

export class RabbitMqServer {
  readonly port: number;
  readonly url: string;
  readonly #directory: string;
  #names: KeptProcess | undefined;
  #process: KeptProcess | undefined;

  constructor(port: number, directory: string) {
    this.port = port;
    this.url = `amqp://guest:guest@127.0.0.1:${port}`;
    this.#directory = directory;
  }

  connect(): RabbitMqBroker {
    return new RabbitMqBroker({ url: this.url });
  }

  /** Starts the process (again) with the same port and data. Kills a running one first. */
  async restart(): Promise<void> {
    await this.kill();
    await writeFile(join(this.#directory, "plugins"), "[].");
    const run = (name: string) => KeptProcess.spawn("env", this.#command(name), this.#directory);
    // Otherwise the server starts this program, which goes on after its end.
    this.#names ??= await run("epmd");
    this.#process = await run("rabbitmq-server");
    const answers = () => isListening(this.port);
    await this.#process.ready(`RabbitMQ on port ${this.port}`, answers, STARTS_WITHIN_MS);
  }

  /** Runs a command of `rabbitmqctl`. */
  async control(...args: string[]): Promise<void> {
    await $`env ${this.#command("rabbitmqctl")} ${args}`.quiet();
  }

  /** Returns the arguments of `env` that run a program with the server's settings. */
  #command(name: string): string[] {
    const home = this.#directory;
    const env = {
      PATH: dirname(program("erl")) + delimiter + process.env.PATH,
      HOME: home,
      ERL_EPMD_PORT: String(this.port + 1),
      ERL_EPMD_ADDRESS: "127.0.0.1",
      // Idle schedulers would spin, and take the processor from other tests.
      ERL_FLAGS: "+sbwt none +sbwtdcpu none +sbwtdio none",
      // Without it, a shell would be in between, and a kill would only end the shell.
      RUNNING_UNDER_SYSTEMD: "1",
      RABBITMQ_CONF_ENV_FILE: "/dev/null",
      RABBITMQ_CONFIG_FILE: join(home, "none"),
      RABBITMQ_DIST_PORT: String(this.port + 2),
      RABBITMQ_ENABLED_PLUGINS_FILE: join(home, "plugins"),
      RABBITMQ_LOG_BASE: home,
      RABBITMQ_LOGS: "-",
      RABBITMQ_MNESIA_BASE: join(home, "data"),
      RABBITMQ_NODE_IP_ADDRESS: "127.0.0.1",
      RABBITMQ_NODE_PORT: String(this.port),
      // Only a crash of the whole machine would need this.
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: "-ra wal_sync_method none",
      RABBITMQ_NODENAME: `eddy${this.port}@localhost`,
    };
    const settings = Object.entries(env).map(([name, value]) => `${name}=${value}`);
    return [...settings, program(name)];
  }

  /** Kills the process, like a crash. Resolves when it has ended. */
  async kill(): Promise<void> {
    await this.#process?.end("SIGKILL");
    this.#process = undefined;
  }

  /** Ends the process and removes its folder. May be called twice. */
  async stop(): Promise<void> {
    await this.kill();
    await this.#names?.end("SIGKILL");
    await rm(this.#directory, { recursive: true, force: true });
  }
}

export function startRabbitMq(): Promise<RabbitMqServer> {
  return startKept("rabbitmq", async (directory) => new RabbitMqServer(await freePorts(), directory));
}

/** Returns the first of three ports that were free a moment ago. */
async function freePorts(): Promise<number> {
  const port = PORTS.from + Math.floor((Math.random() * (PORTS.to - PORTS.from)) / 3) * 3;
  const free = await Promise.all([port, port + 1, port + 2].map(isFree));
  return free.every((one) => one) ? port : freePorts();
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

function isListening(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection(port, "127.0.0.1");
    socket.once("error", () => resolve(false));
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
  });
}
