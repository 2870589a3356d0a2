/** Tests the checks of a chaos run: they find broken promises, and accept only real causes. */
import { expect, test } from "bun:test";
import {
  type CauseAccount,
  ENQUEUED_AGAIN,
  explain,
  FORGOTTEN,
  HANDED_OUT_AGAIN,
  TWOFOLD,
  tally,
} from "./causes.ts";
import type { Note, Word } from "./notes.ts";
import { FROZEN, KILLED, STALLED, STOPPED, type Trouble } from "./troubles.ts";
import { judge } from "./verdict.ts";

const VANISHED = "The worker vanished during attempt 3 of 3; no attempt is left";

type Line = readonly [word: Word, id: string, atMs: number, by?: string];

function noted(...lines: readonly Line[]): Note[] {
  return lines.map(([word, id, atMs, by = "w1.1"]) => ({ word, id, atMs, attempt: 0, by }));
}

test("lost jobs, wrong dead letters, repeats and starts after an ack are found", () => {
  const findings = judge({
    notes: noted(
      ["accepted", "good", 1],
      ["accepted", "gone", 1],
      ["accepted", "twice", 1],
      ["acceptedPoison", "bad", 1],
      ["acceptedPoison", "missing", 1],
      ["start", "good", 2],
      ["end", "good", 10],
      ["start", "twice", 11],
      ["end", "twice", 12],
      ["ack", "twice", 13],
      ["start", "twice", 500, "w2.1"],
      ["end", "twice", 510, "w2.1"],
      ["ack", "twice", 511, "w2.1"],
      ["start", "bad", 20],
      ["start", "bad", 30],
      // Its enqueue had no reply, so it may or may not be in the queue.
      ["end", "unheard", 600],
    ),
    deadWork: [{ id: "honest", error: VANISHED }],
    deadPoison: [
      { id: "bad", error: VANISHED },
      { id: "odd", error: "because" },
    ],
    calmAtMs: 550,
    drainedAtMs: 700,
    countsExactly: true,
  });
  expect(findings).toEqual({
    jobs: 5,
    poison: 2,
    lost: ["gone"],
    untrue: [`honest: ${VANISHED}`, "missing: no dead letter", "odd: because"],
    poisonStarts: 2,
    repeats: 1,
    afterAck: ["twice"],
    ackedTwice: ["twice"],
    longestGapMs: 470,
    longestGapFromMs: 30,
    gapAfterMs: 100,
  });
});

test("an attempt of a frozen worker that begins after the ack of a later one is no start after an ack", () => {
  const afterAck = (lateAttempt: number) =>
    judge({
      notes: [
        { word: "accepted", id: "job", atMs: 1, attempt: 0, by: "p1.1" },
        { word: "start", id: "job", atMs: 10, attempt: 2, by: "w2.1" },
        { word: "end", id: "job", atMs: 20, attempt: 0, by: "w2.1" },
        { word: "ack", id: "job", atMs: 21, attempt: 0, by: "w2.1" },
        { word: "start", id: "job", atMs: 30, attempt: lateAttempt, by: "w1.1" },
      ],
      deadWork: [],
      deadPoison: [],
      calmAtMs: 40,
      drainedAtMs: 50,
      countsExactly: true,
    }).afterAck;
  expect(afterAck(1)).toEqual([]);
  expect(afterAck(3)).toEqual(["job"]);
});

/** A job that `w1.1` started at 10,000 and `w2.1` at 13,000, with additional notes. Leases have 2,000 ms. */
function causeOf(
  troubles: readonly (readonly [kind: string, whom: string, fromMs: number, toMs?: number])[],
  notes: readonly Line[] = [["lost", "job", 12_500]],
  options: Partial<CauseAccount> = {},
): string | undefined {
  const repeats = explain({
    notes: noted(["start", "job", 10_000], ["start", "job", 13_000, "w2.1"], ...notes),
    troubles: troubles.map(([kind, whom, fromMs, toMs = fromMs]): Trouble => ({ kind, whom, fromMs, toMs })),
    isAsked: () => true,
    leaseMs: 2_000,
    sharesLock: false,
    forgetsMs: 0,
    movesByCopy: false,
    ...options,
  });
  expect(repeats).toHaveLength(1);
  return repeats[0]?.cause;
}

