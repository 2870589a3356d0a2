// needs: registry
/** One table of routes answers at least as well under `eddy serve` as under the runtime's own server. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { get } from "node:http";
import { buffer } from "node:stream/consumers";
import * as zlib from "node:zlib";
import { sh } from "../../package/installs/oldest.ts";
import { sized } from "../../support/sized.ts";
import { IMPORT_EDDY, RUNTIMES, RunningCommand, START, scratch } from "./process.ts";

setDefaultTimeout(120_000);

const TEXT = JSON.stringify(Array.from({ length: 2_000 }, (_, id) => ({ id, name: "Ada" })));
const CODINGS = {
  gzip: [zlib.gzipSync, zlib.gunzipSync],
  br: [zlib.brotliCompressSync, zlib.brotliDecompressSync],
  deflate: [zlib.deflateSync, zlib.inflateSync],
  zstd: [zlib.zstdCompressSync, zlib.zstdDecompressSync],
};
const service = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch({ url, headers }) {
    const { pathname, search } = new URL(url);
    const coding = pathname.slice(1);
    if (search && headers.get("accept-encoding") === "identity") return new Response(TEXT);
    return new Response(CODINGS[coding][0](TEXT), { headers: { "content-encoding": coding } });
  },
});
afterAll(() => service.stop(true));

const from = (name) => JSON.stringify(Bun.resolveSync(name, import.meta.dir));
const ADAPTERS = {
  bun: `import { getConnInfo, upgradeWebSocket } from ${from("@hono/bun")};`,
  deno: `import { getConnInfo, upgradeWebSocket } from ${from("@hono/deno")};`,
  node: `import { getConnInfo } from ${from("@hono/node-server/conninfo")};
    const upgradeWebSocket = () => (c) => c.text("No WebSocket", 426);`,
};
const APP = `
import { brotliCompressSync, deflateRawSync } from "node:zlib";
import { Hono } from ${from("hono")};
import { compress } from ${from("hono/compress")};
import { cors } from ${from("hono/cors")};
${IMPORT_EDDY}
export const jobs = createJobs({ queues: [queue("mails").handle(() => {})], broker: "memory:" });
const TEXT = ${JSON.stringify(TEXT)};
const forward = (c, options) => fetch("${service.url}" + c.req.param("coding"), options);
const envs = new Set();
let more;
const app = new Hono();
app.get("/stream", () => new Response(new ReadableStream({ start(stream) {
  stream.enqueue(new TextEncoder().encode("first"));
  more = () => (stream.enqueue(new TextEncoder().encode("second")), stream.close());
} }), { headers: { "content-type": "text/event-stream" } }));
app.get("/more", (c) => (more(), c.text("ok")));
app.post("/upload", async (c) => c.text(String((await c.req.formData()).get("file").size)));
app.post("/echo", (c) => new Response(c.req.raw.body));
app.get("/cookies", (c) => new Response(c.req.header("cookie"), { headers: [["set-cookie", "a=1"], ["set-cookie", "b=2"]] }));
app.get("/forward/:coding", (c) => forward(c));
app.get("/cors", cors(), () => fetch("${service.url}br?negotiates", { headers: { "accept-encoding": "identity" } }));
app.get("/range", () => new Response("middle", { status: 206, headers: { "content-encoding": "gzip" } }));
app.get("/untouched/:coding", (c) => forward(c, { decompress: false, headers: { "accept-encoding": "identity" } }));
app.get("/compress", compress(), (c) => c.json(JSON.parse(TEXT)));
app.get("/packed", () => new Response(brotliCompressSync(TEXT), { headers: { "content-encoding": "br" } }));
app.get("/raw", () => new Response(deflateRawSync(TEXT), { headers: { "content-encoding": "deflate" } }));
app.get("/address", async (c) => (await new Promise((resolve) => setTimeout(resolve, 5)), c.json(getConnInfo(c).remote)));
app.get("/env", (c) => (c.env.GREETING += "!", delete c.env.GONE, c.text("ok")));
app.get("/env/seen", (c) => c.json([envs.add(c.env).size, "GONE" in c.env, c.env.GREETING, JSON.parse(JSON.stringify(c.env)).GREETING]));
app.get("/abort", (c) => new Promise((resolve) => {
  c.req.raw.signal.addEventListener("abort", () => (console.log("Aborted"), resolve(c.text("late"))));
  console.log("Waiting");
}));
app.get("/socket", upgradeWebSocket(() => ({ onMessage: ({ data }, socket) => socket.send(data) })));
export default { fetch: app.fetch };`;
const ready = 'console.log("Ready url=http://127.0.0.1:" + port)';
const OWN = {
  bun: `const { port } = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: app.fetch }); ${ready}`,
  deno: `Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: ({ port }) => ${ready} }, app.fetch)`,
  node: `import { serve } from ${from("@hono/node-server")};
    serve({ hostname: "127.0.0.1", port: 0, fetch: app.fetch }, ({ port }) => ${ready})`,
};

/** Reads a reply as a browser does. Rejects if it cannot be decompressed. */
async function decoded(url) {
  const reply = await new Promise((resolve, reject) =>
    get(url, { agent: false, headers: { "accept-encoding": "gzip, br, zstd" } }, resolve).on("error", reject),
  );
  const coding = reply.headers["content-encoding"];
  const body = await buffer(reply);
  return { coding, isWhole: String(coding ? CODINGS[coding][1](body) : body) === TEXT };
}

