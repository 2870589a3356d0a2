/** The outside service that jobs call. It is healthy, and records each call. */

/** A call of `/QUEUE/NAME`. Its times are Unix milliseconds. */
export interface Call {
  readonly queue: string;
  readonly name: string;
  /** When its job was due, if the call says so. */
  readonly dueAt: number;
  readonly startedAt: number;
  endedAt: number;
}

export type Service = ReturnType<typeof startService>;

/**
 * A call takes as long as its parameter `ms` says. With `streams`, its headers come at once. With `held`, it
 * waits for `release`.
 */
export function startService() {
  const calls: Call[] = [];
  const held: (() => void)[] = [];
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch({ url }) {
      const { pathname, searchParams: asked } = new URL(url);
      const [, queue = "", name = ""] = pathname.split("/");
      const startedAt = Date.now();
      const call = {
        queue,
        name,
        dueAt: Number(asked.get("dueAt") ?? startedAt),
        startedAt,
        endedAt: Infinity,
      };
      calls.push(call);
      if (asked.has("held")) await new Promise<void>((resolve) => held.push(resolve));
      const ended = Bun.sleep(Number(asked.get("ms"))).then(() => (call.endedAt = Date.now()));
      if (!asked.has("streams")) return await ended.then(() => new Response("ok"));
      return new Response(
        new ReadableStream({
          start: (body) => body.enqueue("ok"),
          pull: (body) => ended.then(() => body.close()),
        }),
      );
    },
  });
  return {
    url: server.url.origin,
    callsOf: (queue: string) => calls.filter((call) => call.queue === queue),
    repeated: () => calls.length - new Set(calls.map(({ queue, name }) => `${queue}/${name}`)).size,
    /** Answers the oldest held calls. */
    release(count = held.length) {
      for (const answer of held.splice(0, count)) answer();
    },
    [Symbol.dispose]: () => void server.stop(true),
  };
}
