/**
 * A run's journal as bars on a time axis. A row opens to show its attempts, error, log lines and value.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { attemptNumbers } from "../../../../job/past_attempts.ts";
import { type Span, type TimeAxis, timeAxis } from "../../../../util/time_axis.ts";
import type { CallDetails } from "../../../../workflow/journal/details.ts";
import {
  capital,
  clock,
  count,
  counted,
  duration,
  firstLine,
  fromNow,
  timeOfDay,
  visible,
  withoutName,
} from "../format.ts";
import { type Attempt, type CallRow, marksOf, type NoteRow, type Row } from "../journal_rows.ts";
import { Icon, type IconName } from "./icon.tsx";
import { SearchField } from "./search_field.tsx";
import { Hidden, Stack } from "./text.tsx";
import { JobLink } from "./waits.tsx";

/** So many rows are shown at a time. */
const WINDOW = 100;

interface JournalProps {
  readonly rows: readonly Row[];
  /** The name of the call that is open at first. */
  readonly failing: string | undefined;
}

export function JournalView({ rows: all, failing }: JournalProps): JSX.Element {
  const [search, setSearch] = useState("");
  const [chosen, setChosen] = useState<number>();
  const rows = all.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()));
  const windows = Math.ceil(rows.length / WINDOW);
  const failed = rows.findIndex(({ call }) => call && call.name === failing);
  const window = Math.min(windows - 1, chosen ?? (failed < 0 ? windows : Math.floor(failed / WINDOW)));
  const shown = rows.slice(window * WINDOW, (window + 1) * WINDOW);
  const axis = timeAxis(
    shown.flatMap((row): readonly Span[] =>
      row.call?.kind === "child" ? [row] : row.call ? row.attempts : [],
    ),
    shown,
  );
  const whole = { from: shown[0]?.from ?? 0, to: Math.max(0, ...shown.map(({ to }) => to)) };
  return (
    <section class="journal" aria-label="Journal">
      {all.length > WINDOW && (
        <header class="bar">
          <SearchField label="Find a call" value={search} onChange={setSearch} />
          <select aria-label="Rows" onChange={(event) => setChosen(event.currentTarget.selectedIndex)}>
            {Array.from({ length: windows }, (_, i) => (
              <option key={i} selected={i === window}>
                {count(i * WINDOW + 1)} to {count(Math.min(rows.length, (i + 1) * WINDOW))}
              </option>
            ))}
          </select>
        </header>
      )}
      <div class="rows">
        <Scale axis={axis} whole={whole} />
        <ol>
          {shown.map((row, i) =>
            row.call ? (
              <Call key={row.name} row={row} axis={axis} isFailing={row.name === failing} />
            ) : (
              <Note key={i} {...row} />
            ),
          )}
        </ol>
      </div>
    </section>
  );
}

function placed({ place }: TimeAxis, { from, to }: Span) {
  return { left: `${place(from) * 100}%`, width: `${(place(to) - place(from)) * 100}%` };
}

/** The lines and cuts behind the bars, with their labels. */
function Scale({ axis, whole }: { readonly axis: TimeAxis; readonly whole: Span }) {
  return (
    <div class="scale" aria-hidden="true">
      {marksOf(axis, whole).map((mark, i) => {
        const isCut = mark.to > mark.from;
        if (!isCut && !mark.hasRoom) return null;
        return (
          <i key={i} class={isCut ? "cut" : undefined} style={placed(axis, mark)}>
            {mark.hasRoom && <span>{(isCut ? "" : "+") + duration(mark.ms)}</span>}
          </i>
        );
      })}
    </div>
  );
}

function Note({ from, name, level }: NoteRow) {
  return (
    <li class={`note ${level}`}>
      <time title={clock(from)}>{timeOfDay(from)}</time>
      <p>{visible(name)}</p>
    </li>
  );
}

