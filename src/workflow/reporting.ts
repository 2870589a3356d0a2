/**
 * Stores what a run reports to its onlookers: log lines, progress and its stream. Also reports why it fails.
 *
 * @module
 */
import { boundedJson } from "../define/json.ts";
import { jsonOf } from "../define/json_refusals.ts";
import { MAX_LOGGED_LENGTH } from "../define/json_size.ts";
import { namedError } from "../define/on_error.ts";
import type { Run } from "../define/run.ts";
import { describeThrown } from "../errors.ts";
import type { Halt, JournalEntry } from "../job/saved_run.ts";
import { storedForm } from "../job/streams/chunks.ts";
import type { Log } from "../log.ts";
import type { Attempts } from "./attempts.ts";
import { type Call, isStep } from "./journal/journal.ts";
import type { RunJob } from "./run_job.ts";
import type { RunState } from "./suspension.ts";

/** The most characters of a journal's lines together, and of one line. */
const MAX_LOG_LENGTH = 50_000;
const MAX_LINE_LENGTH = 1_000;
const MAX_PROGRESS_LENGTH = 64_000;
const SAVE_WITHIN_MS = 1_000;

const LOG_IS_FULL = { level: "warn", text: "Further lines are only in the worker's log" } as const;

/** @param live returns undefined once the delivery is over. */
export function reporting(
  job: RunJob,
  attempts: Attempts,
  live: () => RunState | undefined,
): Pick<Run, "log" | "progress" | "write"> {
  const logs =
    (level: "info" | "warn" | "error"): Log["info"] =>
    (message, fields) => {
      job.log[level](message, fields);
      const { journal, now: at = 0 } = live() ?? {};
      if (journal === undefined || journal.logLength > MAX_LOG_LENGTH) return;
      const line = `${String(message)}${fields === undefined ? "" : ` ${asText(fields)}`}`;
      const text = line.length > MAX_LINE_LENGTH ? `${line.slice(0, MAX_LINE_LENGTH)}…` : line;
      journal.add({ type: "log", at, level, text, step: attempts.current?.call.number });
      if (journal.logLength > MAX_LOG_LENGTH) journal.add({ type: "log", at, ...LOG_IS_FULL });
      job.save(SAVE_WITHIN_MS, true);
    };
  return {
    log: { debug: job.log.debug, info: logs("info"), warn: logs("warn"), error: logs("error") },
    progress(value: unknown): void {
      const [run, json] = [
        live(),
        jsonOf("The progress", value, { maxLength: MAX_PROGRESS_LENGTH }) ?? "null",
      ];
      if (run === undefined) return;
      run.text.set({ progress: JSON.parse(json) });
      job.save(SAVE_WITHIN_MS, true);
    },
    write(content: unknown): void {
      const [run, attempt, text] = [live(), attempts.current, storedForm(content, "run.write")];
      if (text === "" || run === undefined || attempt?.end !== undefined) return;
      run.text.write(text, attempt && String(attempt.call.number));
      job.wrote();
    },
  };
}

/** Keeps or removes the text of an attempt. A closed step keeps its text, unless it may run again. */
export function endOutput(
  { journal, text }: RunState,
  entry: JournalEntry & { call: number },
  hasReturned: boolean,
): void {
  const call = journal.calls[entry.call] as Call;
  const isKept =
    (entry.type === "end" && !entry.error) || (call.isClosed && !journal.mayRunAgain(call, hasReturned));
  if (isStep(call)) text.endOutput(String(call.number), isKept);
}

/** Reports why a run fails, unless a step's attempt has done so. */
export function reportHalt({ context, delivery, journal }: RunState, halt: Halt, thrown: unknown): void {
  const { reason, step, error } = halt;
  const call = journal.calls.find(({ label }) => label === step);
  if (reason === "cancelled" || (call && isStep(call))) return;
  const own = (reason === "failed" ? thrown : undefined) ?? namedError(error.name, error.message);
  context.failed(own, { kind: "job", id: delivery.id, step, isFinal: true });
}

function asText(fields: unknown): string | undefined {
  try {
    return boundedJson(fields, {
      maxLength: MAX_LOGGED_LENGTH,
      replacer: (_, value) =>
        value instanceof Error ? describeThrown(value) : typeof value === "bigint" ? String(value) : value,
    });
  } catch {
    return "(fields that JSON cannot hold)";
  }
}
