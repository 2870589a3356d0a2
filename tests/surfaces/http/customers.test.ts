/** The HTTP API, its client and `eddy enqueue` keep the ids of different keys apart. */
import { afterAll, afterEach, describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { createClient } from "../../../src/http/clients/client.ts";
import { scratch } from "../cli/process.ts";
import { eddy } from "../cli/warm_process.ts";

const token = "0123456789abcdef";
const folder = await scratch();
afterAll(() => folder[Symbol.asyncDispose]());
const apps = [];
afterEach(() => Promise.all(apps.splice(0).map((jobs) => jobs.close())));
const newFile = () => `sqlite:${folder.file(`${crypto.randomUUID()}.db`)}`;

const mails = queue("mails").handle((job) => job.body, { keepDone: { for: "1h" } });
const orders = queue("orders").workflow((run) => run.receive("note"));

function serve(options) {
  const jobs = createJobs({ queues: [mails, orders], log() {}, ...options });
  apps.push(jobs);
  const route = jobs.dashboard({ token });
  const call = (method, path, body, headers) =>
    route(
      new Request(`http://localhost${path}`, {
        method,
        body,
        headers: { authorization: `Bearer ${token}`, ...headers },
      }),
    );
  const client = (key) =>
    createClient({
      url: `http://localhost/for/${key}`,
      token,
      fetch: (url, init) => route(new Request(url, init)),
    });
  return { jobs, route, call, north: client("north"), south: client("south") };
}

describe.each([
  ["without partitions", () => ({ broker: newFile() })],
  ["with partitions", () => ({ partitions: { a: newFile() } })],
])("%s", (_, options) => {
  test("each way to enqueue reports the jobs whose id another key holds", async () => {
    const { call, north, south } = serve(options());
    await north.enqueue(mails, "north's", { id: "n.2" });
    await north.enqueue(orders, null, { id: "7" });
    const path = "/for/south/v1/queues/mails";

    const one = await call("POST", `${path}/jobs`, "1", { "eddy-id": "n.2" });
    expect(one.status).toBe(409);
    expect(await one.json()).toMatchObject({ code: "id-taken" });

    const lines = await call("POST", `${path}/jobs`, "1\n2\n3", {
      "eddy-id": "n",
      "content-type": "application/x-ndjson",
    });
    expect(lines.status).toBe(207);
    expect(await lines.json()).toEqual({
      accepted: [1, 3].map((line) => ({ line, id: `n.${line}`, duplicate: false })),
      rejected: [{ line: 2, code: "id-taken", reason: expect.stringContaining("another key") }],
    });

    const jobs = ["free", "n.2"].map((id) => ({ id, body: 1 }));
    const batch = await call("POST", `${path}/batch`, JSON.stringify({ jobs }), {
      "content-type": "application/json",
    });
    expect(batch.status).toBe(409);
    expect(await batch.json()).toMatchObject({ indexes: [1], others: [{ id: "free", duplicate: false }] });

    const taken = { code: "id-taken", status: 409 };
    await expect(south.enqueue(mails, 1, { id: "n.2" })).rejects.toMatchObject(taken);
    await expect(south.send(orders, "7", "note", 1, { start: { body: null } })).rejects.toMatchObject(taken);
  });

  test("/for/KEY gives its jobs the key, and hides them from other keys", async () => {
    const { jobs, call, north, south } = serve(options());
    await north.enqueue(orders, null, { id: "7" });
    await jobs.drain();
    const path = "/for/south/v1/queues/orders/jobs/7";
    for (const rest of ["", "/result", "/journal"]) expect((await call("GET", path + rest)).status).toBe(404);
    for (const rest of [
      "cancel",
      "run-now",
      "pause",
      "resume",
      "restart",
      "delete",
      "signals/a",
      "messages/note",
    ])
      expect(await (await call("POST", `${path}/${rest}`)).json()).toMatchObject({ code: "unknown-job" });
    expect(await jobs.for("south").find(orders, "7")).toBeUndefined();
    expect(await north.job(orders, "7")).toMatchObject({ key: "north", run: { status: "waiting" } });

    await north.send(orders, "7", "note", "north's secret");
    await jobs.drain();
    expect(await north.result(orders, "7")).toBe("north's secret");
    const streamOf = async (key) => {
      const signed = await (await call("POST", `/for/${key}/v1/queues/orders/jobs/7/stream-token`)).json();
      return (await call("GET", `/v1/stream?token=${signed.token}`)).text();
    };
    expect(await streamOf("north")).toContain("north's secret");
    expect(await streamOf("south")).not.toContain("north's secret");
    expect(await south.job(orders, "7")).toBeUndefined();
  });

  test("/for/KEY needs the token, and reaches no whole queue", async () => {
    const { route, call, north } = serve(options());
    await north.enqueue(mails, 1, { id: "1" });
    expect((await route(new Request("http://localhost/for/north/v1/queues/mails/jobs/1"))).status).toBe(401);
    expect((await call("POST", "/for/south/v1/queues/mails/clear", '{"states":["ready"]}')).ok).toBe(false);
    expect(await north.job(mails, "1")).toMatchObject({ state: "ready" });
  });
});

test("eddy enqueue rejects an id that another key holds, at the broker and through the API", async () => {
  const broker = newFile();
  const { jobs, route } = serve({ broker });
  await jobs.enqueue(mails, 1, { id: "n.2", key: "north" });
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: route });
  const env = { EDDY_TOKEN: token };
  for (const to of [
    ["--broker", broker],
    ["--url", server.url.href],
  ]) {
    const args = ["enqueue", "mails", "--key", "south", ...to];
    const one = await eddy([...args, "--id", "n.2", "1"], { env });
    expect(one.code).toBe(1);
    expect(one.err).toContain('Cannot enqueue to queue mails: a job of another key has the id "n.2"');
    const lines = await eddy([...args, "--ids", "n", "--json"], { env, input: "1\n2\n3\n" });
    expect(lines.code).toBe(1);
    expect(lines.err).toContain("line 2: A job of another key has this id");
    expect(JSON.parse(lines.out)).toMatchObject({ rejected: 1, ids: ["n.1", "n.3"] });
  }
});
