/**
 * Notices whether somebody uses the page.
 *
 * @module
 */
import { useEffect, useState } from "preact/hooks";
import { pauseMs } from "./pace.ts";

/** How often the page checks whether a poll is due, in milliseconds. */
const CHECK_MS = 250;

const isWall = new URLSearchParams(location.search).has("wall");
let inputAt = performance.now();

function noteInput(): void {
  inputAt = performance.now();
}

for (const type of ["pointermove", "pointerdown", "keydown", "wheel", "focusin", "visibilitychange"])
  document.addEventListener(type, noteInput, { capture: true, passive: true });

/** Calls `poll` when the next poll is due and the page is visible. Input makes a long pause end early. */
export function afterPause(everyMs: number, poll: () => void, signal: AbortSignal): void {
  const since = performance.now();
  const timer = setInterval(() => {
    const now = performance.now();
    if (document.hidden || now - since < pauseMs(everyMs, now - inputAt, isWall)) return;
    clearInterval(timer);
    poll();
  }, CHECK_MS);
  signal.addEventListener("abort", () => clearInterval(timer));
}

/** True while the page does not poll, because nobody uses it. */
export function useIsAsleep(): boolean {
  const [isAsleep, setAsleep] = useState(false);
  useEffect(() => {
    const check = () => setAsleep(pauseMs(0, performance.now() - inputAt, isWall) === Infinity);
    const timer = setInterval(check, CHECK_MS);
    return () => clearInterval(timer);
  }, []);
  return isAsleep;
}
