/**
 * Guesses which scripts Redis has. After an upgrade or a restart it lacks them all, and trying each one's
 * digest first would use up the few requests of an invocation.
 */
export class KnownScripts {
  readonly #sent = new Set<string>();
  #hasMissed = false;

  /** Call before a script is sent. Returns false if its text should go at once. */
  triesDigest(digest: string): boolean {
    const isLikely = !this.#hasMissed || this.#sent.has(digest);
    this.#sent.add(digest);
    return isLikely;
  }

  /** Call when Redis did not know a digest. */
  noteMissing(): void {
    this.#hasMissed = true;
  }
}
