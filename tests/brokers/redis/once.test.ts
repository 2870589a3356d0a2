// needs: nothing
/** Tests that the client sends each request once, and only to its address. Retries are up to the loop. */

import { expect, test } from "bun:test";
import { Redis } from "@upstash/redis";
import { KnownScripts } from "../../../adapters/redis/http/known_scripts.ts";
import { subscribe } from "../../../adapters/redis/http/subscriber.ts";
import { HttpClient } from "../../../adapters/redis/http/transport.ts";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { BrokerError } from "../../../src/errors.ts";

const SETTINGS = { leaseMs: 1_000, requestTimeoutMs: 5_000, dedupeWindowMs: 1_000 };

test("the client does not repeat a request whose connection breaks", async () => {
  let requests = 0;
  const server = Bun.listen({
    hostname: "127.0.0.1",
    port: 0,
    socket: {
      // The request arrived and may have had an effect, but its response is lost.
      data: (socket) => {
        requests += 1;
        socket.end();
      },
    },
  });
  try {
    const broker = new RedisBroker({ url: `http://127.0.0.1:${server.port}`, token: "any" });
    const queue = broker.queue("once", SETTINGS);
    await expect(queue.open()).rejects.toThrow(BrokerError);
    expect(requests).toBe(1);
    expect(broker.requests).toBe(1);
  } finally {
    server.stop(true);
  }
});

test("a redirect is refused, and nothing is sent to its target", async () => {
  let strayed = 0;
  const elsewhere = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: () => {
      strayed += 1;
      return Response.json({ result: [] });
    },
  });
  let status = 0;
  const location = `http://127.0.0.1:${elsewhere.port}/hidden-place`;
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: () => new Response("moved", { status, headers: { location } }),
  });
  try {
    const url = `http://127.0.0.1:${server.port}`;
    const queue = new RedisBroker({ url, token: "any" }).queue("once", SETTINGS);
    const client = new HttpClient({
      Redis,
      url,
      token: "any",
      timeoutMs: 5_000,
      scripts: new KnownScripts(),
      onRequest: () => {},
    });
    const ignore = () => {};
    const watching = {
      channel: "wake",
      silenceMs: 5_000,
      onWake: ignore,
      onCancel: ignore,
      onEnd: ignore,
    };
    for (status of [301, 302, 303, 307, 308]) {
      for (const ask of [() => queue.open(), () => subscribe(client, watching)]) {
        const error: unknown = await ask().then(
          () => undefined,
          (caught: unknown) => caught,
        );
        expect(error).toBeInstanceOf(BrokerError);
        expect((error as BrokerError).message).toContain("redirects to another address");
        expect(Bun.inspect(error)).not.toContain("hidden-place");
      }
    }
    expect(strayed).toBe(0);
  } finally {
    await server.stop(true);
    await elsewhere.stop(true);
  }
});

test("addresses are compared by their meaning, not their spelling", async () => {
  const paths = new Set<string>();
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch(request) {
      const { pathname, search } = new URL(request.url);
      paths.add(pathname + search);
      const open = [
        "ok",
        "generation",
        "evicted_keys:0",
        "maxmemory_policy:noeviction",
        "",
        "aof_enabled:1",
        "",
      ];
      return Response.json({ result: open });
    },
  });
  try {
    for (const [before, after] of [
      ["", ""],
      ["", "/"],
      ["", "//"],
      ["", "?"],
      ["", "/?"],
      ["", "#"],
      ["", " "],
      ["", "/ "],
      [" ", "\n"],
      ["@", ""],
    ] as const) {
      const url = `${before === "@" ? "" : before}http://${before.trim()}127.0.0.1:${server.port}${after}`;
      const queue = new RedisBroker({ url, token: "any" }).queue("once", SETTINGS);
      await queue.open();
      const watch = queue.watch?.(
        () => {},
        () => {},
      );
      await expect(watch).rejects.toThrow("offers no subscriptions");
    }
    expect([...paths]).toEqual(["/", "/subscribe/eddy%3A%7Bonce%7D%3Awake"]);
  } finally {
    await server.stop(true);
  }
});
