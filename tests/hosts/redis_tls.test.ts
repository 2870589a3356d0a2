// needs: redis, linux
/** `rediss://` with a private CA and client certificates, on each runtime's own TLS. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { $ } from "bun";
import { RedisTcpBroker } from "../../adapters/redis/tcp/mod.ts";
import { freePort } from "../support/kept_server.ts";
import { LONG } from "../support/redis_fixture.ts";
import { type RedisServer, startRedis } from "../support/redis_server.ts";
import { scratch } from "../surfaces/cli/process.ts";
import { DENO } from "./deno/process.ts";
import { NODE } from "./node/process.ts";

const folder = await scratch();
const port = await freePort();
let server: RedisServer;

beforeAll(async () => {
  const create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes".split(" ");
  const leaf = "-addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE".split(" ");
  await $`${create} -subj /CN=ca -keyout ca.key -out ca.pem
    ${create} ${leaf} -subj /CN=localhost -CA ca.pem -CAkey ca.key -keyout key.pem -out cert.pem`
    .cwd(folder.path)
    .quiet();
  const config = {
    "tls-port": String(port),
    "tls-ca-cert-file": folder.file("ca.pem"),
    "tls-cert-file": folder.file("cert.pem"),
    "tls-key-file": folder.file("key.pem"),
  };
  server = await startRedis({ persist: true, config });
});
afterAll(async () => {
  await server.stop();
  await folder[Symbol.asyncDispose]();
});

const RUNTIMES: [string, string[]][] = [
  ["Bun", [process.execPath]],
  ["Node", [NODE]],
  ["Deno", [DENO, "run", "--no-prompt", "--allow-net=localhost,127.0.0.1", "--allow-read=."]],
];

/**
 * Deno can report the alert before `@redis/client` listens, and then neither ends the next write nor closes the
 * socket. So about one connection in 300 learns of it only by its request's timeout.
 */
const afterAlert = (name) => `TLS handshake|closed the connection${name === "Deno" ? "|did not answer" : ""}`;

test.each(RUNTIMES)(
  "%s checks certificates, and a script that enqueues ends by itself",
  async (name, runtime) => {
    await server.command("FLUSHALL");
    const client = "cert=cert.pem&key=key.pem";
    const outcomes = {
      [server.url]: "accepted",
      [`rediss://localhost:${port}?ca=ca.pem&${client}`]: "accepted",
      [`rediss://localhost:${port}?${client}`]: "has a certificate that cannot be trusted",
      [`rediss://127.0.0.1:${port}?ca=ca.pem&${client}`]: "has a certificate that cannot be trusted",
      [`rediss://127.0.0.1:${port}?rejectUnauthorized=false&${client}`]: "accepted",
      [`rediss://localhost:${port}?rejectUnauthorized=true&${client}`]:
        "a certificate that cannot be trusted",
      [`rediss://localhost:${port}?ca=ca.pem`]: afterAlert(name),
      [`redis://localhost:${port}`]: "closed the connection",
    };
    const output = await $`${runtime} ${import.meta.dir}/tcp_producer.ts ${Object.keys(outcomes)}`
      .cwd(folder.path)
      .text();
    expect(output.trim().split("\n")).toEqual(
      Object.values(outcomes).map((text) => expect.stringMatching(new RegExp(text))),
    );
    expect(await server.command("LLEN", "eddy:{mail}:ready:1")).toBe(3);
  },
);

test("the option rejectUnauthorized accepts any certificate", async () => {
  const [cert = "", key = ""] = await Promise.all(
    ["cert.pem", "key.pem"].map((name) => Bun.file(folder.file(name)).text()),
  );
  const tls = { cert, key, rejectUnauthorized: false };
  const broker = new RedisTcpBroker({ url: `rediss://localhost:${port}`, tls });
  await broker.queue("unverified", LONG).open();
  expect(await broker.queues(5_000).finally(() => broker.close())).toContain("unverified");
});

test.each(RUNTIMES)("%s survives TLS alerts that race with the first write", async (name, runtime) => {
  const urls = Array(40).fill(`rediss://localhost:${port}?ca=ca.pem`);
  const output = await $`${runtime} ${import.meta.dir}/tcp_producer.ts ${urls}`.cwd(folder.path).text();
  expect(output.match(new RegExp(afterAlert(name), "g"))).toHaveLength(urls.length);
  expect(output).toMatch(/TLS handshake|closed the connection/);
});
