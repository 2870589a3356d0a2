/**
 * A workflow whose step `invoice` fails until a run is resumed, on every runtime.
 *
 * @module
 */
import { queue } from "../../../src/mod.ts";

const tried = new Set<string>();

export const orders = queue("orders").workflow(
  async (run) => {
    await run.step("charge", () => "paid");
    await run.step("invoice", () => {
      if (tried.has(run.id)) return;
      tried.add(run.id);
      throw new Error(`No tax rate for order ${tried.size}`);
    });
  },
  { maxAttempts: 1 },
);
