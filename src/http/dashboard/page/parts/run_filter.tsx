/**
 * The fields that filter the list of runs. Each change goes to the address.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { isWaiting, type RunFilter } from "../../../../job/list/types.ts";
import { STATUSES } from "../../../../job/status.ts";
import { isoTime } from "../format.ts";
import { linkToRuns } from "../run_list.ts";

const HOUR_MS = 3_600_000;
const TIMES = { "Last hour": HOUR_MS, "Last 24 hours": 24 * HOUR_MS, "Last 7 days": 168 * HOUR_MS };

/** Returns a time as a field of the type `datetime-local` has it. */
function localTime(at: number | undefined): string {
  return at ? isoTime(at - (new Date(at).getTimezoneOffset() || 0) * 60_000).slice(0, 16) : "";
}

interface RunFilterProps {
  readonly filter: RunFilter;
  readonly queues: readonly string[];
}

export function RunFilterFields({ filter, queues }: RunFilterProps): JSX.Element {
  const set = (name: keyof RunFilter, value: string | number) => {
    location.hash = linkToRuns({ ...filter, [name]: value || undefined });
  };
  const choice = (
    label: string,
    values: readonly string[],
    chosen: string | undefined,
    pick: (value: string) => void,
  ) => (
    <label>
      {label}
      <select name={label} value={chosen ?? ""} onChange={(event) => pick(event.currentTarget.value)}>
        <option value="">Any</option>
        {values.map((value) => (
          <option key={value}>{value}</option>
        ))}
      </select>
    </label>
  );
  const text = (label: string, name: "tag" | "key" | "step" | "error") => (
    <Field
      label={label}
      type="search"
      value={filter[name] ?? ""}
      onChange={(value) => set(name, value.trim())}
    />
  );
  const time = (label: string, name: "since" | "until") => (
    <Field
      label={label}
      type="datetime-local"
      value={localTime(filter[name])}
      onChange={(value) => set(name, Date.parse(value))}
    />
  );
  return (
    <div class="filter">
      {choice("Workflow", queues, filter.queue, (queue) => set("queue", queue))}
      {choice("State", STATUSES, filter.state, (state) => set("state", state))}
      {text("Tag", "tag")}
      {text("Key", "key")}
      {text(isWaiting(filter.state) ? "Waits at" : "Failing step", "step")}
      {filter.error !== undefined && text("Error", "error")}
      {filter.notUndone && choice("Work", ["not undone"], "not undone", () => set("notUndone", ""))}
      {filter.since || filter.until ? (
        <>
          {time("From", "since")}
          {time("Before", "until")}
        </>
      ) : (
        choice("Enqueued", Object.keys(TIMES), "", (name) =>
          set("since", Date.now() - TIMES[name as keyof typeof TIMES]),
        )
      )}
    </div>
  );
}

interface FieldProps {
  readonly label: string;
  readonly type: "search" | "datetime-local";
  readonly value: string;
  onChange(value: string): void;
}

/** Reports its text on Enter, on leaving and when it is emptied, because each search costs requests. */
function Field({ label, type, value, onChange }: FieldProps) {
  const [typed, setTyped] = useState(value);
  useEffect(() => setTyped(value), [value]);
  return (
    <label>
      {label}
      <input
        type={type as "search"}
        name={label}
        placeholder="Any"
        value={typed}
        onInput={({ currentTarget }) => {
          setTyped(currentTarget.value);
          if (currentTarget.value === "") onChange("");
        }}
        onChange={({ currentTarget }) => onChange(currentTarget.value)}
      />
    </label>
  );
}