const text = async (url, init) => await (await fetch(url, init)).text();
const forwarded = ["forward", "untouched"].flatMap((route) =>
  Object.keys(CODINGS).map((coding) => [
    `${route} with ${coding}`,
    (url) =>
      decoded(`${url}/${route}/${coding}`).then(
        ({ isWhole }) => isWhole,
        () => false,
      ),
    true,
  ]),
);

/** Each row has a name, a caller and the right result. */
const ROUTES = [
  [
    "a stream",
    async (url) => {
      const reader = (await fetch(`${url}/stream`)).body.pipeThrough(new TextDecoderStream()).getReader();
      const first = await reader.read();
      await text(`${url}/more`);
      return [first.value, (await reader.read()).value];
    },
    ["first", "second"],
  ],
  [
    "an upload",
    (url) => {
      const body = new FormData();
      body.set("file", new Blob([new Uint8Array(5_000_000)]), "large.bin");
      return text(`${url}/upload`, { method: "POST", body });
    },
    "5000000",
  ],
  ["an echo", async (url) => (await text(`${url}/echo`, { method: "POST", body: TEXT })) === TEXT, true],
  [
    "cookies",
    async (url) => {
      const response = await fetch(`${url}/cookies`, { headers: { cookie: "c=3" } });
      return [await response.text(), ...response.headers.getSetCookie()];
    },
    ["c=3", "a=1", "b=2"],
  ],
  ...forwarded,
  ["a forwarded reply that a middleware copies", async (url) => (await decoded(`${url}/cors`)).isWhole, true],
  [
    "a range of a compressed file",
    async (url) => (await fetch(`${url}/range`, { decompress: false })).headers.get("content-encoding"),
    "gzip",
  ],
  ["a compressed stream", (url) => decoded(`${url}/compress`), { coding: "gzip", isWhole: true }],
  ["a file in raw deflate", async (url) => (await text(`${url}/raw`)) === TEXT, true],
  ["a compressed file", (url) => decoded(`${url}/packed`), { coding: "br", isWhole: true }],
  [
    "the addresses of several callers",
    async (url) => {
      const callers = await Promise.all(
        [1, 2, 3].map(() => text(`${url}/address`, { keepalive: false }).then(JSON.parse)),
      );
      return [
        ...new Set(callers.map(({ address }) => address)),
        new Set(callers.map(({ port }) => port)).size,
      ];
    },
    ["127.0.0.1", 3],
  ],
  [
    "an abort",
    async (url, server) => {
      const caller = new AbortController();
      fetch(`${url}/abort`, caller).catch(() => {});
      await server.outputs(/Waiting/);
      caller.abort();
      return (await server.outputs(/Aborted/))[0];
    },
    "Aborted",
  ],
];

function echoed(url) {
  const socket = new WebSocket(`${url.replace("http", "ws")}/socket`);
  return new Promise((resolve) => {
    socket.onopen = () => socket.send("hello");
    socket.onmessage = ({ data }) => resolve(data);
    socket.onerror = socket.onclose = () => resolve("failed");
  }).finally(() => socket.close());
}

describe.each([...RUNTIMES, ...sized([], ["bun 1.3.14"])])("%s", (title) => {
  const [runtime, version] = title.split(" ");
  const stack = new AsyncDisposableStack();
  let served: [string, RunningCommand];
  let own: [string, RunningCommand];
  beforeAll(async () => {
    const files = {
      "app.ts": ADAPTERS[runtime] + APP,
      "own.ts": `import app from "./app.ts"; ${OWN[runtime]}`,
    };
    const folder = stack.use(
      await scratch({ ...files, "package.json": '{ "type": "module", "allowScripts": { "bun": true } }' }),
    );
    const program = [...START[runtime]];
    if (version) {
      await sh(`npm install ${runtime}@${version}`, folder.path);
      program[0] = folder.file(`node_modules/.bin/${runtime}`);
    }
    const start = async (command) => {
      const server = stack.use(
        new RunningCommand(command, {
          cwd: folder.path,
          env: { GREETING: "Hello", GONE: "soon", TZ: "UTC", NO_PROXY: "127.0.0.1" },
        }),
      );
      return [(await server.outputs(/Ready url=(\S+)\n/))[1], server];
    };
    served = await start([...program, "serve", "app.ts", "--http", "0"]);
    own = await start([...program.slice(0, -1), "own.ts"]);
  });
  afterAll(() => stack.disposeAsync());

  test.each(ROUTES)("%s", async (name, call, right) => {
    const [result, ofOwn] = [await call(...served), await call(...own)];
    // On Bun 1.3.0, only gzip can be corrected, and there is no CompressionStream.
    const isLacking = version && / with (?!gzip)|a compressed stream/.test(name);
    expect(result).toEqual(isLacking ? ofOwn : right);
    // The runtimes' own servers break some forwarded replies.
    if (!isLacking && !forwarded.some(([one]) => one === name)) expect(ofOwn).toEqual(right);
  });

  test("all requests get the same env, which lists only variables", async () => {
    for (const path of ["env/seen", "env"]) await text(`${served[0]}/${path}`);
    expect(JSON.parse(await text(`${served[0]}/env/seen`))).toEqual([1, false, "Hello!", "Hello!"]);
  });

  test("a WebSocket works as under the runtime's server, or one message names the cure", async () => {
    const [url, server] = served;
    const right = runtime === "deno" ? "hello" : "failed";
    expect([await echoed(url), await echoed(url), await echoed(own[0])]).toEqual([right, right, right]);
    server.signal("SIGTERM");
    const { out } = await server.ended();
    expect(out.split("asked for a WebSocket").length - 1).toBe(runtime === "deno" ? 0 : 1);
  });
});
