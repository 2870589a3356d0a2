/**
 * Measures a workflow's value while it is stored, so that the work stops at its limit.
 *
 * @module
 */
import { MAX_LEVELS, TooLongError } from "./json_size.ts";

const LONG_LIST = 10_000;

/** A lower bound for the size of a value, as JSON and in devalue's form. */
export class ValueSize {
  readonly #most: number;
  #size = 0;

  constructor(most: number) {
    this.#most = most;
  }

  /**
   * Adds a part without the parts inside it. Call once for each part, before it is copied or entered.
   *
   * @throws {TooLongError} at the limit.
   */
  add(part: unknown): void {
    this.#size += this.#sizeOf(part);
    this.assertRoom(0);
    if (Array.isArray(part) && part.length > LONG_LIST) this.#assertRowsFit(part);
  }

  /**
   * Throws early for a list whose rows are too large, because listing the keys of a long list takes seconds.
   * It adds nothing to the size.
   */
  #assertRowsFit(list: readonly unknown[]): void {
    const seen = new Set<unknown>();
    let size = 0;
    for (let at = 0; at in list; at += 1) {
      const row = list[at];
      if (Object.getPrototypeOf(row ?? 0) !== Object.prototype || seen.has(row)) continue;
      seen.add(row);
      size += this.#sizeOf(row);
      if (size > this.#most) throw new TooLongError(size, this.#most);
    }
  }

  assertRoom(more: number): void {
    if (this.#size + more > this.#most) throw new TooLongError(this.#size + more, this.#most);
  }

  #sizeOf(part: unknown): number {
    if (typeof part === "string") return part.length;
    if (typeof part !== "object" || part === null) return 1;
    if (part instanceof ArrayBuffer) return part.byteLength;
    // A view's bytes are counted with the copy of its buffer.
    if (ArrayBuffer.isView(part)) return 0;
    if (part instanceof Map || part instanceof Set) return 2 * part.size;
    if (!Array.isArray(part)) return Object.keys(part).reduce((sum, name) => sum + name.length + 4, 2);
    // Holes take no room in devalue's form.
    let elements = 0;
    while (2 * elements <= this.#most && elements in part) elements += 1;
    return 2 * elements;
  }
}

/**
 * The levels not to count, so that an instance counts as two although it nests three or four entries.
 * If it counted as one, 1,000 nested instances would be allowed, which Node cannot read.
 */
const WRAPPING_LEVELS: Readonly<Record<string, number>> = { Copy: 2, Instance: 1 };

/**
 * True if a value in devalue's form is nested too deeply. That form is a list of entries, in which numbers
 * refer to other entries. An entry follows the one in which the walk has found it: `[{ a: 1 }, [2], "x"]`.
 */
export function areEntriesTooDeep(entries: unknown): boolean {
  if (!Array.isArray(entries) || entries.length <= MAX_LEVELS) return false;
  const levels = new Int32Array(entries.length);
  for (const [at, entry] of entries.entries()) {
    if (typeof entry !== "object" || entry === null) continue;
    const level = (levels[at] as number) + 1 - (WRAPPING_LEVELS[entry[0]] ?? 0);
    const inner = Object.values(entry).filter(
      (part): part is number => typeof part === "number" && part > at,
    );
    if (inner.length > 0 && level > MAX_LEVELS) return true;
    for (const index of inner) levels[index] = level;
  }
  return false;
}
