/** `eddy serve` runs a Worker's file in one process, and loses nothing when it stops. */
import { describe, expect, test } from "bun:test";
import { once } from "node:events";
import { connect } from "node:net";
import { ROOT } from "../../hosts/inside/process.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { until } from "../../support/until.ts";
import { IMPORT_EDDY, RUNTIMES, RunningCommand, START, scratch } from "./process.ts";

const LARGE = 30_000_000;

/** With a grace of an hour, a test fails if the server waits for anything without need. */
const WORKER = `
import { existsSync } from "node:fs";
${IMPORT_EDDY}
export { createJobs };
export async function held(name) {
  console.log(name + " waits");
  while (!existsSync(name)) await new Promise((resolve) => setTimeout(resolve, 5));
  console.log(name + " ends");
}
export const mails = queue("mails").handle(async (job) => {
  job.log.info("Sending " + job.body);
  if (job.body !== "slow") return;
  await held("job");
  job.context.waitUntil(held("cleanup"));
});
export const jobs = createJobs({
  queues: [mails],
  grace: process.env.GRACE ?? "1h",
  streamSecret: "a long secret for streams",
  context: ({ waitUntil }) => ({ waitUntil }),
});`;
const IMPORTS = 'import { createJobs, held, jobs, mails } from "./worker.ts";\n';
const INDEX = `${IMPORTS}
const routes = {
  mail: async (request) => Response.json(await jobs.enqueue(mails, await request.text())),
  env: (_, env) => new Response(env.GREETING),
  async slow(_, __, ctx) {
    await held("request");
    ctx.waitUntil(held("later").then(() => jobs.enqueue(mails, "later")));
    await jobs.enqueue(mails, "last");
    jobs.drainInBackground();
    return new Response("stored");
  },
  large: () => held("large").then(() => new Response(new Uint8Array(${LARGE}))),
  async stream(request) {
    const { id } = await jobs.enqueue(mails, "never", { delay: "1d" });
    return jobs.stream(new Request(request.url + "?token=" + (await jobs.streamToken(mails, id))));
  },
  throws(_, __, ctx) {
    ctx.waitUntil(Promise.reject(new Error("Later")));
    throw new Error("Private");
  },
  nothing() {},
  async copy(request, _, ctx) {
    ctx.waitUntil(held("headers").then(() => console.log("Sent by " + request.headers.get("user-agent"))));
    return new Response(await new Request(request).text());
  },
};
export class EddyQueue extends jobs.QueueObject {}
export default {
  fetch: (request, env, ctx) => routes[new URL(request.url).pathname.slice(1)](request, env, ctx),
  scheduled: jobs.scheduled,
};`;
const FETCH = 'fetch: () => new Response("ok")';

