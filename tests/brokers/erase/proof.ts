/**
 * Gives two customers every kind of work, erases one, and judges what is left.
 *
 * @module
 */
import { expect } from "bun:test";
import { search } from "./dumps.ts";

/** The time limit of a test. On NATS, a running run notices its cancel only when its lease is renewed. */
export const PROOF_MS = 300_000;
const PARTS =
  `body header result progress note stream longStream error signal message unreadMessage name step page
  log tag nextBody`.split(/\s+/);
/** The erase has to run the undos of these runs. */
const REFUNDS = ["bareWaitingRun", "keyedWaitingRun", "pausedRun", "runningRun", "sleepingRun"];
/** A customer's work that has not ended at the time of the erase, and ends later. */
const UNFINISHED =
  `ready inLine withoutId delayed running stubborn retrying failed chained signalled lateFollowUp
  debounced firstInOrder secondInOrder withWaitingAlert withRunningAlert withRetryingAlert withFailedAlert
  lateMember openFinal failedMember heldUpFinal delayedRun runningRun sleepingRun retryingRun failedRun
  continuedRun waitingRun inbox chat future pausedRun sleepingParent`
    .split(/\s+/)
    .concat(
      ["RetryingJob", "FailedJob", "WaitingRun", "FailedRun"].flatMap((child) =>
        ["keyed", "bare"].flatMap((how) => [`${how}${child}`, `${how}${child}Parent`]),
      ),
    );

/** Repeats an erase until it is complete. */
export async function untilComplete(erase, mostCalls: number): Promise<void> {
  for (let calls = 1; ; calls++) {
    const result = await erase();
    if (!result.isIncomplete) return;
    if (calls === mostCalls) throw new Error(`The erase does not end: ${JSON.stringify(result)}`);
  }
}

/** @param erase erases the key `north`, until that is complete. */
export async function prove(host, erase: () => Promise<unknown>): Promise<void> {
  await host.addWork("south");
  await host.addWork("north");
  const before = await host.dump();
  const seen = Object.keys(search(before, /NORTH_\w+/g));
  expect(seen.map((marker) => marker.split("_")[2])).toEqual(expect.arrayContaining(PARTS));
  expect(seen).toContain("NORTH_delayedBytes_body");
  expect(before.some(([, text]) => text.includes("run:owner:"))).toBe(true);
  const endedBefore = (await host.ended()).length;

  await erase();

  const after = await host.dump();
  expect(search(after, /NORTH_\w+/g)).toEqual({});
  // Eddy may delete an expired result at any time.
  const ofSouth = (dump) => Object.keys(search(dump, /SOUTH_(?!expired)\w+!/g));
  expect(ofSouth(after)).toEqual(expect.arrayContaining(ofSouth(before)));
  expect(await host.settings()).toEqual(["south-often", "south-yearly", "south", "south"]);
  if (process.env.VERBOSE) for (const row of after) if (row[1].includes("north")) console.log(...row);

  // The handler that ignores its signal returns now, and must not bring its job back.
  await host.release("north");
  await host.finishWork("south");
  expect(search(await host.dump(), /NORTH_\w+/g)).toEqual({});
  const ended = (await host.ended()).slice(endedBefore).filter((one) => !one.endsWith(" often"));
  const expected = [
    "north stubborn",
    ...REFUNDS.map((kind) => `north ${kind}Refund`),
    ...UNFINISHED.map((kind) => `south ${kind}`),
  ];
  expect(ended.sort()).toEqual(expected.sort());
}
