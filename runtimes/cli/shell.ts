/**
 * The features that Eddy's commands need from a runtime besides the Platform. For everything else they use
 * Node's modules, which all runtimes have.
 *
 * @module
 */
import type { SqlSource } from "../../adapters/sqlite/mod.ts";
import type { Platform } from "../../src/platform.ts";
import type { Address, FetchHandler, HttpServer } from "../address.ts";

/** How users start a command. */
interface Invocations {
  /** The text before the name of any command: `"bun --bun eddy"`. It must never download a package. */
  readonly any: string;
  /**
   * Returns how to start a command that has a script of its own: `npm run NAME --`. Only in Eddy's checkout.
   */
  script?(name: string): string;
}

export interface Shell {
  readonly platform: Platform;
  /** The program, and its first arguments, that run Eddy's commands in another process. */
  readonly program: readonly [string, ...string[]];
  /** How users start commands in the current folder. */
  readonly start: Invocations;
  /**
   * Returns a hint how to grant a permission that the runtime refused.
   *
   * @param flags the flags that grant it: `"--allow-read"`.
   */
  permissionHint?(command: string, flags: string): string;
  /** True if the process may use this file or variable without asking. Default: it may. */
  readonly permits?: (kind: "read" | "env", name: string) => boolean;
  /** The `.env` files that the runtime loads by itself. Later ones override earlier ones. */
  readonly preloadedEnvFiles?: readonly string[];
  /** Imports a file of the user, where the runtime's own `import()` may not be enough. */
  importFile?(path: string, importNatively: () => Promise<unknown>): Promise<unknown>;
  /** Returns the runtime's arguments that start this program again. Default: from `process.execArgv`. */
  restartArgs?(): readonly string[];
  /** Returns standard input. */
  stdin(): AsyncIterable<Uint8Array>;
  /** Loads the driver for a SQLite file. Does not open the file yet. */
  sqlite(file: string): Promise<SqlSource>;
  /**
   * Starts an HTTP server that handles requests with `fetch`.
   *
   * @throws {InvalidOptionError} when the address is taken or not allowed.
   */
  serve(address: Address, fetch: FetchHandler): Promise<HttpServer>;
}
