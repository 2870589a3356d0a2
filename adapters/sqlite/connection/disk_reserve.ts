import { statSync, unlinkSync, writeFileSync } from "node:fs";

/**
 * Enough for what SQLite has not yet moved from its log into the database: 4 MB, and the last few enqueues.
 */
const RESERVE_BYTES = 8 * 1024 * 1024;
/** The pause before the next attempt if the reserve could not be created, in milliseconds. */
const RETRY_MS = 10_000;
/** The codes of errors that say that there is no room, on the disk or within the user's quota. */
const FULL: ReadonlySet<unknown> = new Set(["ENOSPC", "EDQUOT"]);

/**
 * A file beside the database that takes up disk space, so that jobs can still be claimed and settled when the
 * disk is full. Enqueues need it to be there. Everything else removes it when it finds no room.
 */
export class Reserve {
  readonly #path: string;
  #retryAt = Number.NEGATIVE_INFINITY;
  #hadRoom = true;

  constructor(path: string) {
    this.#path = path;
  }

  /**
   * Returns true if the reserve exists, and creates it if it is missing. False if the disk has no room for
   * it. If it cannot be created for another reason, such as a folder without write access, jobs are
   * enqueued without a reserve.
   */
  hasRoom(): boolean {
    if (statSync(this.#path, { throwIfNoEntry: false })?.size === RESERVE_BYTES) return true;
    if (performance.now() < this.#retryAt) return this.#hadRoom;
    try {
      writeFileSync(this.#path, incompressible(RESERVE_BYTES));
      return true;
    } catch (error) {
      this.giveUp();
      this.#retryAt = performance.now() + RETRY_MS;
      this.#hadRoom = !FULL.has((error as { code?: unknown }).code);
      return this.#hadRoom;
    }
  }

  /** Removes the reserve. Returns false if there was none. */
  giveUp(): boolean {
    try {
      unlinkSync(this.#path);
      return true;
    } catch {
      return false;
    }
  }
}

/** Random bytes, because some file systems compress files. Zeros would take up no space. */
function incompressible(bytes: number): Uint8Array {
  const data = new Uint8Array(bytes);
  const part = crypto.getRandomValues(new Uint8Array(65_536));
  for (let at = 0; at < bytes; at += part.length) data.set(part, at);
  return data;
}
