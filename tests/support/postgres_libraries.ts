/**
 * The libraries with which people reach Postgres.
 *
 * @module
 */
import { mkdtemp, rm } from "node:fs/promises";
import { join, resolve } from "node:path";
import { PGlite } from "@electric-sql/pglite";
import { Pool as NeonPool } from "@neondatabase/serverless";
import { PrismaPg } from "@prisma/adapter-pg";
import { SQL } from "bun";
import { drizzle as drizzlePg } from "drizzle-orm/node-postgres";
import { drizzle as drizzlePostgres } from "drizzle-orm/postgres-js";
import { Kysely, ParseJSONResultsPlugin, PostgresDialect } from "kysely";
import pg from "pg";
import postgres from "postgres";
import type { PostgresClient } from "../../adapters/postgres/mod.ts";
import { generatePrisma } from "./prisma_client.ts";

type Work = (tx: PostgresClient) => Promise<void>;

export interface Library {
  /** The client for a broker. */
  readonly client: PostgresClient;
  /** Runs `work` in a transaction, and rolls it back if `work` throws. */
  begin(work: Work): Promise<unknown>;
  end(): Promise<unknown>;
}

/** Opens each library. Those of Neon need a proxy in front of the server. */
export const LIBRARIES: Readonly<Record<string, (url: string) => Library | Promise<Library>>> = {
  postgres: (url) => {
    const client = postgres(url, { max: 4, onnotice: () => {} });
    return { client, begin: (work) => client.begin((tx) => work(tx)), end: () => client.end() };
  },
  pg: (url) => ofPool(new pg.Pool({ connectionString: url, max: 4 })),
  "Bun.sql": (url) => {
    const client = new SQL(url, { max: 4 });
    return { client, begin: (work) => client.begin((tx) => work(tx)), end: () => client.end() };
  },
  "Neon over WebSocket": (url) => ofPool(new NeonPool({ connectionString: url, max: 4 })),
  PGlite: () => {
    const client = new PGlite();
    return { client, begin: (work) => client.transaction((tx) => work(tx)), end: () => client.close() };
  },
  "Drizzle on pg": (url) => {
    const client = drizzlePg(url);
    return { client, begin: (work) => client.transaction((tx) => work(tx)), end: () => client.$client.end() };
  },
  "Drizzle on postgres": (url) => {
    const client = drizzlePostgres(url);
    return { client, begin: (work) => client.transaction((tx) => work(tx)), end: () => client.$client.end() };
  },
  Kysely: (url) => {
    const dialect = new PostgresDialect({ pool: new pg.Pool({ connectionString: url }) });
    // A plugin that changes results.
    const client = new Kysely({ dialect, plugins: [new ParseJSONResultsPlugin()] });
    const begin = (work: Work) => client.transaction().execute((tx) => work(tx));
    return { client, begin, end: () => client.destroy() };
  },
  Prisma: async (url) => {
    const folder = await mkdtemp(resolve(import.meta.dir, "../node_modules/.prisma-"));
    await generatePrisma(folder);
    const { PrismaClient } = await import(join(folder, "generated/prisma/client.ts"));
    // By default Prisma gives up after 2 seconds, which a busy machine may need.
    const transactionOptions = { maxWait: 60_000, timeout: 60_000 };
    const adapter = new PrismaPg({ connectionString: url });
    const client = new PrismaClient({ adapter, transactionOptions });
    return {
      client,
      begin: (work) => client.$transaction((tx: PostgresClient) => work(tx)),
      async end() {
        await client.$disconnect();
        await rm(folder, { recursive: true });
      },
    };
  },
};

/** A pool of `pg` or of Neon. */
interface Pool {
  connect(): Promise<{ query(text: string): Promise<unknown>; release(): void }>;
  end(): Promise<void>;
}

function ofPool<P extends Pool & PostgresClient>(client: P) {
  const begin = async (work: Work) => {
    const tx = await client.connect();
    try {
      await tx.query("begin");
      await work(tx);
      await tx.query("commit");
    } catch (error) {
      await tx.query("rollback");
      throw error;
    } finally {
      tx.release();
    }
  };
  return { client, begin, end: () => client.end() };
}
