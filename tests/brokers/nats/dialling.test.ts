/** Tests the errors of failed connections, by message and kind, with real sockets on Bun and on Deno. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createServer as createWebServer, type Server as WebServer } from "node:http";
import { createServer, type Server, type Socket } from "node:net";
import { resolve } from "node:path";
import {
  type ConnectFailure,
  NatsBroker,
  type NatsBrokerOptions,
  NatsConnectError,
} from "../../../adapters/nats/mod.ts";
import { BrokerError, BrokerRefusedError } from "../../../src/mod.ts";
import { type NatsServer, startNats } from "../../support/nats_server.ts";

const SETTINGS = { leaseMs: 30_000, requestTimeoutMs: 300, dedupeWindowMs: 600_000 };
const SECRET = "hush-hush";

let nats: NatsServer;
let locked: NatsServer;
let web: Served;
let silent: Served;
let closing: Served;

interface Served {
  readonly port: number;
  readonly stop: () => void;
}

function serve(server: Server | WebServer): Promise<Served> {
  const open = new Set<Socket>();
  server.on("connection", (socket: Socket) => {
    open.add(socket);
    socket.on("error", () => {});
    socket.on("close", () => open.delete(socket));
  });
  return new Promise((ready) => {
    server.listen(0, "127.0.0.1", () => {
      const stop = () => {
        server.close();
        for (const socket of open) socket.destroy();
      };
      ready({ port: (server.address() as { port: number }).port, stop });
    });
  });
}

beforeAll(async () => {
  [nats, locked, web, silent, closing] = await Promise.all([
    startNats(),
    startNats({ config: `authorization { token: "${SECRET}" }` }),
    serve(createWebServer((_request, response) => response.end("hello"))),
    serve(createServer()),
    serve(createServer((socket) => socket.destroy())),
  ]);
});

afterAll(async () => {
  for (const one of [web, silent, closing]) one?.stop();
  await Promise.all([nats?.stop(), locked?.stop()]);
});

interface Case {
  readonly name: string;
  readonly options: () => NatsBrokerOptions;
  readonly kind: ConnectFailure;
  readonly text: string;
}

const MEND = "Use the port of nats-server's websocket {} block";

const CASES: readonly Case[] = [
  {
    name: "nothing listens there",
    options: () => ({ url: "ws://127.0.0.1:9" }),
    kind: "refused",
    text: "nobody listens on the port. Check that the server is up and has a websocket {} block",
  },
  {
    name: "the port for plain NATS clients",
    options: () => ({ url: `ws://127.0.0.1:${nats.port}` }),
    kind: "notWebSocket",
    text: `the port has no WebSocket listener. Plain NATS clients have another port. ${MEND}`,
  },
  {
    name: "a web server",
    options: () => ({ url: `ws://127.0.0.1:${web.port}` }),
    kind: "status",
    text: `a web server responded with 200. ${MEND}`,
  },
  {
    name: "a server that closes at once",
    options: () => ({ url: `ws://127.0.0.1:${closing.port}` }),
    kind: "lost",
    text: "the connection was closed without a response",
  },
  {
    name: "a name without an address",
    options: () => ({ url: "ws://no-such-host.invalid" }),
    kind: "unknownHost",
    text: "the host's name is unknown (DNS)",
  },
  {
    name: "wss:// to a listener without TLS",
    options: () => ({ url: `wss://127.0.0.1:${nats.webSocketPort}` }),
    kind: "tls",
    text: "TLS failed. Use ws:// for a listener with no_tls",
  },
  {
    name: "a server that does not respond",
    options: () => ({ url: `ws://127.0.0.1:${silent.port}`, connectTimeoutMs: 100 }),
    kind: "timeout",
    text: "there was no response within 100 ms",
  },
  {
    name: "a server that does not know the token",
    options: () => ({ url: locked.url, token: "wrong-one" }),
    kind: "login",
    text: "refused the credentials. Pass the right token",
  },
];

describe("on Bun", () => {
  test("an openWebSocket that throws: its error is not shown", async () => {
    const openWebSocket = () => {
      throw new RangeError(SECRET);
    };
    const broker = new NatsBroker({ url: nats.url, openWebSocket });
    try {
      const error = await broker
        .queue("q", SETTINGS)
        .open()
        .catch((thrown: unknown) => thrown);
      expect(error).toBeInstanceOf(BrokerError);
      expect((error as Error).message).toContain("no WebSocket was opened at the last attempt");
      expect((error as Error).message).not.toContain(SECRET);
      expect(((error as Error).cause as NatsConnectError).kind).toBe("unopened");
    } finally {
      await broker.close();
    }
  });

  test("the longest allowed times do not fire at once", async () => {
    const longest = 2_147_483_647;
    const broker = new NatsBroker({
      url: nats.url,
      connectTimeoutMs: longest,
      pingEveryMs: longest,
      reconnectMaxMs: longest,
    });
    try {
      await broker.queue("q", { ...SETTINGS, requestTimeoutMs: 20_000 }).open();
    } finally {
      await broker.close();
    }
  });

  test.each(CASES)("$name", async ({ options, kind, text }) => {
    const broker = new NatsBroker(options());
    // A busy machine can take longer than the usual timeout to look up a name, or to get a response.
    const settings = { ...SETTINGS, requestTimeoutMs: 3_000 };
    try {
      const error = await broker
        .queue("q", settings)
        .open()
        .then(
          () => undefined,
          (thrown: unknown) => thrown,
        );
      expect(error).toBeInstanceOf(kind === "login" ? BrokerRefusedError : BrokerError);
      expect((error as Error).message).toContain(text);
      const { cause } = error as BrokerError;
      expect(cause).toBeInstanceOf(NatsConnectError);
      expect((cause as NatsConnectError).kind).toBe(kind);
    } finally {
      await broker.close();
    }
  });
});

const VAGUE: ReadonlySet<ConnectFailure> = new Set<ConnectFailure>(["notWebSocket", "lost", "unopened"]);

describe("on Deno", () => {
  test("the same, over the Platform's WebSocket and over Deno's own", async () => {
    const cases = CASES.map(({ options, kind, text }) => ({ options: options(), kind, text }));
    const program = resolve(import.meta.dir, "../../hosts/deno/programs/nats_dialling.ts");
    const deno = Bun.spawn(
      [
        resolve(import.meta.dir, "../../../node_modules/.bin/deno"),
        "run",
        "--quiet",
        "--no-prompt",
        "--allow-net",
        "--allow-env",
        "--allow-read",
        program,
        JSON.stringify({
          cases: cases.map(({ options }) => options),
          settings: { ...SETTINGS, requestTimeoutMs: 3_000 },
        }),
      ],
      { stdout: "pipe", stderr: "pipe" },
    );
    const [out, errors] = await Promise.all([
      new Response(deno.stdout).text(),
      new Response(deno.stderr).text(),
      deno.exited,
    ]);
    expect(errors).toBe("");
    const told = JSON.parse(out) as { socket: string; kind: string; message: string }[];
    expect(told.map(({ socket }) => socket)).toEqual(
      ["the platform's", "its own"].flatMap((socket) => cases.map(() => socket)),
    );
    for (const [index, { socket, kind, message }] of told.entries()) {
      const expected = cases[index % cases.length] as { kind: ConnectFailure; text: string };
      // The runtime's own WebSocket may see the response or only the end of the connection.
      if (socket === "its own" && VAGUE.has(expected.kind)) {
        expect(VAGUE).toContain(kind as ConnectFailure);
      } else {
        expect(kind).toBe(expected.kind);
        expect(message).toContain(expected.text);
      }
    }
  });
});
