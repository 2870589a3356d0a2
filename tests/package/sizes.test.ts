import { expect, test } from "bun:test";

const ROOT = `${import.meta.dir}/../..`;
const UNITS = { MiB: 1024 * 1024, MB: 1e6 };

/** The beginning of each row, the file in `src` that has its limits, and the text before each of them. */
const SOURCES = [
  ["a body", "define/json_size.ts", "MAX_BODY_LENGTH"],
  ["an id, a key", "job/enqueue/new_jobs.ts", "v.maxLength("],
  ["a group's id", "job/groups/ids.ts", "MAX_GROUP_ID_LENGTH"],
  ["a schedule's name", "schedules/entry.ts", "MAX_NAME_LENGTH"],
  ["a header's value", "names.ts", "\\x7e]{0,"],
  ["a job's headers", "job/enqueue/new_jobs.ts", "MAX_HEADERS", "MAX_HEADERS_LENGTH"],
  ["a job's follow-up", "job/running/follow_ups.ts", "MAX_FOLLOW_UPS", "MAX_FOLLOW_UP_BYTES"],
  ["a group's `whenDone`", "job/enqueue/new_groups.ts", "MAX_PENDING_LENGTH"],
  ["a handler's result", "define/result.ts", "MAX_RESULT_LENGTH"],
  ["a job's progress", "job/running/saved_work.ts", "MAX_SAVED"],
  ["all that a job", "job/streams/chunks.ts", "MAX_OUTPUT"],
  ["a signal or", "job/waits/signal.ts", "MAX_SIGNAL_LENGTH"],
  ["all signals", "port/signals.ts", "MOST_SIGNALS_LENGTH"],
  ["a step's value", "define/values.ts", "MAX_VALUE_BYTES"],
  ["a journal", "workflow/replay.ts", "MAX_BYTES", "MAX_CALLS"],
  ["the body of a job", "workflow/outbox.ts", "MAX_SIZE"],
  ["all results", "port/signals.ts", "MOST_SIGNALS_LENGTH"],
  ["an inbox", "workflow/journal/inbox.ts", "MAX_INBOX_LENGTH"],
  ["the body of `start`", "workflow/send_message.ts", "MAX_NEXT_BODY_LENGTH"],
  ["message ids", "workflow/journal/inbox.ts", "MAX_REMEMBERED", "MAX_REMEMBERED_BY_NEXT"],
  ["a run's progress", "workflow/reporting.ts", "MAX_PROGRESS_LENGTH"],
  ["a run's log", "workflow/reporting.ts", "MAX_LOG_LENGTH", "MAX_LINE_LENGTH"],
  ["arrays, objects", "define/json_size.ts", "MAX_LEVELS"],
  ["what [shared parts]", "define/json_size.ts", "MAX_REPEATED"],
  ["the fields of a line", "define/json_size.ts", "MAX_LOGGED_LENGTH"],
  ["a job's body", "http/app.ts", "maxBodyBytes: v.optional(whole(1), "],
  ["a request", "http/app.ts", "maxLines: v.optional(whole(1), ", "maxRequestBytes: v.optional(whole(1), "],
];

/** Returns the product, such as `16 * 1_024`, that follows a constant's name or another text. */
function numberAfter(before: string, source: string): number {
  const [, product] = new RegExp(`${RegExp.escape(before)}(?:(?:: number)? = )?(\\d[\\d_ *]*)`).exec(source);
  return product.split("*").reduce((all, factor) => all * Number(factor.replaceAll("_", "")), 1);
}

test("the table of size limits has the source's numbers", async () => {
  const page = await Bun.file(`${ROOT}/docs/reference/sizes.md`).text();
  const rows = [...page.matchAll(/^\| (.+?) +\| (\d.*?) +\|/gm)];
  expect(rows).toHaveLength(SOURCES.length);
  for (const [at, [start, file, ...names]] of SOURCES.entries()) {
    const [, what, limits] = rows[at];
    expect(what).toStartWith(start);
    const source = await Bun.file(`${ROOT}/src/${file}`).text();
    const shown = [...limits.matchAll(/(\d[\d,]*) (\w+)/g)].map(
      ([, digits, unit]) => Number(digits.replaceAll(",", "")) * (UNITS[unit] ?? 1),
    );
    // See `fittedAnswer`.
    const factor = start === "all results" ? 2 : 1;
    expect(shown, what).toEqual(names.map((name) => factor * numberAfter(name, source)));
  }
});
