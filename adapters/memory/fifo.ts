/** A first-in, first-out list. Adding and removing take constant time. */
export class Fifo<T> {
  /** A deleted item leaves a gap. There is none at the head. */
  #items: (T | undefined)[] = [];
  #head = 0;
  #size = 0;
  /** The index of each item. Only kept once `delete` has needed it. */
  #indexes: Map<T | undefined, number> | undefined;

  get size(): number {
    return this.#size;
  }

  push(item: T): void {
    this.#indexes?.set(item, this.#items.length);
    this.#items.push(item);
    this.#size += 1;
  }

  peek(): T | undefined {
    return this.#items[this.#head];
  }

  shift(): T | undefined {
    const item = this.peek();
    if (this.#size > 0) this.#deleteAt(this.#head);
    return item;
  }

  /** Removes an item. Returns false if it is not in the list. */
  delete(item: T): boolean {
    this.#indexes ??= new Map(this.#items.map((one, at) => [one, at]));
    const at = this.#indexes.get(item);
    if (at !== undefined) this.#deleteAt(at);
    return at !== undefined;
  }

  clear(): void {
    this.#reset([]);
  }

  /** Returns the first `limit` items, oldest first, and keeps them. */
  first(limit: number): T[] {
    const found: T[] = [];
    for (let at = this.#head; at < this.#items.length && found.length < limit; at += 1) {
      const item = this.#items[at];
      if (item !== undefined) found.push(item);
    }
    return found;
  }

  /** Removes and returns up to `limit` items that pass the test, oldest first. */
  take(limit: number, test: (item: T) => boolean): T[] {
    const taken: T[] = [];
    const kept: T[] = [];
    for (const item of this.first(this.size)) {
      if (taken.length < limit && test(item)) taken.push(item);
      else kept.push(item);
    }
    this.#reset(kept);
    return taken;
  }

  #deleteAt(at: number): void {
    const items = this.#items;
    this.#indexes?.delete(items[at]);
    items[at] = undefined;
    this.#size -= 1;
    // This moves fewer items than were removed since the last time. So a removal is fast on average.
    if (this.#size * 2 < items.length) this.#reset(this.first(this.#size));
    else while (items[this.#head] === undefined) this.#head += 1;
  }

  #reset(items: T[]): void {
    this.#items = items;
    this.#head = 0;
    this.#size = items.length;
    this.#indexes = undefined;
  }
}
