// needs: redis, linux
/** The URLs of a cluster and of sentinels, with TLS, in scripts, commands and apps on each runtime. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { $ } from "bun";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { problems, runDoctor } from "../core/producer/doctor/examine.ts";
import { freePort } from "../support/kept_server.ts";
import { startCluster, startSentinels } from "../support/redis_groups.ts";
import { eddy, RUNTIMES, START, scratch } from "../surfaces/cli/process.ts";

const stack = new AsyncDisposableStack();
const folder = stack.use(await scratch());
const urls = { cluster: "", sentinels: "" };
const KINDS = ["cluster", "sentinels"] as const;

beforeAll(async () => {
  const create = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes".split(" ");
  const leaf = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE".split(" ");
  await $`${create} -subj /CN=ca -keyout ca.key -out ca.pem
    ${create} ${leaf} -subj /CN=redis -CA ca.pem -CAkey ca.key -keyout key.pem -out cert.pem`
    .cwd(folder.path)
    .quiet();
  const [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(folder.file) as [string, string, string];
  const withTls = async () => ({
    "tls-port": String(await freePort()),
    "tls-ca-cert-file": ca,
    "tls-cert-file": cert,
    "tls-key-file": key,
    "tls-cluster": "yes",
    "tls-replication": "yes",
  });
  const files = new URLSearchParams({ ca, cert, key });
  urls.cluster = `${stack.use(await startCluster(withTls)).url.replace("redis", "rediss")}?${files}`;
  urls.sentinels = `${stack.use(await startSentinels(withTls)).url.replace("redis", "rediss")}&${files}`;
});
afterAll(() => stack.disposeAsync());

test.each([...RUNTIMES])(
  "on %s, a script that enqueues ends by itself, and a command finds its job",
  async (runtime) => {
    const both = KINDS.map((kind) => `${urls[kind]}&prefix=${runtime}`);
    const script = [...START[runtime].slice(0, -1), `${import.meta.dir}/tcp_producer.ts`];
    expect(await $`${script} ${both}`.quiet().text()).toBe("accepted\naccepted\n");
    for (const url of both) {
      const stats = await $`${START[runtime]} stats --json --broker ${url}`.cwd(folder.path).quiet().text();
      expect(stats).toMatch(/"mail".*"ready": ?1\b/s);
    }
  },
);

test.each([...KINDS])("the doctor passes the %s, and shows no password", async (kind) => {
  const { code, out, findings } = await runDoctor([], { EDDY_BROKER: urls[kind] });
  expect(problems(findings)).toEqual([expect.stringContaining("warning durability")]);
  expect([code, out.includes("hush")]).toEqual([0, false]);
});

test("jobs move from sentinels to a cluster, where an app drains them", async () => {
  const [from, to] = [`${urls.sentinels}&prefix=old`, `${urls.cluster}&prefix=new`];
  const ran: number[] = [];
  const mails = queue<number>("mails").handle(({ body }) => void ran.push(body));
  const [before, after] = [from, to].map((broker) =>
    stack.adopt(createJobs({ queues: [mails], broker }), (jobs) => jobs.close()),
  );
  for (const body of [1, 2]) await before!.enqueue(mails, body);
  const { code, out, err } = await eddy(["move", "--from", from, "--to", to], { cwd: folder.path });
  expect([code, (out + err).includes("hush")]).toEqual([0, false]);
  expect((await after!.drain()).acked).toBe(2);
  expect(ran).toEqual([1, 2]);
});
