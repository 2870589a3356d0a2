/**
 * The real servers of the edge's cases, and the variables with which a Worker reaches them.
 *
 * @module
 */
import { nkeys } from "nats.ws";
import { freePort } from "../../tests/support/kept_server.ts";
import { startNats } from "../../tests/support/nats_server.ts";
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
  const monitor = `127.0.0.1:${await freePort()}`;
  const server = await startNats({
    config: `http: "${monitor}"
      authorization { users: [{ user: app, password: secret }, { nkey: ${key.getPublicKey()} }] }`,
  });
  // A server without an operator ignores the JWT, and checks the signature.
  const file = Object.entries({
    "NATS USER JWT": "e30.e30.e30",
    "USER NKEY SEED": new TextDecoder().decode(key.getSeed()),
  }).map(([name, text]) => `-----BEGIN ${name}-----\n${text}\n------END ${name}------\n`);
  return {
    variables: { EDDY_BROKER: server.url, EDDY_NATS_USER: "app", EDDY_NATS_PASSWORD: "secret" },
    credentials: { EDDY_BROKER: server.url, EDDY_NATS_CREDS: file.join("\n") },
    flags: ["nodejs_compat"],
    lingerMs: 1_100,
    async requests() {
      const response = await fetch(`http://${monitor}/connz?state=all`);
      const { connections } = (await response.json()) as { connections: { in_msgs: number }[] };
      return connections.reduce((sum, one) => sum + one.in_msgs, 0);
    },
    [Symbol.asyncDispose]: () => server.stop(),
  };
}
