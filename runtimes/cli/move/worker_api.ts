/**
 * Sends the requests of `move` to a Worker whose address is given as `worker:URL`.
 *
 * @module
 */
import { OBJECT_BROKER } from "../../../adapters/sqlite/connection/durable_object_driver.ts";
import { isToken } from "../../../src/http/auth.ts";
import type { MoveOffer } from "../../../src/http/routes/move.ts";
import type { Context } from "../command.ts";
import { CommandError, UsageError } from "../input/flags.ts";
import { PartitionNeeded } from "../partitions/choice.ts";
import { type Api, ApiError, type ApiRequest, request } from "../store/api.ts";

/** A bare `https://` means Redis. */
export const WORKER_SCHEME = "worker:";

export class WorkerApi {
  readonly origin: string;
  readonly #api: Api;
  readonly #flag: string;
  /** The variable that has the token. */
  readonly #variable: string;

  /**
   * @param prefix begins the names of the variables.
   * @throws {UsageError} if the address or the token cannot be used.
   */
  constructor(address: string, flag: string, prefix: string, { env, platform, shell }: Context) {
    const names = [`${prefix}EDDY_HTTP_TOKEN`, `${prefix}EDDY_TOKEN`] as const;
    this.#variable = names.find((name) => shell.permits?.("env", name) !== false && env[name]) ?? names[1];
    this.#flag = flag;
    const url = URL.parse(address.slice(WORKER_SCHEME.length));
    if (url === null || !/^https?:$/.test(url.protocol))
      throw new UsageError(`Invalid ${flag}: malformed URL. Write worker:https://HOST/PATH`);
    if (url.username !== "" || url.password !== "")
      throw new UsageError(
        `Invalid ${flag}: it contains credentials. Put the token into ${names[1]} instead`,
      );
    const token = env[this.#variable];
    if (!token) throw new UsageError(`Missing ${this.#variable}: ${flag} needs the Worker's token`);
    if (!isToken(token))
      throw new UsageError(`Invalid ${this.#variable}: expected printable ASCII without spaces`);
    this.origin = url.origin;
    this.#api = { url, token, platform };
  }

  /** @throws {CommandError} unless the Worker keeps its jobs in Durable Objects. */
  async offer(): Promise<MoveOffer> {
    const offer = await this.#send<MoveOffer>({ expects: "queues", body: {} });
    if (offer.broker === OBJECT_BROKER) return offer;
    throw new CommandError(
      `${this.origin} keeps its jobs in ${offer.broker}, not in Durable Objects. Set ${this.#flag} to that broker`,
    );
  }

  async call(queue: string, verb: string, given: readonly unknown[]): Promise<unknown> {
    // JSON would turn a missing argument into null.
    const args = given.slice(0, given.findLastIndex((one) => one !== undefined) + 1);
    const body = { call: { queue, verb, args } };
    return (await this.#send<{ value: unknown }>({ expects: "value", body })).value ?? undefined;
  }

  async #send<Reply>(options: ApiRequest<Reply>): Promise<Reply> {
    try {
      return await request(this.#api, "/move", options);
    } catch (error) {
      if (error instanceof PartitionNeeded)
        throw new UsageError(
          `The Worker has partitions. End ${this.#flag} with /partitions/NAME, for one of ${error.names.join(", ")}`,
        );
      if (!(error instanceof CommandError)) throw error;
      throw new CommandError(this.#explained(error));
    }
  }

  #explained(error: CommandError): string {
    const { status, reply } =
      error instanceof ApiError ? error : { status: 0, reply: {} as ApiError["reply"] };
    if (reply.code === "unauthorized" || reply.code === "read-only")
      return `${this.origin} refused the token. Set ${this.#variable} to the Worker's token for full access`;
    if (status === 404 && (reply.code ?? "not-found") === "not-found")
      return `${this.origin} cannot move jobs. Deploy the Worker with this version of Eddy, and set ${this.#flag} to its address before /v1`;
    return error.message
      .replace(" Is a worker with --http running there?", ` Check ${this.#flag}`)
      .replaceAll("--url", this.#flag)
      .replaceAll("EDDY_TOKEN to", `${this.#variable} to`);
  }
}
