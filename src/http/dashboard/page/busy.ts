/**
 * Makes a second click harmless, for all buttons. The page does one change at a time, and its buttons are
 * disabled until it shows the result.
 *
 * @module
 */
import { useLayoutEffect, useState } from "preact/hooks";

const changes = new EventTarget();
let isBusy = false;
/** True if the last single click has begun a change or a question. */
let hasClickActed = false;

// Drops the rest of a double click. It would hit a dialog or another button that is now under the pointer.
document.addEventListener(
  "click",
  (event) => {
    if (event.detail === 1) hasClickActed = false;
    if (event.detail <= 1 || !hasClickActed) return;
    event.preventDefault();
    event.stopPropagation();
  },
  { capture: true },
);

// A held key would press each button that gets the focus, and send a dialog's form.
document.addEventListener(
  "keydown",
  (event) => event.repeat && event.key === "Enter" && event.preventDefault(),
  {
    capture: true,
  },
);

/** Returns false while a change is in flight. Also makes the page ignore the rest of a double click. */
export function acceptClick(): boolean {
  hasClickActed = true;
  return !isBusy;
}

function setBusy(value: boolean): void {
  isBusy = value;
  document.body.toggleAttribute("data-busy", value);
  changes.dispatchEvent(new Event("change"));
}

/** Disables the page's buttons while `change` runs. Does nothing if they are disabled already. */
export async function whileBusy(change: () => Promise<void>): Promise<void> {
  if (!acceptClick()) return;
  setBusy(true);
  try {
    await change();
  } finally {
    setBusy(false);
    keepFocus();
  }
}

/** Focuses the heading if the focused button has left the page. Otherwise Tab would start at the top. */
export function keepFocus(): void {
  if (document.activeElement !== document.body) return;
  document.querySelector<HTMLElement>("main h1")?.focus({ preventScroll: true });
}

export function useIsBusy(): boolean {
  const [value, setValue] = useState(isBusy);
  useLayoutEffect(() => {
    const read = () => setValue(isBusy);
    changes.addEventListener("change", read);
    return () => changes.removeEventListener("change", read);
  }, []);
  return value;
}
