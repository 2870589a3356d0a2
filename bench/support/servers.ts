/**
 * Starts the servers for the benches, each in its own process.
 *
 * @module
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { PostgresServer } from "../../tests/support/postgres_server.ts";
import { type RedisServer, startRedis } from "../../tests/support/redis_server.ts";
import { Child } from "./child.ts";

const TOKEN = "bench-token";

/** Starts a redis-server with Redis over HTTP in front of it. Neither writes to disk. */
export interface RedisHttp {
  readonly server: RedisServer;
  readonly url: string;
  readonly token: string;
  stop(): Promise<void>;
}

export async function startRedisHttp(): Promise<RedisHttp> {
  const server = await startRedis();
  const gateway = new Child("gateway.ts", { redis: server.url, token: TOKEN }, { limitMs: 3_600_000 });
  try {
    const { url } = await gateway.next<{ url: string }>();
    return {
      server,
      url,
      token: TOKEN,
      async stop() {
        await gateway.end();
        await server.stop();
      },
    };
  } catch (error) {
    await gateway.end();
    await server.stop();
    throw error;
  }
}

/** A temporary folder. */
export class Scratch {
  readonly folder = mkdtempSync(join(tmpdir(), "eddy-bench-"));
  #files = 0;

  /** Returns a path where no file exists yet. */
  file(): string {
    this.#files += 1;
    return join(this.folder, `jobs-${this.#files}.db`);
  }

  remove(): void {
    rmSync(this.folder, { recursive: true, force: true });
  }
}

/** Eddy claims and acks plain jobs with `off`. The other queues follow the database. */
export type SynchronousCommit = "on" | "off";

/** Creates an empty database, so that no run inherits dead rows. Returns its URL. */
export async function newDatabase(server: PostgresServer, commit: SynchronousCommit): Promise<string> {
  const name = `bench_${crypto.randomUUID().slice(0, 8)}`;
  const sql = server.client(1);
  await sql.unsafe(`create database ${name}`);
  await sql.unsafe(`alter database ${name} set synchronous_commit = ${commit}`);
  await sql.end();
  return new URL(name, server.url).href;
}
