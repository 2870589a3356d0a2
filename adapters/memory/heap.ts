/** A binary heap with the least item on top. `before(a, b)` has to be a strict order. */
export class Heap<T> {
  readonly #items: T[] = [];
  readonly #before: (a: T, b: T) => boolean;
  /** The index of each item. Only kept once `delete` has needed it. */
  #indexes: Map<T, number> | undefined;

  constructor(before: (a: T, b: T) => boolean) {
    this.#before = before;
  }

  get size(): number {
    return this.#items.length;
  }

  /** Returns the least item and keeps it. */
  peek(): T | undefined {
    return this.#items[0];
  }

  push(item: T): void {
    this.#put(item, this.#rise(item, this.#items.length));
  }

  /** Removes and returns the least item. */
  pop(): T | undefined {
    const least = this.peek();
    if (this.size > 0) this.#deleteAt(0);
    return least;
  }

  /** Removes an item. Returns false if it is not in the heap. */
  delete(item: T): boolean {
    this.#indexes ??= new Map(this.#items.map((one, at) => [one, at]));
    const at = this.#indexes.get(item);
    if (at !== undefined) this.#deleteAt(at);
    return at !== undefined;
  }

  clear(): void {
    this.#items.length = 0;
    this.#indexes = undefined;
  }

  /** Counts the items that pass a test. An item may pass only if all smaller items pass. */
  countWhile(test: (item: T) => boolean): number {
    const items = this.#items;
    const open = [0];
    let count = 0;
    for (let at = open.pop(); at !== undefined; at = open.pop()) {
      if (at >= items.length || !test(items[at] as T)) continue;
      count += 1;
      open.push(2 * at + 1, 2 * at + 2);
    }
    return count;
  }

  /** Returns all items in order and keeps them. */
  sorted(): T[] {
    return [...this.#items].sort((a, b) => (this.#before(a, b) ? -1 : 1));
  }

  #deleteAt(at: number): void {
    this.#indexes?.delete(this.#items[at] as T);
    const last = this.#items.pop() as T;
    if (at < this.size) this.#put(last, this.#sink(last, this.#rise(last, at)));
  }

  /** Moves a gap up while the item belongs above it. Returns the gap's new index. */
  #rise(item: T, gap: number): number {
    let at = gap;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = this.#items[parent] as T;
      if (!this.#before(item, above)) break;
      this.#put(above, at);
      at = parent;
    }
    return at;
  }

  /** Moves a gap down while the item belongs below it. Returns the gap's new index. */
  #sink(item: T, gap: number): number {
    const items = this.#items;
    let at = gap;
    for (let child = 2 * at + 1; child < items.length; child = 2 * at + 1) {
      if (child + 1 < items.length && this.#before(items[child + 1] as T, items[child] as T)) child += 1;
      const below = items[child] as T;
      if (!this.#before(below, item)) break;
      this.#put(below, at);
      at = child;
    }
    return at;
  }

  #put(item: T, at: number): void {
    this.#items[at] = item;
    this.#indexes?.set(item, at);
  }
}
