// needs: redis, postgres, nats
/** An older job and a newer one share an id. Each call has the same outcome everywhere. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { HOSTS } from "./hosts.ts";

const CALLS = ["find", "result", "cancel", "runNow", "delete", "redrive"];

/**
 * The states of the older and the newer job, and the outcome of each call. A change shows what it returns, and
 * the unfinished jobs and dead letters that it leaves.
 */
const TABLE = `
running delayed  | newer delayed | waits          | held: nothing         | delayed: older running, newer running | true: newer delayed | 0: older running, newer delayed
running ready    | newer ready   | waits          | held: nothing         | held: older running, newer ready      | true: newer ready   | 0: older running, newer ready
running running  | newer held    | waits          | held: nothing         | held: older running, newer running    | true: newer running | 0: older running, newer running
running failed   | newer dead    | fails as newer | held: newer failed    | held: older running, newer failed     | true: newer failed  | 1: older running, newer running
running done     | newer done    | newer          | held: nothing         | held: older running                   | true: nothing       | 0: older running
retrying delayed | newer delayed | waits          | delayed: nothing      | delayed: older delayed, newer running | true: older delayed | 0: older delayed, newer delayed
retrying ready   | newer ready   | waits          | ready: nothing        | delayed: older running, newer ready   | true: older delayed | 0: older delayed, newer ready
retrying running | newer held    | waits          | held: nothing         | delayed: older running, newer running | true: older delayed | 0: older delayed, newer running
retrying failed  | newer dead    | fails as newer | delayed: newer failed | delayed: older running, newer failed  | true: newer failed  | 1: older delayed, newer running
retrying done    | newer done    | newer          | delayed: nothing      | delayed: older running                | true: nothing       | 0: older delayed
failed delayed   | newer delayed | waits          | delayed: older failed | delayed: older failed, newer running  | true: older failed  | 1: older running, newer delayed
failed running   | newer held    | waits          | held: older failed    | held: older failed, newer running     | true: older failed  | 1: older running, newer running
failed failed    | newer dead    | fails as newer | dead: newer failed    | dead: older running, newer failed     | true: newer failed  | 2: older running, newer running
failed done      | newer done    | newer          | dead: nothing         | dead: older running                   | true: nothing       | 1: older running
done delayed     | newer delayed | waits          | delayed: nothing      | delayed: newer running                | true: nothing       | 0: newer delayed
done running     | newer held    | waits          | held: nothing         | held: newer running                   | true: nothing       | 0: newer running
done failed      | newer dead    | fails as newer | dead: nothing         | dead: newer running                   | true: nothing       | 1: newer running
done done        | newer done    | newer          | done: nothing         | done: nothing                         | true: nothing       | 0: nothing
`;

const ROWS = TABLE.trim()
  .split("\n")
  .map((line) => line.split("|").map((cell) => cell.trim()));
const SAMPLE = ["running delayed", "retrying delayed", "retrying ready", "failed failed", "failed done"];

describe.each(Object.keys(HOSTS))("%s", (name) => {
  let host = null;
  beforeAll(async () => {
    host = await HOSTS[name]();
  });
  afterAll(() => host.stop());

  const hasAllRows = sized(name === "testJobs", true);
  for (const [states, ...outcomes] of ROWS.filter(([states]) => hasAllRows || SAMPLE.includes(states))) {
    const [older, newer] = states.split(" ");
    test(`the older job is ${older}, and the newer one ${newer}`, async () => {
      const playing = CALLS.map((call, at) => host.play({ older, newer, call, expected: outcomes[at] }));
      expect(await Promise.all(playing)).toEqual(outcomes);
    });
  }
});
