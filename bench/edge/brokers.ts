/**
 * The real servers of the edge's cases, and the variables with which a Worker reaches them.
 *
 * @module
 */
import { nkeys } from "nats.ws";
import { startCountingNats } from "../support/counting_nats.ts";
import { startRedisHttp } from "../support/servers.ts";

export interface EdgeBroker extends AsyncDisposable {
  readonly variables: Readonly<Record<string, string>>;
  /** The variables for a login with a credentials file. */
  readonly credentials?: Readonly<Record<string, string>>;
  readonly flags: readonly string[];
  /** How long an invocation keeps its connection after its response, in milliseconds. */
  readonly lingerMs: number;
  /** Returns how many scripts or messages the server has received. */
  requests(): Promise<number>;
}

export async function edgeRedis(): Promise<EdgeBroker> {
  const { server, url, token, stop } = await startRedisHttp();
  return {
    variables: { UPSTASH_REDIS_REST_URL: url, UPSTASH_REDIS_REST_TOKEN: token },
    flags: [],
    lingerMs: 0,
    async requests() {
      const stats = String(await server.command("INFO", "commandstats"));
      return [...stats.matchAll(/^cmdstat_eval\w*:calls=(\d+)/gm)].reduce((sum, [, n]) => sum + Number(n), 0);
    },
    [Symbol.asyncDispose]: stop,
  };
}

export async function edgeNats(): Promise<EdgeBroker> {
  const key = nkeys.createUser();
  const server = await startCountingNats(
    `authorization { users: [{ user: app, password: secret }, { nkey: ${key.getPublicKey()} }] }`,
  );
  // A server without an operator ignores the JWT, and checks the signature.
  const file = Object.entries({
    "NATS USER JWT": "eyJ0eXAiOiJKV1QifQ.e30.e30",
    "USER NKEY SEED": new TextDecoder().decode(key.getSeed()),
  }).map(([name, text]) => `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n`);
  return {
    variables: { EDDY_BROKER: server.url, EDDY_NATS_USER: "app", EDDY_NATS_PASSWORD: "secret" },
    credentials: { EDDY_BROKER: server.url, EDDY_NATS_CREDS: file.join("\n") },
    flags: ["nodejs_compat"],
    lingerMs: 1_100,
    requests: server.messages,
    [Symbol.asyncDispose]: server[Symbol.asyncDispose],
  };
}
