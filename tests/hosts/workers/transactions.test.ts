/** Tests jobs within an object's own transactions: they exist exactly if it commits, and wake the object. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { Workerd } from "../../support/workerd.ts";

let workerd: Workerd;
beforeAll(async () => {
  const entry = join(import.meta.dir, "transactions_worker.ts");
  workerd = await Workerd.start({ entry, objects: { SHOP: "Shop", PLAIN: "Plain" } });
});
afterAll(async () => {
  await workerd?.stop();
});

/** Waits until a table has at least so many rows, and returns their numbers. */
async function rows(table: "orders" | "bills", count: number): Promise<number[]> {
  const deadline = performance.now() + 90_000;
  for (;;) {
    const found = await workerd.json<number[]>(`/${table}`);
    if (found.length >= count) return found;
    if (performance.now() > deadline) throw new Error(`${table} has only ${found.length} rows`);
    await Bun.sleep(20);
  }
}

test("a transaction that is rolled back does not wake the object", async () => {
  await workerd.json("/order?from=0&count=1");
  expect(await workerd.json("/orders")).toEqual([]);
  expect(await workerd.json("/alarm")).toBeNull();
});

test("an object that runs no jobs is refused", async () => {
  expect(await workerd.json<string>("/plain")).toContain("Let its class extend queueObject");
});

test("a delayed job wakes the object when it is due", async () => {
  await workerd.json("/order?from=1&count=1&delay=500");
  expect(await rows("bills", 1)).toEqual([1]);
});

test("jobs exist exactly if their transaction does, also when workerd is killed", async () => {
  for (let round = 1; round <= 4; round += 1) {
    const before = (await rows("orders", 1)).length;
    const ordering = workerd.json(`/order?from=${round * 1_000_000}&count=1000000`).catch(() => {});
    await rows("orders", before + 25);
    await workerd.kill();
    await ordering;
    await workerd.restart();
  }
  const orders = await rows("orders", 100);
  expect(await rows("bills", orders.length)).toEqual(orders);
}, 120_000);
