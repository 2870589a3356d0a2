/**
 * Remembers the response of `/health` for all invocations of an isolate. Its callers need no token, and
 * must not be able to run up the broker's bill.
 *
 * @module
 */
import type { Platform } from "../../src/platform.ts";

/** How long a healthy and an unhealthy response are reused, in milliseconds. */
const KEPT_MS = { healthy: 60_000, unhealthy: 2_000 } as const;
/** How long callers wait for a probe of another invocation, and how often they check, in milliseconds. */
const WAIT_MS = { most: 5_000, step: 20 } as const;

export class HealthCache {
  #last: { readonly status: number; readonly body: unknown; readonly expiresAt: number } | undefined;
  #probingUntil = 0;

  /** Returns a recent response, or else the response of `probe`. */
  async respond(platform: Platform, probe: () => Promise<Response>): Promise<Response> {
    // Invocations cannot safely share a promise: it never settles if the runtime ends its owner.
    while (platform.wallNow() < this.#probingUntil)
      await new Promise<void>((resolve) => platform.setTimer(WAIT_MS.step, resolve));
    if (this.#last === undefined || platform.wallNow() >= this.#last.expiresAt) {
      this.#probingUntil = platform.wallNow() + WAIT_MS.most;
      try {
        const response = await probe();
        const expiresAt = platform.wallNow() + (response.ok ? KEPT_MS.healthy : KEPT_MS.unhealthy);
        this.#last = { status: response.status, body: await response.json(), expiresAt };
      } finally {
        this.#probingUntil = 0;
      }
    }
    return Response.json(this.#last.body, { status: this.#last.status });
  }
}