test("a repeat is explained only by a disturbance of the worker while it held the job", () => {
  expect(causeOf([])).toBeUndefined();
  expect(causeOf([[KILLED, "w1.1", 11_000]], [])).toBe("its holder was killed");
  expect(causeOf([[KILLED, "w1.1", 13_500]], [])).toBeUndefined();
  expect(causeOf([[KILLED, "w2.1", 11_000]])).toBeUndefined();
  expect(causeOf([[FROZEN, "w1.1", 9_000, 12_000]])).toBe("its holder stood still past its lease");
  expect(causeOf([[FROZEN, "w1.1", 5_000, 7_000]])).toBeUndefined();
  expect(causeOf([[FROZEN, "w2.1", 9_000, 12_000]])).toBeUndefined();
  expect(causeOf([[FROZEN, "p1.1", 9_000, 12_000]], undefined, { sharesLock: true })).toContain("lock");
  expect(causeOf([["stopped", "server", 11_000, 12_000]])).toBe("the server was stopped");
  expect(causeOf([["cut", "w1", 11_000]])).toBe("the network: cut");
  expect(causeOf([["cut", "w2", 11_000]])).toBeUndefined();
  expect(causeOf([[STALLED, "machine", 10_000, 12_000]])).toBe(STALLED);
});

test("a repeat has no explanation if the earlier worker was running and never learned that its lease was lost", () => {
  const everything = [
    [FROZEN, "w1.1", 9_000, 12_000],
    ["frozen", "server", 9_000, 12_000],
    ["cut", "w1", 11_000],
  ] as const;
  expect(causeOf(everything, [])).toBeUndefined();
  expect(causeOf([...everything, [KILLED, "w1.1", 14_000]], [])).toBe(
    "its holder stood still past its lease",
  );
});

test("a worker that was frozen before it started a job is the earlier one, though it started later", () => {
  const notes = [
    { word: "start", id: "job", atMs: 10_000, attempt: 2, by: "w1.1" },
    { word: "ack", id: "job", atMs: 10_010, attempt: 0, by: "w1.1" },
    { word: "start", id: "job", atMs: 10_800, attempt: 1, by: "w2.1" },
    { word: "lost", id: "job", atMs: 10_801, attempt: 0, by: "w2.1" },
  ] as const;
  const causes = (attempt: number) =>
    explain({
      notes: notes.map((note) => (note.word === "start" && note.by === "w2.1" ? { ...note, attempt } : note)),
      troubles: [{ kind: FROZEN, whom: "w2.1", fromMs: 8_100, toMs: 10_790 }],
      isAsked: () => true,
      leaseMs: 2_000,
      sharesLock: false,
      forgetsMs: 0,
      movesByCopy: false,
    }).map(({ cause }) => cause);
  expect(causes(1)).toEqual(["its holder stood still past its lease"]);
  expect(causes(3)).toEqual([undefined]);
});

test("a run after a confirmed ack is explained only if the server was killed just then and forgets acks", () => {
  const unheard: readonly Line[] = [["ack", "job", 10_100]];
  const acked: readonly Line[] = [...unheard, ["accepted", "job", 9_000, "p1.1"]];
  const killed = [[KILLED, "server", 11_000, 11_500]] as const;
  expect(causeOf(killed, acked)).toBeUndefined();
  expect(causeOf(killed, acked, { forgetsMs: 2_000 })).toBe(FORGOTTEN);
  expect(causeOf(killed, acked, { forgetsMs: 500 })).toBeUndefined();
  expect(causeOf([[STOPPED, "server", 11_000]], acked, { forgetsMs: 2_000 })).toBeUndefined();
  expect(causeOf([[STOPPED, "server", 10_090, 11_000]], acked, { forgetsMs: 2_000 })).toBe(FORGOTTEN);
  expect(causeOf([[STOPPED, "server", 11_000]], unheard, { forgetsMs: 2_000 })).toBe(ENQUEUED_AGAIN);
  const unanswered: readonly Line[] = [...unheard, ["accepted", "job", 12_600, "p1.1"]];
  expect(causeOf([[STOPPED, "server", 12_400, 12_550]], unanswered, { forgetsMs: 2_000 })).toBe(
    ENQUEUED_AGAIN,
  );
  expect(causeOf([[STOPPED, "server", 12_700, 12_900]], unanswered, { forgetsMs: 2_000 })).toBeUndefined();
  // The restarted server had the job, but no longer when its enqueue was repeated.
  expect(causeOf([[KILLED, "server", 9_000, 9_500]], unanswered, { forgetsMs: 500 })).toBe(ENQUEUED_AGAIN);
});

