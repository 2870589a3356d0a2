/** Each write that a job needs, with each way for NATS to be full. */
import { expect } from "bun:test";
import { checkCell } from "./cell.ts";
import { MAX_ATTEMPTS } from "./cell_app.ts";
import { startOwnNats, WAYS } from "./nats_ways.ts";
import { WRITES } from "./writes.ts";

export const NATS_CELLS = Object.keys(WAYS).flatMap((way) =>
  Object.keys(WRITES)
    .filter((write) => WRITES[write].follows || !way.startsWith("next queue"))
    .map((write) => [way, write]),
);

export async function checkNatsCell(runner, label, write) {
  const { server, fill, cause, hasHeadroom } = WAYS[label];
  // A job whose dead letter is refused keeps its key's turn.
  const mayStall = label.startsWith("dead") ? write === "dead letter under limits" : !hasHeadroom;
  await using nats = await startOwnNats(server);
  let makeRoom = async () => {};
  const outcome = await checkCell(runner, write, {
    label,
    name: "work",
    cause,
    mayStall,
    // This queue has no state stream. So nothing keeps a job back whose dead letter was refused.
    maxRepeats:
      write === "dead letter" && /^(dead|account|server)/.test(label) ? MAX_ATTEMPTS - 1 : undefined,
    connect: () => nats.connect(),
    bindings: { EDDY_BROKER: nats.server.url },
    async fill() {
      makeRoom = await fill(nats);
    },
    makeRoom: () => makeRoom(),
  });
  if (hasHeadroom) expect(outcome).toBe("all end");
}
