/**
 * Shows texts that others wrote: bodies, errors, results. They are never read as HTML.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { isValueTooDeep } from "../../../../define/json.ts";
import { counted, visible } from "../format.ts";
import { foldStack } from "../stack.ts";

/** So many characters are shown at first. */
const MOST = 4_000;

/** A text with its lines, in a box that scrolls. */
export function Pre({ text, label }: { readonly text: string; readonly label: string }): JSX.Element {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: it scrolls, so the keyboard must reach it.
    <section class="pre" aria-label={label} tabIndex={0}>
      <pre>{visible(text)}</pre>
    </section>
  );
}

/** A text of any length. The rest of a long one is shown on request. */
export function LongText({ text, label }: { readonly text: string; readonly label: string }): JSX.Element {
  const [isWhole, setWhole] = useState(false);
  const isLong = text.length > MOST;
  return (
    <>
      <Pre text={isLong && !isWhole ? `${text.slice(0, MOST)}…` : text} label={label} />
      {isLong && (
        <button type="button" class="quiet" onClick={() => setWhole(!isWhole)}>
          {isWhole ? "Show less" : `Show all ${counted(text.length, "character")}`}
        </button>
      )}
    </>
  );
}

interface StackProps {
  readonly message: string;
  readonly stack?: string | undefined;
}

/** An error with its stack. The frames of Eddy and of the runtime are shown on request. */
export function Stack({ message, stack = "" }: StackProps): JSX.Element {
  const [isWhole, setWhole] = useState(false);
  const whole = stack.includes(message) ? stack : `${message}\n${stack}`.trimEnd();
  const { text, folded } = foldStack(whole);
  return (
    <>
      <LongText label="Error" text={isWhole ? whole : text} />
      {folded > 0 && (
        <button type="button" class="quiet" onClick={() => setWhole(!isWhole)}>
          {isWhole ? "Hide" : "Show"} {counted(folded, "internal frame")}
        </button>
      )}
    </>
  );
}

/** A value of JSON, with a line for each field. */
export function Json({ value, label }: { readonly value: unknown; readonly label: string }): JSX.Element {
  return <LongText text={jsonText(value)} label={label} />;
}

/** A value that may be personal, so it is shown on request. */
export function Hidden({ label, value }: { readonly label: string; readonly value: unknown }): JSX.Element {
  const [isShown, setShown] = useState(false);
  return isShown ? (
    <Json label={label} value={value} />
  ) : (
    <button type="button" class="quiet" onClick={() => setShown(true)}>
      Show {label.toLowerCase()}
    </button>
  );
}

/** Each level makes all lines within it longer, so deeper values stay on one line. */
const MAX_INDENTED_LEVELS = 20;

/** Browsers read JSON that is nested more deeply than they can write it. */
export function jsonText(value: unknown): string {
  try {
    return JSON.stringify(value, null, isValueTooDeep(value, MAX_INDENTED_LEVELS) ? 0 : 2);
  } catch {
    return "This is nested too deeply to be shown.";
  }
}