const ICONS: Record<CallDetails["kind"], IconName> = {
  step: "step",
  sleep: "moon",
  signal: "bolt",
  message: "bolt",
  child: "child",
  enqueue: "send",
  undo: "undo",
};

/** Returns the call's state, with the names that runs have. */
function stateOf({ call: { state, kind, error, isTimedOut }, attempts }: CallRow): string {
  if (isTimedOut) return "timed out";
  if (state !== "open") return state === "closed" ? "cancelled" : state;
  if (attempts.at(-1)?.state === "running") return "running";
  return kind === "sleep" ? "sleeping" : error ? "retrying" : "waiting";
}

interface CallProps {
  readonly row: CallRow;
  readonly axis: TimeAxis;
  readonly isFailing: boolean;
}

function Call({ row, axis, isFailing }: CallProps) {
  const [isOpen = isFailing, setOpen] = useState<boolean>();
  const { name, from, to, call, attempts } = row;
  const state = stateOf(row);
  const tries = attempts.filter(({ state }) => state !== "interrupted").length;
  const isStep = call.kind === "step" || call.kind === "undo";
  const remarks = [!isStep && call.kind, state !== "done" && state, tries > 1 && counted(tries, "attempt")];
  return (
    <li class={`call ${state.replace(" ", "-")}`}>
      <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <time title={clock(from)}>{timeOfDay(from)}</time>
        <span class="name" title={firstLine(name)}>
          <Icon name={ICONS[call.kind]} />
          <b>{firstLine(name)}</b>
          <small>{remarks.filter(Boolean).join(", ")}</small>
        </span>
        <span class="took">{duration(to - from)}</span>
        <span class="lane">
          <i class={attempts.length > 0 ? "between" : `wait ${call.kind}`} style={placed(axis, row)} />
          {attempts.map((attempt, i) => (
            <i key={i} class={attempt.state} style={placed(axis, attempt)} />
          ))}
        </span>
      </button>
      {isOpen && <Details row={row} state={state} />}
    </li>
  );
}

/** Returns a line for each attempt. Attempts with the same error share the line of the last one. */
function attemptLines(attempts: readonly Attempt[]) {
  const numbered = attempts.filter(({ state }) => state !== "interrupted");
  return attempts.flatMap((attempt) => {
    const { from, to, state, error } = attempt;
    const equal = error === undefined ? [attempt] : attempts.filter((other) => other.error === error);
    if (attempt !== equal.at(-1)) return [];
    const name =
      state === "interrupted" ? "attempt" : attemptNumbers(equal.map((one) => numbered.indexOf(one) + 1));
    const title = `${capital(name)} ${state} · ${equal.length > 1 ? `${equal.length} times` : duration(to - from)}`;
    return { at: from, level: `attempt ${state}`, title, text: withoutName(error ?? "") };
  });
}

function Details({
  row: { from, call, attempts, log },
  state,
}: {
  readonly row: CallRow;
  readonly state: string;
}) {
  const { kind, until, child, error, stack, value, isHidden } = call;
  const lines = [...attemptLines(attempts), ...log.map((line) => ({ ...line, title: undefined }))].sort(
    (a, b) => a.at - b.at,
  );
  return (
    <div class="details">
      <p>
        {capital(kind)} · began {clock(from)} · {state}
        {until !== undefined && ` · due ${fromNow(until)}`}
        {child && (
          <>
            {" "}
            · <JobLink {...child} />
          </>
        )}
      </p>
      <ol>
        {lines.map(({ at, level, title, text }, i) => (
          <li key={i} class={level}>
            <time title={clock(at)}>{timeOfDay(at)}</time>{" "}
            <span>
              {title && <b>{title} </b>}
              {visible(text)}
            </span>
          </li>
        ))}
      </ol>
      {error && state !== "done" && (stack || attempts.length === 0) && (
        <Stack message={error.message} stack={stack} />
      )}
      {isHidden ? <p>Its value is hidden.</p> : value !== undefined && <Hidden label="Value" value={value} />}
    </div>
  );
}
