/**
 * Shows why jobs do not run, and how the last drain ended. The doctor prints the same words.
 *
 * @module
 */
import type { JSX } from "preact";
import { lastDrainWords } from "../../../../worker/drain/report_words.ts";
import type { Queue } from "../api.ts";
import { clock } from "../format.ts";
import { linkTo } from "../route.ts";

/** Queues with the same diagnosis share one box. */
export function Diagnoses({ queues }: { readonly queues: readonly Queue[] }): JSX.Element {
  const groups = new Map<string, Queue[]>();
  for (const one of queues) {
    const words = `${one.diagnosis?.message} ${one.diagnosis?.fix}`;
    groups.set(words, [...(groups.get(words) ?? []), one]);
  }
  return (
    <>
      {[...groups.values()].map((group) => (
        <Diagnosis
          key={group[0]?.queue}
          diagnosis={group[0]?.diagnosis}
          names={group.map(({ queue }) => queue)}
        />
      ))}
    </>
  );
}

interface DiagnosisProps {
  readonly diagnosis: Queue["diagnosis"];
  /** The queues to link to. */
  readonly names?: readonly string[];
}

export function Diagnosis({ diagnosis, names = [] }: DiagnosisProps): JSX.Element | null {
  if (diagnosis === undefined) return null;
  return (
    <div class="cause diagnosis">
      <p>
        {names.map((name) => (
          <a key={name} href={linkTo(["queues", name])}>
            {name}
          </a>
        ))}
        {withCode(diagnosis.message)}.
      </p>
      <p>
        <strong>Fix:</strong> {withCode(diagnosis.fix)}.
      </p>
    </div>
  );
}

/** Shows the parts between backticks as code. */
function withCode(text: string): (string | JSX.Element)[] {
  return text
    .split(/`([^`]+)`/)
    .map((part, index) => (index % 2 === 0 ? part : <code key={index}>{part}</code>));
}

export function LastDrainLine({ drain }: { readonly drain: Queue["lastDrain"] }): JSX.Element | null {
  if (drain === undefined) return null;
  return (
    <p class="intro last-drain" title={clock(drain.at)}>
      {lastDrainWords(drain, Date.now())}.
    </p>
  );
}
