/**
 * Changes the limits of a queue.
 *
 * @module
 */
import type { JSX } from "preact";
import { post, type Queue, type QueueRules, queuePath } from "../api.ts";
import { ask } from "../parts/dialog.tsx";

const PERIODS = [
  ["1000", "second"],
  ["60000", "minute"],
  ["3600000", "hour"],
] as const;

function LimitFields({
  rules,
  prefix,
}: {
  readonly rules: QueueRules;
  readonly prefix: string;
}): JSX.Element {
  const { running, rate } = rules;
  const perMs = String(rate?.perMs ?? 60_000);
  const isOther = PERIODS.every(([ms]) => ms !== perMs);
  return (
    <>
      <label class="field">
        Jobs at the same time
        <input
          name={`${prefix}running`}
          type="number"
          min="1"
          placeholder="no limit"
          defaultValue={running}
        />
      </label>
      <div class="field">
        <label for={`${prefix}jobs`}>Jobs that start</label>
        <input
          id={`${prefix}jobs`}
          name={`${prefix}jobs`}
          type="number"
          min="1"
          placeholder="no limit"
          defaultValue={rate?.jobs}
        />
        <select name={`${prefix}perMs`} aria-label="Period">
          {PERIODS.map(([ms, name]) => (
            <option key={ms} value={ms} selected={ms === perMs}>
              per {name}
            </option>
          ))}
          {isOther && (
            <option value={perMs} selected>
              per {Number(perMs) / 1_000} s
            </option>
          )}
        </select>
      </div>
    </>
  );
}

/** Reads the fields of {@linkcode LimitFields}. */
function rulesOf(fields: FormData, prefix: string): QueueRules {
  const running = Number(fields.get(`${prefix}running`));
  const jobs = Number(fields.get(`${prefix}jobs`));
  return {
    ...(running > 0 ? { running } : {}),
    ...(jobs > 0 ? { rate: { jobs, perMs: Number(fields.get(`${prefix}perMs`)) } } : {}),
  };
}

export function changeLimits({ queue, sizes }: Queue): void {
  const rules = sizes?.rules ?? {};
  ask(() => ({
    title: `Limits of ${queue}`,
    text: (
      <>
        <p>
          They hold over all workers, <strong>until the next worker starts.</strong> That sets the limits in
          your code again, or none if it has none. To keep a limit, put it into the code.
        </p>
        <LimitFields rules={rules} prefix="" />
        <fieldset>
          <legend>For the jobs of each key</legend>
          <LimitFields rules={rules.perKey ?? {}} prefix="key-" />
          <label class="check">
            <input name="ordered" type="checkbox" defaultChecked={rules.perKey?.ordered === true} />
            One by one, in the order of their arrival
          </label>
        </fieldset>
      </>
    ),
    verb: "Set limits",
    async run(fields) {
      const perKey = { ...rulesOf(fields, "key-"), ...(fields.has("ordered") ? { ordered: true } : {}) };
      const limits = { ...rulesOf(fields, ""), ...(Object.keys(perKey).length === 0 ? {} : { perKey }) };
      await post(queuePath(queue, "limits"), limits);
      return Object.keys(limits).length === 0 ? `${queue} has no limits any more` : `${queue} has new limits`;
    },
  }));
}
