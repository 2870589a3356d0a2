/**
 * Opening a broker from its description.
 *
 * @module
 */

import { readFile } from "node:fs/promises";
import type { SqlSource } from "../adapters/sqlite/mod.ts";
import type { Broker } from "../src/broker.ts";
import { InvalidOptionError } from "../src/errors.ts";
import type { Platform } from "../src/platform.ts";
import { type BrokerSpec, natsUrls, type OneNodeSpec } from "./broker_spec.ts";
import { refuseMissingPackage } from "./missing_package.ts";

/** Loads the runtime's driver for a SQLite file. */
type OpenSqlite = (file: string) => Promise<SqlSource>;

/**
 * Creates the connection that a description names. Loads only that broker's adapter, and does no I/O yet.
 *
 * @param onWarning receives what the broker could not check about its engine. Prints to standard error by
 * default.
 */
export type OpenBroker = (
  spec: BrokerSpec | OneNodeSpec,
  platform: Platform,
  onWarning?: (text: string) => void,
) => Promise<Broker>;

/** Returns the `openBroker` of a runtime, which opens SQLite files with `sqlite`. */
export function openBrokerWith(sqlite: OpenSqlite): OpenBroker {
  return (spec, platform, onWarning = (text) => console.error(text)) =>
    connectBroker(spec, { platform, sqlite }, onWarning);
}

/**
 * Creates the broker that a description names. Loads only that broker's adapter, and does no I/O yet.
 *
 * @param onWarning receives what the broker could not check about its engine.
 */
export async function connectBroker(
  spec: BrokerSpec | OneNodeSpec,
  shell: { readonly platform: Platform; readonly sqlite: OpenSqlite },
  onWarning: (text: string) => void,
): Promise<Broker> {
  const { platform } = shell;
  switch (spec.kind) {
    case "memory": {
      const { MemoryBroker } = await import("../adapters/memory.ts");
      return new MemoryBroker({ now: () => platform.now(), wallNow: () => platform.wallNow() });
    }
    case "sqlite": {
      const { SqliteBroker } = await import("../adapters/sqlite/mod.ts");
      return new SqliteBroker({
        database: await shell.sqlite(spec.file),
        wallNow: () => platform.wallNow(),
      });
    }
    case "redis": {
      const { RedisBroker } = await import("../adapters/redis/mod.ts").catch((error) =>
        refuseMissingPackage("@upstash/redis", error, platform.name),
      );
      const { kind: _, ...options } = spec;
      return new RedisBroker({ ...options, onWarning });
    }
    case "redis-tcp": {
      const { RedisTcpBroker } = await import("../adapters/redis/tcp/mod.ts").catch((error) =>
        refuseMissingPackage("@redis/client", error, platform.name),
      );
      const { kind: _, ...options } = spec;
      return new RedisTcpBroker({ ...options, onWarning });
    }
    case "postgres": {
      const { PostgresBroker } = await import("../adapters/postgres/mod.ts");
      const { default: postgres } = await import("postgres").catch((error) =>
        refuseMissingPackage("postgres", error, platform.name),
      );
      // The client would send this parameter to the server.
      const url = spec.url.replace(/(?<=[?&])listen=\w+&?/g, "");
      const isPolling = /[?&]listen=false\b/.test(spec.url);
      const client = postgres(url, {
        onnotice: ({ message = "" }) => onWarning(`Postgres: ${message}`),
      });
      return new PostgresBroker({ client, endsClient: true, onWarning, ...(isPolling && { listen: false }) });
    }
    case "rabbitmq": {
      const { RabbitMqBroker } = await import("../adapters/rabbitmq/mod.ts").catch((error) =>
        refuseMissingPackage("@cloudamqp/amqp-client", error, platform.name),
      );
      return new RabbitMqBroker({ url: spec.url });
    }
    case "nats": {
      const { NatsBroker } = await import("../adapters/nats/mod.ts").catch((error) =>
        refuseMissingPackage("nats.ws", error, platform.name),
      );
      const { token, user, password, nkeySeed, credentialsFile } = spec.login;
      if (nkeySeed !== undefined) await checkSeed(nkeySeed);
      return new NatsBroker({
        url: natsUrls(spec),
        replicas: spec.replicas,
        maxBytes: spec.maxBytes,
        token,
        user,
        password,
        nkeySeed,
        credentials: credentialsFile === undefined ? undefined : await readCredentialsFile(credentialsFile),
        openWebSocket: (url) => platform.openWebSocket(url),
        now: () => platform.now(),
        random: () => platform.random(),
      });
    }
  }
}

/** The adapter checks the seed too, but does not know the variable's name. */
async function checkSeed(text: string): Promise<void> {
  const { isUserSeed } = await import("../adapters/nats/login.ts");
  if (isUserSeed(text)) return;
  throw new InvalidOptionError(
    "Invalid EDDY_BROKER_NKEY_SEED: expected the seed of a user's nkey, which begins with SU",
  );
}

async function readCredentialsFile(path: string): Promise<string> {
  const refuse = (fault: string): never => {
    throw new InvalidOptionError(
      `Invalid EDDY_NATS_CREDS: ${fault}. Set it to the path of a credentials file`,
    );
  };
  let text: string;
  try {
    text = await readFile(path, "utf8");
  } catch (error) {
    const { code, name } = error as { code?: string; name?: string };
    // Deno's error names the file and the missing permission.
    if (name === "NotCapable") throw error;
    return refuse(`the file cannot be read (${code ?? "no code"})`);
  }
  const { readCredentials } = await import("../adapters/nats/login.ts");
  return readCredentials(text) === undefined ? refuse("the file has no JWT and seed") : text;
}
