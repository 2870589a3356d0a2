/**
 * Lets calls that are made together share a request.
 *
 * @module
 */

/** Returns a function whose calls share one `send`, up to `most` at a time. Each gets its own result. */
export function joinCalls<Item, Result>(
  most: number,
  send: (items: readonly Item[]) => Promise<readonly Result[]>,
): (item: Item) => Promise<Result> {
  let open: { readonly items: Item[]; readonly results: Promise<readonly Result[]> } | undefined;
  return async (item) => {
    if (open === undefined || open.items.length >= most) {
      const items: Item[] = [];
      const results = Promise.resolve().then(() => {
        if (open?.items === items) open = undefined;
        return send(items);
      });
      open = { items, results };
    }
    const index = open.items.push(item) - 1;
    return (await open.results)[index] as Result;
  };
}