test("a run after a confirmed ack is explained if the server was killed soon after it had handed out the job", () => {
  const acked: readonly Line[] = [
    ["accepted", "job", 9_000, "p1.1"],
    ["ack", "job", 12_900],
  ];
  const killedAt = (ms: number, forgetsMs = 2_000) =>
    causeOf([[KILLED, "server", ms, ms + 500]], acked, { forgetsMs });
  expect(killedAt(10_400)).toBe(HANDED_OUT_AGAIN);
  expect(killedAt(10_400, 0)).toBeUndefined();
  expect(killedAt(10_400, 300)).toBeUndefined();
  expect(killedAt(9_000)).toBeUndefined();
});

test("a run before the first one's ack is explained if a killed server forgot that it had handed out the job", () => {
  const ackedLater: readonly Line[] = [["ack", "job", 13_100]];
  const killedAt = (ms: number, forgetsMs = 2_000, notes = ackedLater) =>
    causeOf([[KILLED, "server", ms, ms + 500]], notes, { forgetsMs });
  expect(killedAt(10_002)).toBe(HANDED_OUT_AGAIN);
  expect(killedAt(10_002, 0)).toBeUndefined();
  expect(killedAt(10_002, 2_000, [])).toBeUndefined();
  expect(killedAt(12_500)).toBeUndefined();
  expect(killedAt(13_050, 5_000)).toBeUndefined();
  expect(killedAt(9_000)).toBeUndefined();
});

test("a run after a confirmed ack is explained by a copy, if moves create copies and a process was cut off", () => {
  const causes = (againMs: number, movesByCopy: boolean, killedMs: number, attempt = 1, message = 7) =>
    explain({
      notes: [
        { ...noted(["start", "job", 10_000])[0], message: 7 },
        ...noted(["ack", "job", 10_010], ["accepted", "job", 9_000, "p1.1"]),
        { word: "start", id: "job", atMs: againMs, attempt, message, by: "w2.1" },
      ],
      troubles: [{ kind: KILLED, whom: "w3.1", fromMs: killedMs, toMs: killedMs }],
      isAsked: () => true,
      leaseMs: 2_000,
      sharesLock: false,
      forgetsMs: 0,
      movesByCopy,
    }).map(({ cause }) => cause);
  expect(causes(11_000, true, 9_900)).toEqual([TWOFOLD]);
  expect(causes(11_000, false, 9_900)).toEqual([undefined]);
  expect(causes(11_000, true, 10_100)).toEqual([undefined]);
  expect(causes(12_000, true, 9_900)).toEqual([undefined]);
  // A second delivery of the same copy would have a higher attempt.
  expect(causes(12_000, true, 9_900, 0)).toEqual([TWOFOLD]);
  // Another message is proof. An unknown one is not.
  expect(causes(12_000, true, 9_900, 1, 6)).toEqual([TWOFOLD]);
  expect(causes(12_000, true, 9_900, 1, 0)).toEqual([undefined]);
});

test("causes are counted, the most frequent first, including unknown ones", () => {
  const one = { id: "job", holder: "w1.1", fromMs: 0, againMs: 1, trail: [] };
  expect(
    tally([
      { ...one, cause: "a" },
      { ...one, cause: undefined },
      { ...one, cause: "a" },
    ]),
  ).toEqual([
    ["a", 2],
    ["unexplained", 1],
  ]);
});
