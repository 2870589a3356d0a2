// needs: nats
/** Each write of a worker, with each way for NATS to be full. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { checkCell } from "./cell.ts";
import { startOwnNats, WAYS } from "./nats_ways.ts";
import { WRITES } from "./writes.ts";

const CELLS = Object.keys(WAYS).flatMap((way) =>
  Object.keys(WRITES)
    .filter((write) => WRITES[write].follows || !way.startsWith("next queue"))
    .map((write) => [way, write]),
);
const SAMPLE = [
  ["jobs, max_bytes", "release"],
  ["next queue, max_bytes", "follow-up"],
  ["state, max_msgs", "result"],
  ["dead letters, max_bytes", "dead letter"],
];

test.each(sized(SAMPLE, CELLS))(
  "%s: %s",
  async (label, write) => {
    const { server, fill, cause, hasHeadroom } = WAYS[label];
    // A job whose dead letter is refused keeps its key's turn.
    const mayStall = label.startsWith("dead") ? write === "dead letter under limits" : !hasHeadroom;
    await using nats = await startOwnNats(server);
    let makeRoom = async () => {};
    const outcome = await checkCell(write, {
      label,
      name: "work",
      cause,
      mayStall,
      connect: () => nats.connect(),
      async fill() {
        makeRoom = await fill(nats);
      },
      makeRoom: () => makeRoom(),
    });
    if (hasHeadroom) expect(outcome).toBe("all end");
  },
  180_000,
);
