/**
 * The Deno Platform's WebSocket against Deno's own server, and against servers that misbehave.
 *
 * @module
 */

import { same, that } from "../../../../adapters/conformance/assert.ts";
import { denoPlatform } from "../../../../runtimes/platform/deno.ts";

const { openWebSocket } = denoPlatform();

/** Resolves with the events of a socket, in order, when it has closed. */
function ended(socket: WebSocket): Promise<string[]> {
  const seen: string[] = [];
  return new Promise((resolve) => {
    socket.addEventListener("open", () => seen.push("open"));
    socket.addEventListener("error", () => seen.push("error"));
    socket.addEventListener("close", ({ code, reason, wasClean }) => {
      seen.push(`close ${code} ${reason} ${wasClean}`);
      resolve(seen);
    });
  });
}

function opened(socket: WebSocket): Promise<void> {
  return new Promise((resolve) => {
    socket.onopen = () => resolve();
  });
}

/** Runs `use` with the URL of a server that passes each socket to `serve`. */
async function withServer(
  serve: (socket: WebSocket) => void,
  use: (url: string) => Promise<void>,
): Promise<void> {
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, (request) => {
    const { socket, response } = Deno.upgradeWebSocket(request);
    serve(socket);
    return response;
  });
  await use(`ws://127.0.0.1:${server.addr.port}/some/path?x=1`);
  await server.shutdown();
}

/**
 * Runs `use` with the URL of a TCP server that sends `answer` to one request and then does what `then` says.
 */
async function withTcp(
  answer: (key: string) => string | Promise<string>,
  then: (connection: Deno.Conn) => Promise<void>,
  use: (url: string) => Promise<void>,
): Promise<void> {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const served = (async () => {
    const connection = await listener.accept();
    try {
      const buffer = new Uint8Array(4096);
      const count = (await connection.read(buffer)) ?? 0;
      const head = new TextDecoder().decode(buffer.subarray(0, count));
      const key = /^Sec-WebSocket-Key: (.*)\r$/im.exec(head)?.[1] ?? "";
      await connection.write(new TextEncoder().encode(await answer(key)));
      await then(connection);
    } finally {
      connection.close();
    }
  })();
  await use(`ws://127.0.0.1:${(listener.addr as Deno.NetAddr).port}/`);
  await served;
  listener.close();
}

/** The answer that accepts a WebSocket. */
async function accepted(key: string): Promise<string> {
  const text = new TextEncoder().encode(`${key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`);
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-1", text));
  const accept = btoa(String.fromCharCode(...digest));
  return `HTTP/1.1 101 Switching Protocols\r\nupgrade: websocket\r\nconnection: Upgrade\r\nsec-websocket-accept: ${accept}\r\n\r\n`;
}

/** Resolves when the other side has closed its connection. */
async function closedByPeer(connection: Deno.Conn): Promise<void> {
  const buffer = new Uint8Array(4096);
  try {
    while ((await connection.read(buffer)) !== null);
  } catch {
    // A reset is an end as well.
  }
}

Deno.test("websocket > messages of any size are echoed in order", async () => {
  await withServer(
    (socket) => {
      socket.binaryType = "arraybuffer";
      socket.onmessage = ({ data }) => socket.send(data);
    },
    async (url) => {
      const socket = openWebSocket(url);
      await opened(socket);
      const sent = [0, 1, 125, 126, 65_535, 65_536, 3_000_000].map((size) =>
        Uint8Array.from({ length: size }, (_, i) => (i * 7) % 251),
      );
      const got: Uint8Array[] = [];
      const all = new Promise<void>((resolve) => {
        socket.onmessage = ({ data }) => {
          got.push(new Uint8Array(data as ArrayBuffer));
          if (got.length === sent.length) resolve();
        };
      });
      for (const bytes of sent) socket.send(bytes);
      await all;
      same(
        got.map(({ length }) => length),
        sent.map(({ length }) => length),
        "sizes",
      );
      for (const [i, bytes] of sent.entries()) {
        that(
          bytes.every((byte, at) => got[i]?.[at] === byte),
          `message ${i}`,
        );
      }
      const end = ended(socket);
      socket.close(3001, "done");
      same(await end, ["close 3001 done true"], "its end");
    },
  );
});

Deno.test("websocket > a server that vanishes closes the socket with 1006", async () => {
  await withTcp(
    accepted,
    async () => {},
    async (url) => {
      const seen = await ended(openWebSocket(url));
      same([seen[0], seen.at(-1)], ["open", "close 1006  false"], "its end");
    },
  );
});

Deno.test("websocket > a server that does not answer a close is cut off within seconds", async () => {
  await withTcp(accepted, closedByPeer, async (url) => {
    const socket = openWebSocket(url);
    await opened(socket);
    const end = ended(socket);
    const from = performance.now();
    socket.close();
    same((await end).at(-1), "close 1006  false", "its end");
    that(performance.now() - from < 20_000, "it took longer than 20 s");
  });
});

Deno.test("websocket > a port without a listener causes an error and a close", async () => {
  const listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const { port } = listener.addr as Deno.NetAddr;
  listener.close();
  same(await ended(openWebSocket(`ws://127.0.0.1:${port}/`)), ["error", "close 1006  false"], "its end");
});

Deno.test("websocket > a socket can be closed while it connects", async () => {
  const asked = Promise.withResolvers<void>();
  await withTcp(
    () => {
      asked.resolve();
      return "";
    },
    closedByPeer,
    async (url) => {
      const socket = openWebSocket(url);
      const end = ended(socket);
      await asked.promise;
      socket.close();
      same(await end, ["error", "close 1006  false"], "its end");
    },
  );
});
