/**
 * Sequences on which engines have disagreed, each with the right result of its last step.
 *
 * @module
 */
import { job } from "../../../adapters/conformance/steps.ts";
import type { NewJob, QueueRules } from "../../../src/broker.ts";
import type { Step } from "./steps.ts";

const open = (rules: QueueRules = {}): Step => ({ do: "open", rules });
const enqueue = (...jobs: Partial<NewJob>[]): Step => ({
  do: "enqueue",
  jobs: jobs.map((one) => job("j", one)),
});
const pass = (ms: number): Step => ({ do: "pass", ms });
const claim: Step = { do: "claim", over: 0, max: 10, maxBytes: undefined };
const paced = open({ perKey: { rate: { jobs: 1, perMs: 150 } } });
const x = { key: "x" };
const latest = { dedupe: true, unique: "latest" } as const;

export const REGRESSIONS: [name: string, sequence: Step[], last: unknown][] = [
  [
    "counting jobs does not change their order",
    [
      open(),
      enqueue({ ...x, delayMs: 50 }, { ...x, delayMs: 50 }),
      pass(50),
      { do: "sizes" },
      enqueue(x),
      claim,
    ],
    { deliveries: [{ id: "j-2" }, { id: "j-0" }, { id: "j-1" }] },
  ],
  [
    "a job with a key runs before one that came due later",
    [open(), enqueue({ delayMs: 100 }, { ...x, delayMs: 50 }), pass(100), claim],
    { deliveries: [{ id: "j-1" }, { id: "j-0" }] },
  ],
  [
    "clearing ready jobs leaves none behind a key's rate",
    [paced, enqueue(x, x, x, x), claim, pass(160), { do: "clear", states: ["ready"] }],
    3,
  ],
  [
    "clearing delayed jobs spares those that wait for their key",
    [paced, enqueue(x), claim, enqueue(x, x), { do: "clear", states: ["delayed"] }],
    0,
  ],
  [
    "two jobs of a key in one claim both count for its rate",
    [paced, enqueue(x, x, x), claim, pass(200), claim],
    { deliveries: [{ id: "j-0" }, { id: "j-1" }], nextDueMs: 200 },
  ],
  [
    "a key's rate ends with its rule",
    [paced, enqueue(x), claim, open(), enqueue(x), claim],
    { deliveries: [{ id: "j-1" }] },
  ],
  [
    "a claim says when a key's rate allows a job that just came due",
    [paced, enqueue(x, { ...x, delayMs: 50 }), claim, pass(100), claim],
    { deliveries: [], nextDueMs: 50 },
  ],
  [
    "the latest job replaces one that its key's rate holds back",
    [paced, enqueue(x), claim, enqueue({ ...x, ...latest }, { ...x, ...latest })],
    [{ duplicate: false }, { duplicate: false }],
  ],
  [
    "a latest job that is a duplicate replaces nothing",
    [
      open(),
      enqueue(latest),
      claim,
      enqueue({ dedupe: true }),
      { do: "abandon", over: 0, leases: [0] },
      enqueue(latest),
      { do: "sizes" },
    ],
    { ready: 2 },
  ],
];
