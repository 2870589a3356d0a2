// needs: redis, linux
/** A cluster announces an IP address, while the URL has a host name. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { $ } from "bun";
import { freePort } from "../support/kept_server.ts";
import { startRedis } from "../support/redis_server.ts";
import { until } from "../support/until.ts";
import { RUNTIMES, START } from "../surfaces/cli/process.ts";

const CREATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes".split(" ");

/** Returns the URL of a cluster whose seed is `localhost`. The jobs' node has a certificate for this name. */
async function cluster(stack: AsyncDisposableStack, name: string): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "eddy-tls-"));
  stack.defer(() => rmSync(folder, { recursive: true }));
  await $`${CREATE} -subj /CN=ca -keyout ca.key -out ca.pem`.cwd(folder).quiet();
  async function node(file: string, subject: string) {
    await $`${CREATE} -addext subjectAltName=${subject} -addext basicConstraints=CA:FALSE -subj /CN=redis \
      -CA ca.pem -CAkey ca.key -keyout ${file}.key -out ${file}.pem`
      .cwd(folder)
      .quiet();
    const [port, bus] = [String(await freePort()), String(await freePort())];
    const config = {
      "cluster-enabled": "yes",
      "cluster-port": bus,
      "cluster-announce-ip": "127.0.0.1",
      "tls-cluster": "yes",
      "tls-port": port,
      "tls-auth-clients": "no",
      "tls-ca-cert-file": join(folder, "ca.pem"),
      "tls-cert-file": join(folder, `${file}.pem`),
      "tls-key-file": join(folder, `${file}.key`),
    };
    return { port, bus, server: stack.adopt(await startRedis({ config }), (server) => server.stop()) };
  }
  const [seed, owner] = [await node("seed", "DNS:localhost"), await node("owner", name)];
  await owner.server.command("CLUSTER", "ADDSLOTSRANGE", "0", "16383");
  await seed.server.command("CLUSTER", "MEET", "127.0.0.1", owner.port, owner.bus);
  for (const { server } of [seed, owner])
    await until("the cluster is up", async () =>
      /state:ok/.test(`${await server.command("CLUSTER", "INFO")}`),
    );
  return `rediss+cluster://localhost:${seed.port}?family=4&ca=${join(folder, "ca.pem")}`;
}

test.each([
  ["the URL's host", "DNS:localhost", /^accepted\n$/],
  ["its address", "IP:127.0.0.1", /^accepted\n$/],
  ["another host, and is refused", "DNS:other.test", /certificate/],
])("a node has a certificate for %s", async (_, name, output) => {
  await using stack = new AsyncDisposableStack();
  const url = await cluster(stack, name);
  const enqueue = async (runtime: (typeof RUNTIMES)[number]) => {
    const script = [...START[runtime].slice(0, -1), `${import.meta.dir}/tcp_producer.ts`];
    return [runtime, await $`${script} ${url}`.quiet().text()];
  };
  expect(await Promise.all(RUNTIMES.map(enqueue))).toEqual(
    RUNTIMES.map((runtime) => [runtime, expect.stringMatching(output)]),
  );
});