async function project(runtime = "bun", index = INDEX) {
  const stack = new AsyncDisposableStack();
  const folder = stack.use(await scratch({ "worker.ts": WORKER, "index.ts": index }));
  const start = (line, env = {}) =>
    stack.use(
      new RunningCommand([...START[runtime], ...line.split(" ")], {
        cwd: folder.path,
        env: { PORT: "0", ...env },
      }),
    );
  return {
    start,
    write: (name, text = "") => Bun.write(folder.file(name), text),
    async serve(flags = "", env = {}) {
      const server = start(`serve index.ts ${flags}`.trim(), env);
      const [, url, port] = await server.outputs(/Ready url=(\S+:(\d+))\n/);
      const post = (path, body = "") => fetch(`${url}/${path}`, { method: "POST", body });
      const stop = () => {
        server.signal("SIGTERM");
        return server.outputs(/Stopping/);
      };
      return { server, url, port: Number(port), post, stop };
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

describe.each(RUNTIMES)("%s", (runtime) => {
  test("routes and jobs share a broker, and open connections do not delay the stop", async () => {
    await using app = await project(runtime);
    await app.write(".env", "GREETING=Hello\nEDDY_BROKER=memory:");
    const { server, url, port, post, stop } = await app.serve();
    expect(url).toStartWith("http://127.0.0.1:");
    expect(server.out).toContain("broker=memory");
    // A browser opens connections before it needs them.
    await once(
      connect(port, "127.0.0.1").on("error", () => {}),
      "connect",
    );
    for (const path of ["throws", "nothing"]) {
      const response = await post(path);
      expect([response.status, await response.text()]).toEqual([500, "Internal Server Error"]);
    }
    await server.outputs(/A request has failed error="Error: Private"/);
    await server.outputs(/waitUntil has failed error="Error: Later"/);
    expect(await (await post("env")).text()).toBe("Hello");
    await post("mail", "first");
    await server.outputs(/INFO +Sending first/);
    expect(await (await post("copy", "body")).text()).toBe("body");
    await app.write("headers");
    expect((await server.outputs(/Sent by (\w+)/))[1]).toBe("Bun");
    const stream = await post("stream");
    expect(stream.status).toBe(200);
    await stop();
    await stream.text();
    expect(await server.ended()).toMatchObject({ code: 0, out: expect.not.stringContaining("WARN") });
  });

  test("a stop waits for jobs, requests and waitUntil, and starts nothing", async () => {
    await using app = await project(runtime);
    const { server, post, stop } = await app.serve();
    await post("mail", "slow");
    const response = post("slow");
    for (const name of ["job", "request"]) await server.outputs(RegExp(`${name} waits`));
    await stop();
    await app.write("job");
    await server.outputs(/Stopped/);
    expect(
      await post("mail", "refused").then(
        ({ ok }) => ok,
        () => false,
      ),
    ).toBe(false);
    await app.write("request");
    expect(await (await response).text()).toBe("stored");
    await app.write("later");
    const stats = async () => (await app.start("stats mails --json").ended()).out;
    await until("both jobs wait", async () => (await stats()).includes('"ready":2'));
    await app.write("cleanup");
    expect(await server.ended()).toMatchObject({ code: 0, out: expect.stringContaining("cleanup ends") });
    expect(server.out.match(/Sending \w+/g)).toEqual(["Sending slow"]);
  });

  test.each(["before", "after"])(
    "a large response that begins %s the stop reaches a slow reader",
    async (when) => {
      await using app = await project(runtime);
      const { server, port, stop } = await app.serve();
      const socket = connect(port, "127.0.0.1");
      socket.write("GET /large HTTP/1.1\r\nHost: localhost\r\n\r\n");
      await server.outputs(/large waits/);
      if (when === "after") await stop();
      await app.write("large");
      await once(socket, "readable");
      if (when === "before") await stop();
      await Bun.sleep(200);
      let bytes = 0;
      for await (const chunk of socket) bytes += chunk.length;
      expect(bytes).toBeGreaterThan(LARGE);
      expect((await server.ended()).code).toBe(0);
    },
  );

  test("a request that outlasts the grace is cut, with a warning", async () => {
    await using app = await project(runtime);
    const { server, post, stop } = await app.serve("", { GRACE: "100ms" });
    const response = post("slow").catch(() => "cut");
    await server.outputs(/request waits/);
    await stop();
    expect(await server.ended()).toMatchObject({ code: 0, out: expect.stringMatching(/WARN .+grace ended/) });
    expect(await response).toBe("cut");
  });

  test("a taken port is named, and no job starts", async () => {
    await using app = await project(runtime);
    using other = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response() });
    expect((await app.start("enqueue mails 1").ended()).code).toBe(0);
    expect(await app.start("serve index.ts", { PORT: String(other.port) }).ended()).toEqual({
      code: 1,
      out: expect.not.stringContaining("Sending"),
      err: expect.stringContaining(`Cannot listen on 127.0.0.1:${other.port}`),
    });
  });

  sharedTest(runtime, RUNTIMES).each([
    ["await jobs.start(); await jobs.start();", 1],
    ["if (import.meta.main) await jobs.start();", 0],
  ])("a file with `%s` gets %d warnings", async (line, count) => {
    await using app = await project(runtime);
    await app.write("worker.ts", WORKER + line);
    const { server, stop } = await app.serve();
    await stop();
    for (const command of [server, app.start("stats")]) {
      const { code, err } = await command.ended();
      expect([code, err.split("import.meta.main").length - 1]).toEqual([0, count]);
    }
  });
});

test.each([
  [IMPORTS, "it has no default export with fetch"],
  [
    `${IMPORTS} export default { ${FETCH}, websocket: {}, port: 80, scheduled: jobs.scheduled }`,
    "has websocket, port, but",
  ],
  [`${IMPORTS} export default new (class { fetch() {} websocket = { jobs } })()`, "has websocket, but"],
  [`export default { ${FETCH} }`, "neither it nor its imports call `createJobs({ queues })`"],
  [
    `${IMPORTS} createJobs({ queues: [mails] }); export default { ${FETCH} }`,
    "it has 2 results of createJobs",
  ],
])("file %# is refused", async (index, why) => {
  await using app = await project("bun", index);
  expect(await app.start("serve index.ts").ended()).toEqual({
    code: 1,
    out: "",
    err: expect.stringContaining(why),
  });
});

test("a worker.ts without routes points to index.ts", async () => {
  await using app = await project();
  expect((await app.start("serve").ended()).err).toContain("`bun --bun eddy serve index.ts`");
});

test("a Hono app is served, with the exported one of several jobs", async () => {
  await using app = await project(
    "bun",
    `${IMPORTS} import { Hono } from "${Bun.resolveSync("hono", ROOT)}";
    export const own = createJobs({ queues: [mails], broker: "memory:" });
    export default new Hono().post("/", (c) => (c.executionCtx.waitUntil(own.enqueue(mails, "own")), c.text("ok")));`,
  );
  const { server, post } = await app.serve();
  expect(await (await post("")).text()).toBe("ok");
  await server.outputs(/Sending own/);
});

test("the app's own `scheduled` gets a warning", async () => {
  await using app = await project(
    "bun",
    `${IMPORTS} export default { ${FETCH}, scheduled: () => jobs.drain() }`,
  );
  expect((await app.serve()).server.out).toContain("No cron calls your own `scheduled`");
});

test("only --http names a host, and it overrides PORT", async () => {
  await using app = await project();
  const env = { PORT: "localhost:0" };
  expect(await app.start("serve index.ts", env).ended()).toMatchObject({
    code: 2,
    err: expect.stringMatching(/^Invalid PORT/),
  });
  expect((await app.serve("--http localhost:0", env)).url).toStartWith("http://localhost:");
});

test.each([
  ["--http 0.0.0.0", { EDDY_BROKER: "sqlite:eddy.sqlite" }],
  ["--http 127.0.0.1", {}],
])("with %s and %j, the app starts", async (flags, env) => {
  await using app = await project();
  const { url, port } = await app.serve(flags, env);
  expect(url).toBe(`http://${flags.split(" ")[1]}:${port}`);
  expect(port).not.toBe(8787);
});

test.each(["serve index.ts --wait --http 0.0.0.0", "worker --wait --http 0.0.0.0:0"])(
  "`%s` refuses the default file",
  async (line) => {
    await using app = await project();
    const { code, err } = await app.start(line).ended();
    expect(code).toBe(1);
    expect(err).toContain("only for development, but --http is a public address");
  },
);

test.each(["", " --wait"])("a broker that cannot be opened ends `serve%s`", async (flag) => {
  await using app = await project();
  const ended = await app.start(`serve index.ts${flag}`, { EDDY_BROKER: "sqlite:index.ts" }).ended();
  expect(ended).toEqual({
    code: 1,
    out: expect.not.stringContaining("Ready"),
    err: expect.stringContaining("index.ts"),
  });
});

test("--watch lets the running job finish, and then serves the new code", async () => {
  await using app = await project();
  const { server, post } = await app.serve("--watch");
  try {
    await post("mail", "slow");
    await server.outputs(/job waits/);
    await app.write("index.ts", INDEX.replace("env.GREETING", '"new"'));
    await server.outputs(/Stopping/);
    for (const name of ["job", "cleanup"]) await app.write(name);
    const [, url] = await server.outputs(/job ends.+Ready url=(\S+)\n/s);
    expect(await (await fetch(`${url}/env`)).text()).toBe("new");
  } finally {
    server.signal("SIGTERM");
  }
  expect((await server.ended()).out.match(/Sending/g)).toHaveLength(1);
});
