// needs: redis, postgres, nats
/** An erase beside running workers leaves nothing of its customer, and all of another. */
import { test } from "bun:test";
import { startOn } from "./hosts.ts";
import { PROOF_MS, prove, untilComplete } from "./proof.ts";
import { STORES } from "./stores.ts";

test.each(Object.keys(STORES))(
  "%s",
  async (name) => {
    await using host = await startOn(name);
    await prove(host, () => untilComplete(() => host.erase("north"), 10));
  },
  PROOF_MS,
);
