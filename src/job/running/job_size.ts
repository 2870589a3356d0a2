/**
 * Keeps a job's saved work within the broker's `maxJobBytes`.
 *
 * @module
 */
import type { Delivery } from "../../broker.ts";
import { byteLength } from "../../define/body.ts";
import { TooLargeError } from "../../errors.ts";
import { shownId } from "../../names.ts";

export class JobSize {
  /** The most bytes of the saved text. */
  readonly roomBytes: number;
  readonly #jobId: string;
  readonly #maxJobBytes: number;
  /** An estimate that counts replaced values too. The text is measured only when this exceeds the room. */
  #bytes: number;

  constructor({ id, key = "", headers, body, saved = "" }: Delivery, maxJobBytes: number) {
    this.roomBytes = maxJobBytes - byteLength(body) - byteLength(id + key + JSON.stringify(headers));
    this.#jobId = shownId(id);
    this.#maxJobBytes = maxJobBytes;
    this.#bytes = byteLength(saved);
  }

  /**
   * Call before a value is added to the text.
   *
   * @throws {TooLargeError} if the job has no room for it.
   */
  add(what: string, text: { readonly bytes: number }, added: unknown, replaced?: unknown): void {
    const addedBytes = bytesOf(added);
    this.#bytes += addedBytes;
    if (this.#bytes <= this.roomBytes) return;
    this.#bytes = text.bytes + addedBytes - bytesOf(replaced);
    const excess = this.#bytes - this.roomBytes;
    if (excess <= 0) return;
    throw new TooLargeError(
      `Cannot save ${what} of job ${this.#jobId}: its body and saved work would have ${this.#maxJobBytes + excess} bytes, and this broker allows ${this.#maxJobBytes}. Store large data elsewhere and save a reference to it, or go on in a new job`,
    );
  }
}

function bytesOf(value: unknown): number {
  return byteLength(JSON.stringify(value) ?? "");
}
