/**
 * The port to your own Postgres client.
 *
 * @module
 */
import { InvalidOptionError } from "../kit/core.ts";

export type Params = (string | Uint8Array)[];
type Rows = readonly object[];
type Reply = PromiseLike<Rows | { readonly rows: Rows }>;

/** Runs one statement with parameters `$1`, `$2`, … Returns its rows. */
export type PostgresQuery = (text: string, params: Params) => Reply;

/** The same. With `prepare`, the statement gets a name if the client leaves that choice to its caller. */
export type Query = (text: string, params: Params, prepare?: boolean) => Reply;

/** Calls `onMessage` with the payload of each notification. Returns a function that ends it. */
export type PostgresListen = (
  channel: string,
  onMessage: (payload: string) => void,
  onEnd: (error: Error) => void,
) => Promise<() => unknown>;

/**
 * A client or a transaction: of `postgres`, `Bun.sql`, `pg`, Neon, PGlite, Drizzle, Kysely or Prisma. For any
 * other library, give a function.
 */
export type PostgresClient =
  | PostgresQuery
  | { query(text: string, params?: never[]): PromiseLike<unknown> }
  | { unsafe(text: string, params?: never[]): PromiseLike<unknown> }
  | { execute(statement: never): PromiseLike<unknown> }
  | { executeQuery(statement: never): PromiseLike<unknown> }
  | { $queryRawUnsafe(text: string, ...params: never[]): PromiseLike<unknown> };

/** The methods with which libraries run a statement. */
interface Methods {
  /** Of `pg`, Neon and PGlite. */
  query?: PostgresQuery;
  /** Of `postgres` and `Bun.sql`. */
  unsafe?(text: string, params: unknown[], options: { prepare: boolean }): Reply;
  /** Of `postgres`. */
  typed?(value: unknown, type: number): unknown;
  /** Of Drizzle. Takes anything that can turn itself into a statement. */
  execute?(statement: { getSQL(): { toQuery(): { sql: string; params: Params } } }): Reply;
  /** Of Kysely. */
  withoutPlugins?(): { executeQuery(statement: { sql: string; parameters: Params }): Reply };
  /** Of Prisma. */
  $queryRawUnsafe?(text: string, ...params: Params): Reply;
}

/** The numbers of Postgres' types. */
const BYTEA = 17;
const TEXT = 25;

/** @throws {InvalidOptionError} if the client has no method that runs a statement. */
export function queryFunctionOf(client: PostgresClient): Query {
  const any = Object(client) as Methods;
  // Neon has `unsafe` too, but it does not run statements.
  if (typeof any.query === "function") return (text, params) => any.query?.(text, params) as Reply;
  if (typeof any.unsafe === "function") {
    // `postgres` needs a second round trip for types that it does not know.
    const typed = (value: string | Uint8Array) =>
      any.typed?.(value, typeof value === "string" ? TEXT : BYTEA) ?? value;
    return (text, params, prepare = false) => any.unsafe?.(text, params.map(typed), { prepare }) as Reply;
  }
  if (typeof any.execute === "function")
    return (sql, params) => any.execute?.({ getSQL: () => ({ toQuery: () => ({ sql, params }) }) }) as Reply;
  if (typeof any.withoutPlugins === "function")
    return (sql, parameters) => any.withoutPlugins?.().executeQuery({ sql, parameters }) as Reply;
  if (typeof any.$queryRawUnsafe === "function")
    return (text, params) => any.$queryRawUnsafe?.(text, ...params) as Reply;
  if (typeof client === "function") return (text, params) => client(text, params);
  throw new InvalidOptionError(
    "Cannot use the Postgres broker: client cannot run statements; give a client of postgres, pg, Bun.sql, Drizzle, Kysely, Prisma, Neon or PGlite, or a function",
  );
}

/**
 * True for a pool or a whole client, whose statements are not part of a transaction. False for a single
 * connection of `pg`, because the caller may have begun one.
 */
export function isOutsideTransaction(client: PostgresClient): boolean {
  const any = Object(client) as Readonly<Record<string, unknown>>;
  const has = (method: string) => typeof any[method] === "function";
  // Only Kysely has this property.
  if (typeof any.isTransaction === "boolean") return !any.isTransaction;
  return (
    typeof any.totalCount === "number" ||
    has("$connect") ||
    (has("begin") && !has("savepoint")) ||
    (has("transaction") && !has("rollback") && !has("savepoint"))
  );
}

interface Globals {
  readonly process?: {
    getBuiltinModule?(name: "node:util"): { types: { isProxy(value: unknown): boolean } } | undefined;
  };
}

/**
 * True if the client sends a statement to the same place for every caller. A proxy may pick the transaction
 * or the database of its caller. False if the runtime cannot tell.
 */
export function isSameForAllCallers(client: PostgresClient): boolean {
  const isProxy = (globalThis as Globals).process?.getBuiltinModule?.("node:util")?.types.isProxy;
  return isProxy !== undefined && ![client, driverOf(client)].some(isProxy) && isOutsideTransaction(client);
}

/**
 * True if a reply with the column `pid` shows that no pooler is in between. A pooler gives its clients a
 * made-up process id. Only `postgres` reveals the id that it was given.
 */
export function isDirect(reply: Awaited<Reply>): boolean {
  const { state, 0: row } = reply as { state?: { pid?: number }; 0?: object };
  return state?.pid !== undefined && Object.values(row ?? {}).includes(state.pid);
}

/**
 * Returns the first columns of a row under these names. A client may rename columns, as `postgres.pascal`
 * does. Their order counts then.
 */
export function withNames<Row>(row: Row, names: readonly string[]): Row {
  if (names.every((name) => name in Object(row))) return row;
  const values = Object.values(row as object);
  return Object.fromEntries(names.map((name, at) => [name, values[at]])) as Row;
}

/** Returns the client below Drizzle, or else the client itself. */
export function driverOf(client: PostgresClient): unknown {
  return (client as { $client?: unknown }).$client ?? client;
}

/** Returns the password of `postgres`, `Bun.sql` or `pg`, or else `""`. Other clients hide theirs. */
export function passwordOf(client: PostgresClient): string {
  const driver = Object(driverOf(client));
  const { pass, password, connectionString } = Object(driver.options ?? driver);
  const inUrl = /\/\/[^:]*:(.*)@/.exec(connectionString)?.[1];
  return [inUrl, pass, password].find((one) => typeof one === "string") ?? "";
}

/** True for Neon's `neon()`, which sends HTTP requests. Other functions have no `query`. */
export function isNeonOverHttp(client: PostgresClient): boolean {
  const driver = driverOf(client);
  return typeof driver === "function" && "query" in driver;
}
