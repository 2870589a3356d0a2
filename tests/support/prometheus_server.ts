/**
 * A real Prometheus for tests, and its tool for rules.
 *
 * @module
 */
import { rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort, KeptProcess, startKept } from "./kept_server.ts";
import { program } from "./programs/program.ts";

/** One series of an answer. */
export interface Series {
  readonly metric: Readonly<Record<string, string>>;
  readonly value: readonly [at: number, value: string];
}

export class PrometheusServer {
  readonly #url: string;
  readonly #port: number;
  readonly #directory: string;
  readonly #config: string;
  #process: KeptProcess | undefined;

  private constructor(port: number, directory: string, config: string) {
    this.#url = `http://127.0.0.1:${port}`;
    this.#port = port;
    this.#directory = directory;
    this.#config = config;
  }

  /** Starts a server with this configuration. */
  static start(config: string): Promise<PrometheusServer> {
    return startKept(
      "prometheus",
      async (directory) => new PrometheusServer(await freePort(), directory, config),
    );
  }

  async restart(): Promise<void> {
    const config = join(this.#directory, "prometheus.yml");
    await writeFile(config, this.#config);
    const args = [
      `--config.file=${config}`,
      `--storage.tsdb.path=${join(this.#directory, "data")}`,
      `--web.listen-address=127.0.0.1:${this.#port}`,
    ];
    this.#process = await KeptProcess.spawn(program("prometheus"), args, this.#directory);
    await this.#process.ready("Prometheus", async () => {
      const response = await fetch(`${this.#url}/-/ready`).catch(() => undefined);
      return response?.ok === true;
    });
  }

  /** Ends the process and removes its folder. */
  async stop(): Promise<void> {
    await this.#process?.end("SIGKILL");
    await rm(this.#directory, { recursive: true, force: true });
  }

  /**
   * Returns the series that an expression has now.
   *
   * @throws {Error} with Prometheus' reason if the expression is invalid.
   */
  async query(expression: string): Promise<readonly Series[]> {
    const parameters = new URLSearchParams({ query: expression });
    const answer = (await (await fetch(`${this.#url}/api/v1/query?${parameters}`)).json()) as {
      readonly status: string;
      readonly error?: string;
      readonly data: { readonly result: readonly Series[] };
    };
    if (answer.status !== "success") throw new Error(`${expression}: ${answer.error}`);
    return answer.data.result;
  }
}
