/**
 * Remembers whose permissions were checked, for all brokers of a process or an isolate. On Workers each
 * invocation has a new broker, and the check takes over 30 commands. For new isolates, Redis remembers it
 * too: see `scripts/admin/checks.ts`.
 *
 * @module
 */

/** Beyond this many, the oldest check is forgotten. */
const MAX_REMEMBERED = 1000;

const passed = new Set<string>();

/** The check of one token for the keys of one queue. */
export class PermissionCheck {
  readonly #name: string;

  constructor(url: string, token: string, keys: readonly string[]) {
    this.#name = JSON.stringify([url, token, keys]);
  }

  /** Returns the name under which Redis remembers the check, or `""` if it has passed in this process. */
  async argument(): Promise<string> {
    if (passed.has(this.#name)) return "";
    const digest = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(this.#name));
    // 24 bits tell a queue's few tokens apart, and are too few to identify a token.
    return (new DataView(digest).getUint32(0) >>> 8).toString(16);
  }

  pass(): void {
    passed.add(this.#name);
    if (passed.size > MAX_REMEMBERED) passed.delete(passed.values().next().value as string);
  }

  forget(): void {
    passed.delete(this.#name);
  }
}
