/**
 * The connections that the runtime's `fetch` keeps open to one origin.
 *
 * A gateway may silently forget all of them, as while a serverless host has frozen the process. Each would
 * then cost a request its whole timeout. `fetch` cannot close them, so a stalled request gets rid of them
 * like this:
 * - Deno can make another pool. That also works for HTTP/2, where all requests share one connection.
 * - Bun and Node close a connection whose request is aborted. So each idle one gets a probe.
 * - Cloudflare Workers keep no connections of their own, and have no requests to spare.
 *
 * @module
 */

/** A probe is aborted after this time, in milliseconds. Closing a slow connection by mistake does no harm. */
const PROBE_MS = 1_000;

interface DenoClient {
  close(): void;
}

interface Globals {
  readonly Deno?: { createHttpClient?(options: object): DenoClient };
  readonly navigator?: { readonly userAgent?: string };
}

const pools = new Map<string, HttpPool>();

/** Returns the pool of an origin. All brokers share it, as they share `fetch`. */
export function poolOf(origin: string): HttpPool {
  const pool = pools.get(origin) ?? new HttpPool(origin);
  pools.set(origin, pool);
  return pool;
}

export class HttpPool {
  readonly #origin: string;
  /** The connections that are known to be idle: each response adds one, and each request takes one. */
  #idle = 0;
  #client: DenoClient | undefined;

  constructor(origin: string) {
    this.#origin = origin;
  }

  async fetch(url: string, init: RequestInit): Promise<Response> {
    this.#idle = Math.max(0, this.#idle - 1);
    const response = await fetch(
      url,
      this.#client ? ({ ...init, client: this.#client } as RequestInit) : init,
    );
    this.#idle += 1;
    return response;
  }

  /** Keeps later requests from the connections that may be dead. Requests in flight go on. */
  refresh(): void {
    const { Deno, navigator } = globalThis as Globals;
    if (Deno?.createHttpClient !== undefined) {
      try {
        const stale = this.#client;
        this.#client = Deno.createHttpClient({});
        return stale?.close();
      } catch {
        // A host may forbid it. Probes still work for HTTP/1.1.
      }
    }
    if (!/^(?:Bun|Deno|Node\.js)\//.test(navigator?.userAgent ?? "")) return;
    // A probe has no token and no command, so Redis neither runs nor bills it.
    const probe = { method: "OPTIONS", redirect: "manual", signal: AbortSignal.timeout(PROBE_MS) } as const;
    // Node opens a second connection for a request that follows a response at once.
    for (let left = 2 * this.#idle + 1; left > 0; left -= 1) {
      this.fetch(this.#origin, probe)
        .then((response) => response.arrayBuffer())
        .catch(() => {});
    }
  }
}
