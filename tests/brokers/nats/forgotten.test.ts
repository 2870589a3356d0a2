import { expect, test } from "bun:test";
import { afterForgetting } from "../../support/forgotten.ts";
import { startNats } from "../../support/nats_server.ts";

test("if a gateway silently forgets the connection, only the first try is lost", async () => {
  const server = await startNats();
  try {
    // With the default timeout, the pings find the dead connection first.
    const [first, ...later] = (await afterForgetting(server.url, { timeoutMs: 5_000 })).tries;
    expect(first).toBeOneOf([1, 2]);
    expect(later).toEqual([1, 1, 1, 1, 1]);
  } finally {
    await server.stop();
  }
}, 120_000);
