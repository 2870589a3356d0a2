/**
 * Shows what a job waits for, and sends its signals and messages.
 *
 * @module
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { JobRef } from "../../../../broker.ts";
import type { JobWait } from "../../../../job/waits/details.ts";
import type { Signalled } from "../../../../job/waits/signal.ts";
import { useCanChange } from "../access.ts";
import { newRequestId, post, queuePath } from "../api.ts";
import { clock, count, firstLine, fromNow, visible } from "../format.ts";
import { linkTo } from "../route.ts";
import { ActionButton } from "./action_button.tsx";
import { ask } from "./dialog.tsx";

const WORDS: Record<JobWait["kind"], { readonly what: string; readonly end: string }> = {
  sleep: { what: "Sleeps at", end: "wakes" },
  signal: { what: "Waits for signal", end: "times out" },
  child: { what: "Waits for child", end: "times out" },
  retry: { what: "Waits to retry step", end: "runs again" },
};

/** Returns a line such as `Waits for signal “approved”`. */
export function waitText({ kind, name, isMessage }: JobWait): string {
  return `${isMessage ? "Waits for message" : WORDS[kind].what} “${firstLine(name)}”`;
}

export function JobLink({ queue, id }: JobRef): JSX.Element {
  return (
    <a href={linkTo(["queues", queue, "jobs", id])}>
      {queue} <code>{visible(id)}</code>
    </a>
  );
}

/** A job can have a thousand children. A list shows this many at first. */
const FIRST_ITEMS = 10;

/** A list of waits or children. */
export function ShortList({ children }: { readonly children: readonly JSX.Element[] }): JSX.Element {
  const [isWhole, setWhole] = useState(false);
  return (
    <>
      <ul class="waits">{isWhole ? children : children.slice(0, FIRST_ITEMS)}</ul>
      {children.length > FIRST_ITEMS && (
        <button type="button" class="quiet" aria-expanded={isWhole} onClick={() => setWhole(!isWhole)}>
          {isWhole ? "Show fewer" : `${count(children.length - FIRST_ITEMS)} more`}
        </button>
      )}
    </>
  );
}

interface WaitListProps {
  readonly job: JobRef;
  readonly waits: readonly JobWait[];
  readonly isPaused?: boolean;
}

export function WaitList({ job, waits, isPaused = false }: WaitListProps): JSX.Element {
  const canChange = useCanChange();
  return (
    <ShortList>
      {waits.map((wait, i) => (
        // Names may repeat.
        <li key={i}>
          <span>
            {waitText(wait)}
            {wait.until !== undefined && (
              <small title={clock(wait.until)}>
                {WORDS[wait.kind].end} {fromNow(wait.until)}
              </small>
            )}
          </span>
          {wait.child !== undefined && <JobLink {...wait.child} />}
          {wait.kind === "signal" && canChange && (
            <ActionButton icon="bolt" class="primary" onClick={() => askToSend(job, wait, isPaused)}>
              Send {nounOf(wait)}
            </ActionButton>
          )}
        </li>
      ))}
    </ShortList>
  );
}

function nounOf({ isMessage }: JobWait): string {
  return isMessage ? "message" : "signal";
}

/** Returns the body of the request for a message. */
function messageOf(json: string, id: string): string {
  try {
    return JSON.stringify({ id, value: JSON.parse(json) });
  } catch {
    throw new Error("The message's value is not valid JSON. Put a text in double quotes");
  }
}

function askToSend({ queue, id }: JobRef, wait: JobWait, isPaused: boolean): void {
  const { name, isMessage } = wait;
  const noun = nounOf(wait);
  // With this id, a second click after a lost response adds no second message.
  const messageId = newRequestId();
  ask(() => ({
    title: `Send the ${noun} “${visible(name)}”?`,
    text: (
      <>
        <p>
          <code>{visible(id)}</code> goes on with this value{isPaused && " once it is resumed"}. This cannot
          be undone.
        </p>
        <label class="field wide">
          Value, as JSON
          <input name="value" defaultValue="true" required autocomplete="off" spellcheck={false} />
        </label>
      </>
    ),
    verb: "Send",
    async run(fields) {
      const path = queuePath(queue, "jobs", id, `${noun}s`, name);
      const json = String(fields.get("value"));
      const { outcome } = await post<{ outcome: Signalled | "late" }>(
        path,
        isMessage ? messageOf(json, messageId) : json,
      );
      return {
        delivered: `The ${noun} was delivered`,
        late: `The ${noun} came too late, because the wait had ended. It is kept, and only a later wait for “${visible(name)}” reads it`,
        repeated: "The job had this signal already, and keeps its first value",
        ended: `The job has ended, so the ${noun} had no effect`,
      }[outcome];
    },
  }));
}
