/**
 * The keys of a queue that are paused, or have a limit of their own.
 *
 * @module
 */
import type { JSX } from "preact";
import type { LimitedKey } from "../../../../broker.ts";
import type { PausedKey } from "../../../../job/paused_keys/changes.ts";
import { useCanChange } from "../access.ts";
import { call, queuePath, usePolled } from "../api.ts";
import { clock, rulesText, visible } from "../format.ts";
import { ActionButton } from "./action_button.tsx";
import { act } from "./dialog.tsx";

/** Both change rarely, and each poll costs the broker two requests. */
const POLL_MS = 30_000;

function resumeKey(queue: string, key: string): Promise<void> {
  return act(async () => {
    await call("POST", queuePath(queue, "resume"), { key });
    return `The key ${visible(key)} is no longer paused`;
  });
}

export function Keys({ queue }: { readonly queue: string }): JSX.Element | null {
  const { data } = usePolled<{ keys: readonly PausedKey[]; limits: readonly LimitedKey[] }>(
    queuePath(queue, "paused-keys"),
    POLL_MS,
  );
  const canChange = useCanChange();
  const pauses = new Map(data?.keys.map((one) => [one.key, one]));
  const limits = new Map(data?.limits.map((one) => [one.key, one]));
  const keys = [...new Set([...pauses.keys(), ...limits.keys()])].sort();
  if (keys.length === 0) return null;
  return (
    <section class="keys">
      <header class="bar">
        <h2>Paused and limited keys</h2>
      </header>
      <ul>
        {keys.map((key) => {
          const [pause, limit] = [pauses.get(key), limits.get(key)];
          return (
            <li key={key}>
              <code>{visible(key)}</code>
              {pause && <span class="chip">paused{pause.until && ` until ${clock(pause.until)}`}</span>}
              {limit && <span>at most {rulesText(limit)}</span>}
              {pause && canChange && (
                <ActionButton
                  icon="play"
                  label={`Resume key ${visible(key)}`}
                  onClick={() => resumeKey(queue, key)}
                >
                  Resume key
                </ActionButton>
              )}
            </li>
          );
        })}
      </ul>
    </section>
  );
}
